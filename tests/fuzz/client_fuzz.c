/* tests/fuzz/client_fuzz.c: arbitrary server responses to Weir's own client.
 *
 * WHY      Users point the CLI at wrong ports and at other server versions. It must exit in time with an error message.
 * FORMAT   Byte 0 chooses whether ApiVersions gets a valid response with all APIs, and how responses are fragmented. Byte 1
 *          is the API to call last. Then come responses, each after a length byte. Frame sizes and correlation ids are
 *          fixed up so that the input reaches the decoders.
 * ENV      A network with one server, and a clock that advances on every read.
 */
#include "protocol/frame.h"
#include "schema/api_versions.h"
#include "tools/client/client.h"

enum {
    HEAD = 2,
    SOCKET = 3,
    ARENA_BYTES = 64 << 20,
    ANSWERS_BYTES_MAX = 1 << 20,
    TICK_US = 1000,
    KEY_AT = 4,
    CORRELATION_AT = 8,
    VERSION_ASKED_FIRST = 3,
};

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

struct server {
    struct env env;
    struct bytes rest; /* the unread input */
    struct buf answers;
    size_t taken, piece; /* bytes of the responses consumed; the limit per receive */
    uint64_t now_us;
    void *tag; /* the watched socket's tag, or NULL */
    uint32_t interest;
    bool honest;
};

static uint64_t now_us(struct env *e)
{
    return CONTAINER_OF(e, struct server, env)->now_us += TICK_US;
}

static int64_t wall_ms(struct env *e)
{
    return (int64_t)(CONTAINER_OF(e, struct server, env)->now_us / US_PER_MS);
}

static enum err connect_(struct env *e, const struct env_endpoint *to, int *out)
{
    struct server *s = CONTAINER_OF(e, struct server, env);

    (void)to;
    buf_reset(&s->answers);
    s->taken = 0;
    *out = SOCKET;
    return OK;
}

static enum err connect_result(struct env *e, int socket)
{
    (void)e;
    return socket == SOCKET ? OK : ERR_IO;
}

static void close_socket(struct env *e, int socket)
{
    ASSERT(socket == SOCKET && CONTAINER_OF(e, struct server, env)->tag == NULL);
}

static void answer_versions(struct server *s, int32_t correlation_id)
{
    static const struct api_info *api;
    struct arena arena;
    struct api_versions_response rs;
    int32_t count = 0;

    api = api_find(API_API_VERSIONS);
    arena_init(&arena, ARENA_BYTES);
    api_versions_response_init(&rs);
    rs.api_keys = api_versions_response_api_keys_new(&arena, INT8_MAX);
    for (int16_t key = 0; key < INT8_MAX; key++) {
        const struct api_info *one = api_find(key);
        if (one != NULL) {
            rs.api_keys.at[count].api_key = key;
            rs.api_keys.at[count].min_version = one->first;
            rs.api_keys.at[count++].max_version = one->last_stable;
        }
    }
    rs.api_keys.len = count;
    size_t body = message_size(api->response, VERSION_ASKED_FIRST, &rs);
    size_t bytes = frame_response_size(api, VERSION_ASKED_FIRST) + body;
    uint8_t *at = arena_alloc(&arena, bytes);
    struct wire_writer w = wire_writer_of(at, bytes);
    frame_write_response(&w, api, VERSION_ASKED_FIRST, correlation_id, body);
    message_write(&w, api->response, VERSION_ASKED_FIRST, &rs);
    enum err e = buf_add(&s->answers, (struct bytes){at, bytes});
    ASSERT(e == OK);
    arena_deinit(&arena);
}

static void answer(struct server *s, int32_t correlation_id)
{
    uint8_t head[2 * sizeof(uint32_t)];

    if (s->rest.len == 0) {
        return;
    }
    struct bytes body = bytes_slice(s->rest, 1, s->rest.at[0]);
    s->rest = bytes_slice(s->rest, 1 + body.len, s->rest.len);
    wire_store_u32(head, (uint32_t)(sizeof(uint32_t) + body.len));
    wire_store_u32(head + sizeof(uint32_t), (uint32_t)correlation_id);
    enum err e = buf_add(&s->answers, (struct bytes){head, sizeof(head)});
    e = e == OK ? buf_add(&s->answers, body) : e;
    ASSERT(e == OK);
}

