/* tests/fuzz/outbound_fuzz.c: arbitrary responses and arbitrary settings for the client of other clusters. Every call must end.
 *
 * FORMAT   Byte 0 has the flags below, and byte 1 is the API to call. Then come responses, each after a length byte. The whole input
 *          is also tried as client properties.
 */
#include "broker/outbound/outbound_settings.h"
#include "tests/unit/outbound_server.h"

enum { HEAD = 2, CALLS = 3, ARENA_BYTES = 1 << 20, PATIENCE_US = 600 * 1000 * 1000 };
enum { SCRIPTS_GREETING = 1, IS_UNFRAMED = 2, ASKS_BY_ID = 4, CANCELS = 8 };

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

struct script {
    struct bytes rest;
    uint8_t flags;
    struct outbound_call calls[CALLS];
};

static bool serve(struct server *s, struct server_peer *p, const struct frame_request *rq)
{
    struct script *script = s->context;

    if (script->rest.len == 0) {
        return false;
    }
    struct bytes body = bytes_slice(script->rest, 1, script->rest.at[0]);
    script->rest = bytes_slice(script->rest, 1 + body.len, script->rest.len);
    if ((script->flags & CANCELS) != 0) {
        outbound_cancel(&script->calls[0]);
    }
    if ((script->flags & IS_UNFRAMED) != 0) {
        return buf_add(&p->out, body) == OK;
    }
    server_respond_bytes(p, rq, body);
    return true;
}

static void ended(struct outbound_call *call, enum err e)
{
    ASSERT((e == OK) == (call->reason[0] == 0));
}

static bool have_ended(void *context)
{
    const struct script *script = context;
    bool is_pending = false;

    for (int i = 0; i < CALLS; i++) {
        is_pending |= outbound_is_pending(&script->calls[i]);
    }
    return !is_pending;
}

static void call_server(struct script *script, const struct api_info *api, struct arena *arena)
{
    struct sim *sim = sim_new(script->flags, NULL);
    struct bare_core *core = ARENA_NEW(arena, struct bare_core);
    void *in = arena_alloc(arena, api->request->body->bytes);
    struct server server = {.host = "10.0.0.1",
                            .cluster_id = "c",
                            .scripts_greeting = (script->flags & SCRIPTS_GREETING) != 0,
                            .serve = serve,
                            .context = script};
    struct outbound *client = NULL;

    ASSERT(core != NULL && in != NULL);
    message_init(api->request, in);
    server_start(&server, sim);
    bare_core_start(core, sim, "10.0.0.2");
    ASSERT(outbound_new(bare_core_enter(core),
                        &(struct outbound_options){.bootstrap = bytes_of(server.host)},
                        &client) == OK);
    for (int i = 0; i < CALLS; i++) {
        script->calls[i] =
            (struct outbound_call){.api = api->key,
                                   .in = in,
                                   .out = arena_alloc(arena, api->response->body->bytes),
                                   .arena = arena,
                                   .done = ended};
        outbound_start(client, (script->flags & ASKS_BY_ID) != 0 ? SERVER_ID : OUTBOUND_ANY_BROKER,
                       &script->calls[i]);
    }
    ASSERT(sim_run_until(sim, have_ended, script, PATIENCE_US));
    (void)bare_core_enter(core);
    outbound_free(client);
    bare_core_free(core);
    server_free(&server);
    sim_free(sim);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const struct bytes input = {data, size};
    struct arena arena;

    if (size < HEAD) {
        return 0;
    }
    struct script script = {.rest = bytes_slice(input, HEAD, size), .flags = data[0]};
    arena_init(&arena, ARENA_BYTES);
    if (outbound_settings_check(input) == OK) {
        ASSERT(outbound_settings_summary(&arena, input).len > 0);
    }
    call_server(&script, &apis[data[1] % API_COUNT], &arena);
    arena_deinit(&arena);
    return 0;
}
