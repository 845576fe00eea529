/* broker/outbound/outbound_exchange.c: writes requests to an open connection, and matches the responses with their calls.
 *
 * A response is read straight into its call's memory. One that is too large, or whose call was cancelled, is read and discarded, so
 * the other calls on the connection are not affected.
 */
#include "broker/outbound/outbound_internal.h"

#include "protocol/frame.h"
#include "schema/apis.h"

#include <stdio.h>

enum {
    REQUESTS_DUE_MAX = 64,
    OUTPUT_FULL_BYTES = 1 << 20, /* no more requests are encoded while this much is unsent */
    OUTPUT_KEPT_BYTES = 64 << 10,
    RECEIVED_PER_TURN_BYTES = 2 << 20,
    DISCARD_BYTES = 8 << 10,
    /* The timeout begins again after this many bytes, so it limits the rate of a large response instead of its duration. */
    PROGRESS_BYTES = 64 << 10,
    ID_BYTES = OUTBOUND_HEAD_BYTES - FRAME_LENGTH_BYTES,
    /* Correlation ids stay below those of a login. */
    ID_MASK = (1 << 30) - 1,
    METADATA_WITH_CLUSTER_ID = 2,
};

static bool is_open(const struct outbound_connection *conn)
{
    return conn->state == OUTBOUND_GREETING || conn->state == OUTBOUND_READY;
}

static void note_progress(struct outbound_connection *conn)
{
    conn->progress_us = conn->client->core->now_us;
    conn->progress_bytes = 0;
}

/* Ends a call with an error that leaves the connection usable. */
static void refuse(const struct outbound_connection *conn, struct outbound_call *call, enum err e)
{
    char reason[OUTBOUND_REASON_BYTES];

    (void)snprintf(reason, sizeof(reason), "%s:%u: %.120s", conn->at.host, conn->at.port,
                   outbound_cause(e));
    outbound_call_end(call, e, reason);
}

/* ---- requests ---- */

static enum err choose_version(const struct outbound_connection *conn, struct outbound_call *call)
{
    const struct api_info *api = api_find(call->api);
    struct outbound_versions theirs = {
        api->first, api->last_stable}; /* ApiVersions leaves out Weir's own APIs */

    if (call->api < OUTBOUND_API_KEYS) {
        theirs = conn->versions[call->api];
    }
    call->version = MIN(theirs.last, api->last_stable);
    if (call->version_max > 0) {
        call->version = MIN(call->version, call->version_max);
    }
    if (call->version >= theirs.first && call->version >= MAX(api->first, call->version_min)) {
        return OK;
    }
    return fail(ERR_UNSUPPORTED, "the broker supports no usable version of %s%s", api->name,
                call->api == API_METADATA ? "; give the address of a broker, not of a controller"
                                          : "");
}

static enum err encode(struct outbound_connection *conn, struct outbound_call *call)
{
    TRY(choose_version(conn, call));
    if (call->prepare != NULL) {
        call->prepare(call);
    }
    struct frame_request header = {.api = api_find(call->api),
                                   .key = call->api,
                                   .version = call->version,
                                   .correlation_id = (int32_t)(conn->request_count & ID_MASK),
                                   .client_id = buf_view(&conn->client->client_id)};
    size_t body = message_size(header.api->request, call->version, call->in);
    size_t len = frame_request_size(&header) + body;

    TRY(buf_reserve(&conn->output, len));
    struct wire_writer w = wire_writer_of(conn->output.at + conn->output.len, len);
    frame_write_request(&w, &header, body);
    message_write(&w, header.api->request, call->version, call->in);
    conn->output.len += len;
    if (conn->request_count++ == conn->response_count) {
        note_progress(conn);
        conn->wait_ms = 0;
    }
    conn->wait_ms = MAX(conn->wait_ms, call->wait_ms);
    call->correlation_id = header.correlation_id;
    call->connection_id = conn->id;
    outbound_call_move(call, &conn->sent);
    return OK;
}

bool outbound_exchange_can_send(const struct outbound_connection *conn)
{
    if (conn->state == OUTBOUND_GREETING) {
        return outbound_first_call(&conn->waiting) == &conn->own;
    }
    return conn->state == OUTBOUND_READY && !list_empty(&conn->waiting) &&
           conn->client->core->now_us < conn->renew_us && conn->output.len < OUTPUT_FULL_BYTES &&
           conn->request_count - conn->response_count < REQUESTS_DUE_MAX;
}

static enum err flush(struct outbound_connection *conn)
{
    while (conn->output_sent < conn->output.len) {
        struct env_slice rest = {conn->output.at + conn->output_sent,
                                 conn->output.len - conn->output_sent};
        size_t sent;

        TRY(transport_send(&conn->transport, &rest, 1, &sent));
        conn->output_sent += sent;
    }
    conn->output_sent = 0;
    buf_reset(&conn->output);
    if (conn->output.cap > OUTPUT_KEPT_BYTES) {
        size_t max = conn->output.max;

        buf_deinit(&conn->output);
        buf_init(&conn->output, max);
    }
    return transport_flush(&conn->transport);
}

