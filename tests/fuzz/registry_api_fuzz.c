/* tests/fuzz/registry_api_fuzz.c: a series of REST requests to one registry, one per line: METHOD TARGET BODY.
 *
 * Every response must be JSON, an answer in an early place must equal the controller's, and after each change every version must
 * have its schema, every schema a version, and every reference its target.
 */
#include "base/json/json_tree.h"
#include "broker/registry/api/registry_api.h"

enum { REQUESTS_MAX = 32, DEPTH_MAX = 16, MEMORY_BYTES_MAX = 256 << 20 };

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static struct bytes take_until(struct bytes *text, uint8_t separator)
{
    ptrdiff_t at = bytes_find(*text, separator);
    struct bytes head = bytes_slice(*text, 0, at < 0 ? text->len : (size_t)at);

    *text = bytes_slice(*text, head.len + 1, text->len);
    return head;
}

static bool allows(void *arg, enum registry_right right, struct bytes topic)
{
    (void)arg;
    return right == REGISTRY_MAY_WRITE || !bytes_starts_with(topic, BYTES("x"));
}

static void check_store(const struct schema_store *store)
{
    struct stored_schema s;
    struct stored_version v;

    for (int32_t at = 0; at < schema_store_version_count(store); at++) {
        v = schema_store_version_at(store, at);
        ASSERT(v.version > 0 &&
               schema_store_schema(store, schema_subject_context(v.subject), v.id, &s));
    }
    for (int32_t at = 0; at < schema_store_schema_count(store); at++) {
        s = schema_store_schema_at(store, at);

        struct schema_range uses = schema_store_uses(store, s.context, s.id);

        ASSERT(uses.first < uses.end && s.id <= schema_store_highest_id(store, s.context));
        for (int32_t i = 0; i < s.reference_count; i++) {
            ASSERT(
                schema_store_version(store, s.references[i].target, s.references[i].version, &v));
        }
    }
}

static void check_body(const struct registry_api_request *request,
                       const struct registry_api_response *r)
{
    struct json_tree_options options = {.bytes_max = MEMORY_BYTES_MAX, .depth_max = DEPTH_MAX};
    const struct json_node *json = NULL;
    struct arena arena;

    if (r->error_code == 0 && !bytes_equal(request->method, BYTES("POST"))) {
        return; /* may be a bare schema, or empty */
    }
    arena_init(&arena, MEMORY_BYTES_MAX);
    ASSERT(json_tree_parse(&arena, buf_view(&r->body), &options, &json) == OK);
    ASSERT(r->error_code == 0 || (json->count == 2 && r->change_count == 0 && r->status < 500));
    arena_deinit(&arena);
}

static void run(const struct schema_store **store, struct bytes line)
{
    struct registry_api_request request = {.rights = {.allows = allows}};
    const struct schema_store *old = schema_store_ref(*store);
    struct registry_api_response early, last;

    request.method = take_until(&line, ' ');
    request.target = take_until(&line, ' ');
    request.body = line;
    registry_api_response_init(&early);
    registry_api_response_init(&last);
    registry_api_run(old, &request, &early);
    if (early.place == REGISTRY_IN_JOB) {
        request.place = REGISTRY_IN_JOB;
        registry_api_run(old, &request, &early);
    }
    request.place = REGISTRY_ON_CONTROLLER;
    registry_api_run(old, &request, &last);
    ASSERT(early.change_count == 0);
    ASSERT(early.place == REGISTRY_ON_CONTROLLER ||
           (last.change_count == 0 && bytes_equal(buf_view(&early.body), buf_view(&last.body))));
    check_body(&request, &last);
    for (int32_t i = 0; i < last.change_count; i++) {
        ASSERT(schema_store_apply(store, &last.changes[i]));
    }
    check_store(*store);
    schema_store_unref(old);
    registry_api_response_deinit(&early);
    registry_api_response_deinit(&last);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct bytes rest = {data, size};
    const struct schema_store *store = NULL;

    for (int i = 0; i < REQUESTS_MAX && rest.len > 0; i++) {
        run(&store, take_until(&rest, '\n'));
    }
    schema_store_unref(store);
    return 0;
}
