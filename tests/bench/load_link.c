/* tests/bench/load_link.c: one epoll loop for all connections.
 *
 * The typed codec encodes requests and decodes responses, in an arena that is reset for each response. A request is written to
 * the socket completely before the next one is encoded, so a link has at most one reference to the caller's records.
 */
#include "tests/bench/load_link.h"

#include "base/env_linux.h"
#include "base/mem.h"
#include "protocol/frame.h"

#include <errno.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

enum {
    EVENT_COUNT = 512,
    POLL_US = 5000,
    RECEIVE_BYTES = 64 << 10,
    LINK_BYTES_MAX = 128 << 20,
    ARENA_BYTES = 256 << 20
};

void load_fail(const char *format, ...)
{
    va_list args;

    va_start(args, format);
    (void)fprintf(stderr, "%s: ", program_invocation_short_name);
    (void)vfprintf(stderr, format, args);
    (void)fputc('\n', stderr);
    va_end(args);
    exit(1);
}

void *load_alloc(size_t count, size_t bytes)
{
    void *at = mem_zalloc(count, bytes);

    if (at == NULL) {
        load_fail("no memory");
    }
    return at;
}

static void watch(struct load_link *l)
{
    uint32_t interest =
        l->interest != 0 ? ENV_READABLE : ENV_WRITABLE /* until TCP has connected */;

    interest |= l->out.len > 0 || transport_has_unsent(&l->transport) ? ENV_WRITABLE : 0;
    if (interest != l->interest &&
        env_watch(l->load->env, l->load->poller, l->transport.socket, interest, l) != OK) {
        load_fail("epoll: %s", err_crumb());
    }
    l->interest = interest;
}

/* The unsent rest of the request: the bytes before its records, the records, and the bytes after them. */
static int unsent(const struct load_link *l, struct env_slice slices[3])
{
    struct bytes out = buf_view(&l->out);
    struct bytes parts[] = {bytes_slice(out, 0, l->gap.position), l->gap.records,
                            bytes_slice(out, l->gap.position, out.len)};
    size_t skip = l->sent;
    int count = 0;

    for (size_t i = 0; i < COUNT_OF(parts); i++) {
        if (skip < parts[i].len) {
            slices[count++] =
                (struct env_slice){(void *)(uintptr_t)(parts[i].at + skip), parts[i].len - skip};
        }
        skip -= MIN(skip, parts[i].len);
    }
    return count;
}

static void flush(struct load_link *l)
{
    struct env_slice slices[3];
    size_t sent = 0;
    enum err e = transport_send(&l->transport, slices, unsent(l, slices), &sent);

    if (e != OK && e != ERR_AGAIN) {
        load_fail("connection %d: %s", l->index, err_crumb());
    }
    l->sent += sent;
    if (l->sent == l->out.len + l->gap.records.len) {
        l->sent = 0;
        l->gap = (struct message_gap){0};
        buf_reset(&l->out);
    }
    watch(l);
}

void load_send(struct load_link *l, int16_t api, int16_t version, const void *request)
{
    struct frame_request rq = {.api = api_find(api),
                               .key = api,
                               .version = version,
                               .correlation_id = ++l->correlation_id,
                               .client_id = BYTES("load")};
    size_t body = message_size(rq.api->request, version, request);
    int32_t gap_count = 0;
    size_t without_records = message_size_gaps(rq.api->request, version, request, &gap_count);
    size_t bytes = frame_request_size(&rq) + (gap_count == 1 ? without_records : body);

    ASSERT(load_can_send(l));
    ASSERT(l->in_flight == 0 || (l->api == api && l->version == version));
    if (buf_reserve(&l->out, bytes) != OK) {
        load_fail("no memory");
    }
    struct wire_writer w = wire_writer_of(l->out.at, bytes);
    frame_write_request(&w, &rq, body);
    if (gap_count == 1) {
        message_write_gaps(&w, rq.api->request, version, request,
                           &(struct message_gaps){.at = &l->gap, .max = 1});
        l->gap.position += frame_request_size(&rq);
    } else {
        message_write(&w, rq.api->request, version, request);
    }
    l->out.len = bytes;
    l->api = api;
    l->version = version;
    l->in_flight++;
    flush(l);
}