enum err outbound_exchange_send(struct outbound_connection *conn)
{
    for (size_t left = conn->waiting.len; left > 0 && outbound_exchange_can_send(conn); left--) {
        struct outbound_call *call = outbound_first_call(&conn->waiting);
        ASSERT(call != NULL);
        enum err e = encode(conn, call);

        if (e != OK) {
            refuse(conn, call, e);
        }
    }
    enum err e = is_open(conn) ? flush(conn) : OK;
    return e == ERR_AGAIN ? OK : e;
}

/* ---- responses ---- */

static enum err too_large(const struct outbound_call *call)
{
    return fail(ERR_LIMIT, "a %s response of %zu bytes needs more memory than allowed",
                api_find(call->api)->name, call->response_bytes);
}

static enum err allocate_frame(struct outbound_call *call, uint8_t **out)
{
    if (call->frame == NULL) {
        *out = arena_alloc(call->arena, call->response_bytes);
        return *out == NULL ? too_large(call) : OK;
    }
    buf_reset(call->frame);
    enum err e = buf_reserve(call->frame, call->response_bytes);
    *out = e == OK ? call->frame->at : NULL;
    return e == ERR_LIMIT ? too_large(call) : e;
}

static enum err begin_frame(struct outbound_connection *conn)
{
    struct outbound_call *call = outbound_first_call(&conn->sent);
    uint32_t len = wire_load_u32(conn->head), id = wire_load_u32(conn->head + FRAME_LENGTH_BYTES);

    if (conn->request_count == conn->response_count || id != (conn->response_count & ID_MASK) ||
        len < ID_BYTES || len > INT32_MAX) {
        return fail(ERR_MALFORMED, "the response is not that of a Kafka broker");
    }
    conn->frame_len = len;
    conn->frame_got = ID_BYTES;
    conn->frame = NULL;
    if (call == NULL || call->correlation_id != (int32_t)id) {
        return OK;
    }
    call->response_bytes = len;
    enum err e = allocate_frame(call, &conn->frame);
    if (e == OK) {
        memcpy(conn->frame, conn->head + FRAME_LENGTH_BYTES, ID_BYTES);
    } else {
        refuse(conn, call, e);
    }
    return OK;
}

static enum err decode(struct outbound_call *call, struct bytes frame)
{
    const struct api_info *api = api_find(call->api);
    struct frame_response response = {0};
    enum err e = frame_read_response(frame, api, call->version, &response);
    struct wire_reader r = wire_reader_of(response.body);

    e = e == OK ? message_read(&r, call->arena, api->response, call->version, call->out) : e;
    if (e == OK || e == ERR_NOMEM) {
        return e == OK ? OK : too_large(call);
    }
    return fail(ERR_MALFORMED, "the broker sent a malformed %s response", api->name);
}

static enum err end_frame(struct outbound_connection *conn)
{
    struct outbound_call *call = outbound_first_call(&conn->sent);
    struct bytes frame = {conn->frame, conn->frame_len};

    conn->response_count++;
    conn->head_len = 0;
    conn->frame = NULL;
    note_progress(conn);
    if (frame.at == NULL) {
        return OK;
    }
    if (call->frame != NULL) {
        call->frame->len = frame.len;
    }
    enum err e = decode(call, frame);
    if (e == ERR_LIMIT) {
        refuse(conn, call, e);
        return OK;
    }
    TRY(e);
    if (call->api == API_METADATA && call->version >= METADATA_WITH_CLUSTER_ID) {
        TRY(outbound_learn(conn->client, call->out));
    }
    conn->failures = call == &conn->own ? conn->failures : 0;
    outbound_call_end(call, OK, "");
    return OK;
}

static enum err receive_some(struct outbound_connection *conn, size_t *got)
{
    uint8_t discarded[DISCARD_BYTES];

    if (conn->head_len < OUTBOUND_HEAD_BYTES) {
        TRY(transport_receive(&conn->transport, conn->head + conn->head_len,
                              OUTBOUND_HEAD_BYTES - conn->head_len, got));
        conn->head_len += *got;
        return conn->head_len == OUTBOUND_HEAD_BYTES ? begin_frame(conn) : OK;
    }
    size_t left = MIN(conn->frame_len - conn->frame_got, (size_t)RECEIVED_PER_TURN_BYTES);
    TRY(conn->frame == NULL
            ? transport_receive(&conn->transport, discarded, MIN(left, sizeof(discarded)), got)
            : transport_receive(&conn->transport, conn->frame + conn->frame_got, left, got));
    conn->frame_got += *got;
    conn->progress_bytes += *got;
    if (conn->progress_bytes >= PROGRESS_BYTES) {
        note_progress(conn);
    }
    return OK;
}

enum err outbound_exchange_receive(struct outbound_connection *conn)
{
    for (size_t total = 0, got = 0; total < RECEIVED_PER_TURN_BYTES && is_open(conn);
         total += got) {
        enum err e = receive_some(conn, &got);

        if (e != OK) {
            return e == ERR_AGAIN ? OK : e;
        }
        if (is_open(conn) && conn->head_len == OUTBOUND_HEAD_BYTES &&
            conn->frame_got == conn->frame_len) {
            TRY(end_frame(conn));
        }
    }
    return OK;
}