/* The client sends each request in a single call. */
static enum err send_(struct env *e, int socket, const struct env_slice *slices, int count,
                      size_t *sent)
{
    struct server *s = CONTAINER_OF(e, struct server, env);
    const uint8_t *request = slices[0].at;

    ASSERT(socket == SOCKET && count == 1);
    int32_t correlation_id = (int32_t)wire_load_u32(request + CORRELATION_AT);
    if (s->honest && wire_load_u16(request + KEY_AT) == API_API_VERSIONS) {
        answer_versions(s, correlation_id);
    } else {
        answer(s, correlation_id);
    }
    *sent = slices[0].len;
    return OK;
}

static enum err receive(struct env *e, int socket, void *to, size_t len, size_t *got)
{
    struct server *s = CONTAINER_OF(e, struct server, env);
    size_t left = s->answers.len - s->taken;

    ASSERT(socket == SOCKET);
    if (left == 0) {
        return s->rest.len == 0 ? ERR_CLOSED : ERR_AGAIN;
    }
    *got = MIN(MIN(len, left), s->piece);
    memcpy(to, s->answers.at + s->taken, *got);
    s->taken += *got;
    return OK;
}

static enum err poller_new(struct env *e, struct env_poller **out)
{
    *out = (struct env_poller *)e; /* the only poller, which has no state */
    return OK;
}

static void poller_free(struct env *e, struct env_poller *poller)
{
    ASSERT((struct env_poller *)e == poller);
}

static enum err watch(struct env *e, struct env_poller *poller, int socket, uint32_t interest,
                      void *tag)
{
    struct server *s = CONTAINER_OF(e, struct server, env);

    (void)poller;
    ASSERT(socket == SOCKET && s->tag == NULL);
    s->tag = tag;
    s->interest = interest;
    return OK;
}

static void unwatch(struct env *e, struct env_poller *poller, int socket)
{
    (void)poller;
    (void)socket;
    CONTAINER_OF(e, struct server, env)->tag = NULL;
}

/* Reports writable at once, and readable if a response is queued. Otherwise it times out. */
static int poll_(struct env *e, struct env_poller *poller, struct env_event *events, int max,
                 int64_t timeout_us)
{
    struct server *s = CONTAINER_OF(e, struct server, env);
    bool ready = s->interest == ENV_WRITABLE || s->answers.len > s->taken;

    (void)poller;
    ASSERT(max > 0 && timeout_us >= 0);
    if (s->tag == NULL || !ready) {
        s->now_us += (uint64_t)timeout_us;
        return 0;
    }
    events[0] = (struct env_event){.tag = s->tag, .ready = s->interest};
    return 1;
}

static void use(struct client *c, uint8_t choice)
{
    struct arena arena;
    struct metadata_response m;

    arena_init(&arena, ARENA_BYTES);
    int32_t broker = CLIENT_ANY_BROKER;
    if (client_metadata(c, &arena, NULL, 0, &m) == OK && m.topics.len > 0) {
        broker = client_leader(&m, m.topics.at[0].name, 0);
    }
    const struct api_info *api = api_find(choice % INT8_MAX);
    if (api != NULL) {
        void *request = arena_alloc(&arena, api->request->body->bytes);
        void *response = arena_alloc(&arena, api->response->body->bytes);
        struct client_call call = {
            .broker = broker, .api = api->key, .request = request, .response = response};
        ASSERT(request != NULL && response != NULL);
        message_init(api->request, request);
        (void)client_do(c, &call, &arena);
    }
    arena_deinit(&arena);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const struct env_vtable calls = {.now_us = now_us,
                                            .wall_ms = wall_ms,
                                            .connect = connect_,
                                            .connect_result = connect_result,
                                            .close_socket = close_socket,
                                            .send = send_,
                                            .receive = receive,
                                            .poller_new = poller_new,
                                            .poller_free = poller_free,
                                            .watch = watch,
                                            .unwatch = unwatch,
                                            .poll = poll_};
    struct client *c;

    if (size < HEAD) {
        return 0;
    }
    struct server s = {.env = {&calls},
                       .rest = {data + HEAD, size - HEAD},
                       .honest = data[0] % 4 != 0,
                       .piece = 1 + (size_t)data[0]};
    buf_init(&s.answers, ANSWERS_BYTES_MAX);
    struct client_options options = {.env = &s.env,
                                     .bootstrap = BYTES("server:1"),
                                     .client_id = BYTES("fuzz"),
                                     .timeout_ms = 1000};
    if (client_new(&options, &c) == OK) {
        use(c, data[1]);
        client_free(c);
    }
    buf_deinit(&s.answers);
    return 0;
}