void load_send_bytes(struct load_link *l, struct bytes request)
{
    ASSERT(load_can_send(l));
    if (buf_add(&l->out, request) != OK) {
        load_fail("no memory");
    }
    flush(l);
}

static void answered(struct load_link *l, struct bytes frame)
{
    const struct api_info *api = api_find(l->api);
    struct arena *a = &l->load->arena;
    struct frame_response rs;

    if (l->in_flight == 0 || frame_read_response(frame, api, l->version, &rs) != OK ||
        rs.correlation_id != l->correlation_id - l->in_flight + 1) {
        load_fail("connection %d: a response that matches no request", l->index);
    }
    arena_reset(a);
    void *response = arena_alloc(a, api->response->body->bytes);
    struct wire_reader r = wire_reader_of(rs.body);
    if (response == NULL || message_read(&r, a, api->response, l->version, response) != OK) {
        load_fail("connection %d: %s does not parse", l->index, api->name);
    }
    l->in_flight--;
    l->load->answer(l, api->key, response);
}

/* The size of the frame that starts `rest`, with its length field; 0 if that field is incomplete. */
static size_t frame_bytes(struct bytes rest)
{
    return rest.len < FRAME_LENGTH_BYTES ? 0 : FRAME_LENGTH_BYTES + (size_t)wire_load_u32(rest.at);
}

static void receive(struct load_link *l)
{
    bool is_kafka = l->load->answer_bytes == NULL;
    size_t got = 0, frame = is_kafka ? frame_bytes(buf_view(&l->in)) : 0;

    if (buf_reserve(&l->in, frame > 0 ? frame - l->in.len : RECEIVE_BYTES) != OK) {
        load_fail("no memory for a response of %zu bytes", frame);
    }
    enum err e =
        transport_receive(&l->transport, l->in.at + l->in.len, l->in.cap - l->in.len, &got);
    if (e == ERR_AGAIN) {
        return;
    }
    if (e != OK) {
        load_fail("connection %d was closed: %s", l->index, err_name(e));
    }
    l->in.len += got;
    struct bytes rest = buf_view(&l->in);
    if (!is_kafka) {
        arena_reset(&l->load->arena);
        l->in.len = l->load->answer_bytes(l, rest) ? 0 : l->in.len;
        return;
    }
    while ((frame = frame_bytes(rest)) > 0 && frame <= rest.len) {
        answered(l, bytes_slice(rest, FRAME_LENGTH_BYTES, frame - FRAME_LENGTH_BYTES));
        rest = bytes_slice(rest, frame, rest.len);
    }
    if (rest.len < l->in.len) {
        memmove(l->in.at, rest.at, rest.len);
        l->in.len = rest.len;
    }
}

static void ready(struct load_link *l, uint32_t bits)
{
    if (!l->connected) {
        enum err e = env_connect_result(l->load->env, l->transport.socket);

        e = e == OK ? transport_handshake(&l->transport) : e;
        if (e != OK && e != ERR_AGAIN) {
            load_fail("cannot connect: %s", err_crumb());
        }
        l->connected = e == OK;
        watch(l);
        if (l->connected) {
            l->load->up(l);
        }
        return;
    }
    if ((bits & ENV_WRITABLE) != 0 && (l->out.len > 0 || transport_has_unsent(&l->transport))) {
        flush(l);
        if (l->load->drained != NULL && load_can_send(l)) {
            l->load->drained(l);
        }
    }
    if ((bits & ENV_READABLE) != 0) {
        do {
            receive(l);
        } while (transport_has_buffered(&l->transport));
    }
}

struct env_endpoint load_endpoint(struct bytes host_port)
{
    struct env_endpoint out = {0};
    const uint8_t *colon = memrchr(host_port.at, ':', host_port.len);
    size_t host_len = colon == NULL ? host_port.len : (size_t)(colon - host_port.at);
    int64_t port = 0;

