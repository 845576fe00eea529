/* tests/fuzz/audit_json_fuzz.c: any event and any request as an audit record.
 *
 * WHY      Clients choose the names in the audit trail, and must not be able to forge a field or break a reader.
 * FORMAT   Byte 0 chooses the API and byte 1 the version. The rest is a principal, and also a request followed by its response.
 * PASSES   The text fits into a record, and is one JSON object without a repeated key.
 */
#include "broker/security/audit_json.h"

#include "protocol/message_json.h"
#include "schema/dispatch.h"

enum { HEAD = 2, ARENA_BYTES = 64 << 20 };

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void add_exchange(struct audit_json *j, const struct api_info *api, uint8_t choice,
                         struct bytes body)
{
    struct wire_reader r = wire_reader_of(body);
    struct arena arena;

    arena_init(&arena, ARENA_BYTES);
    struct request rq = {.version = (int16_t)(api->first + choice % (api->last - api->first + 1)),
                         .in = arena_alloc(&arena, api->request->body->bytes),
                         .out = arena_alloc(&arena, api->response->body->bytes)};
    ASSERT(!arena.exhausted);
    if (message_read(&r, &arena, api->request, rq.version, rq.in) != OK) {
        message_init(api->request, rq.in);
    }
    if (r.err != OK || message_read(&r, &arena, api->response, rq.version, rq.out) != OK) {
        message_init(api->response, rq.out);
    }
    (void)audit_changed_nothing(&rq, api);
    (void)audit_json_fits(&rq, api);
    (void)audit_json_exchange(j, &rq, api, &(struct audit_position){0});
    arena_deinit(&arena);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct audit_json j;

    if (size < HEAD) {
        return 0;
    }
    const struct bytes body = {data + HEAD, size - HEAD};
    audit_json_init(&j, AUDIT_RECORD_BYTES_MAX);
    audit_json_begin(&j, "change", 0, 0);
    audit_json_event(&j, &(struct audit_event){.principal = body, .resource = BYTES("r")});
    add_exchange(&j, dispatch_rows[data[0] % DISPATCH_COUNT].api, data[1], body);
    json_out_close(&j.out, '}');
    ASSERT(j.out.err == OK);
    json_t *parsed = json_loadb((const char *)j.text.at, j.text.len,
                                JSON_REJECT_DUPLICATES | JSON_ALLOW_NUL, NULL);
    ASSERT(json_is_string(json_object_get(parsed, "principal")));
    json_decref(parsed);
    buf_deinit(&j.text);
    return 0;
}