    if (bytes_to_cstr(bytes_slice(host_port, 0, host_len), out.host, sizeof(out.host)) != OK ||
        bytes_to_i64(bytes_slice(host_port, host_len + 1, host_port.len), &port) != OK ||
        port < 1 || port > UINT16_MAX) {
        load_fail("an address is HOST:PORT, not %.*s", BYTES_ARG(host_port));
    }
    out.port = (uint16_t)port;
    return out;
}

int load_number(const char *text, int max)
{
    int64_t n = 0;

    if (bytes_to_i64(bytes_of(text), &n) != OK || n < 1 || n > max) {
        load_fail("%s: expected 1 to %d", text, max);
    }
    return (int)n;
}

void load_init(struct load *l, int links_max)
{
    if (env_linux_new(&l->env) != OK || env_poller_new(l->env, &l->poller) != OK) {
        load_fail("no event loop: %s", err_crumb());
    }
    arena_init(&l->arena, ARENA_BYTES);
    l->count = 0;
    l->links_max = links_max;
    l->links = load_alloc((size_t)links_max, sizeof(*l->links));
    l->now_us = env_now_us(l->env);
}

void load_use_tls(struct load *l, uint16_t port)
{
    l->tls_port = port;
    if (tls_client_new(l->env, &(struct tls_settings){.any_certificate = true}, &l->tls) != OK) {
        load_fail("no TLS: %s", err_crumb());
    }
}

struct load_link *load_connect(struct load *l, const struct env_endpoint *to, void *state)
{
    ASSERT(l->count < l->links_max);
    struct load_link *link = &l->links[l->count];
    struct env_endpoint address = *to;
    int socket;

    *link = (struct load_link){.load = l, .index = l->count++, .state = state};
    buf_init(&link->in, LINK_BYTES_MAX);
    buf_init(&link->out, LINK_BYTES_MAX);
    address.port = l->tls != NULL ? l->tls_port : to->port;
    if (env_connect(l->env, &address, &socket) != OK) {
        load_fail("cannot connect: %s", err_crumb());
    }
    transport_open(l->env, socket, &link->transport);
    if (l->tls != NULL && transport_secure(&link->transport, l->tls, to->host) != OK) {
        load_fail("no TLS: %s", err_crumb());
    }
    watch(link);
    return link;
}

void load_open(struct load *l, const char *host_port, int count)
{
    struct env_endpoint server = load_endpoint(bytes_of(host_port));

    load_init(l, count);
    for (int i = 0; i < count; i++) {
        (void)load_connect(l, &server, NULL);
    }
}

static void wake_idle(struct load *l)
{
    for (int i = 0; i < l->count; i++) {
        struct load_link *link = &l->links[i];

        if (link->wake_us != 0 && link->wake_us <= l->now_us && link->in_flight == 0) {
            link->wake_us = 0;
            arena_reset(&l->arena);
            l->due(link);
        }
    }
}

bool load_run(struct load *l, uint64_t deadline_us)
{
    struct env_event events[EVENT_COUNT];
    uint64_t looked_us = 0;

    l->stop = false;
    while (!l->stop) {
        uint64_t wait_us = l->tick == NULL ? POLL_US : l->tick(l);
        int count =
            env_poll(l->env, l->poller, events, EVENT_COUNT, (int64_t)MIN(wait_us, POLL_US));

        l->now_us = env_now_us(l->env);
        for (int i = 0; i < count && !l->stop; i++) {
            ready(events[i].tag, events[i].ready);
        }
        if (l->due != NULL && l->now_us > looked_us + POLL_US) {
            looked_us = l->now_us;
            wake_idle(l);
        }
        if (l->now_us > deadline_us) {
            return false;
        }
    }
    return true;
}

void load_close(struct load *l)
{
    for (int i = 0; i < l->count; i++) {
        env_unwatch(l->env, l->poller, l->links[i].transport.socket);
        transport_close(&l->links[i].transport);
        buf_deinit(&l->links[i].in);
        buf_deinit(&l->links[i].out);
    }
    mem_free(l->links);
    tls_context_unref(l->tls);
    arena_deinit(&l->arena);
    env_poller_free(l->env, l->poller);
    env_linux_free(l->env);
}
