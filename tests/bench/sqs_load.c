/* tests/bench/sqs_load.c: clients of one SQS queue, each with its own connection and one request at a time.
 *
 *     weir_sqs_load HOST:PORT cycle|hide|wake|wait QUEUE_URL CLIENTS BATCH MILLISECONDS
 *
 * cycle  Each client sends BATCH messages, receives at most BATCH, and deletes those.
 * hide   The same without deleting, so the messages stay in flight.
 * wake   The first client sends a message every few milliseconds. The others wait in long polls, and delete what they get.
 * wait   All clients wait in long polls.
 *
 * Requests have the headers of an AWS SDK, but no valid signature. In the output (load_window.h), `fetched_batches` counts the
 * received messages, and their latency runs from the start of the send.
 */
#include "base/mem.h"
#include "tests/bench/load_link.h"
#include "tests/bench/load_window.h"

#include <inttypes.h>
#include <stdlib.h>

enum {
    MESSAGE_BYTES = 1000,
    BATCH_MAX = 10,
    POLL_S = 20,
    WAKE_US = 10 * 1000,
    SETTLE_US = 1000 * 1000, /* time for the server to read all polls */
    CONNECTING_MAX = 64,     /* fewer than a listener's backlog */
    RUN_MS_MAX = 600 * 1000,
    OVERTIME_US = 120 * 1000 * 1000,
};

enum mode { CYCLE, HIDE, WAKE, WAIT, MODE_COUNT };
enum operation { SEND, RECEIVE, DELETE };

struct run {
    struct load load;
    struct load_window window;
    enum mode mode;
    const char *host, *url;
    int batch, connected, stopped;
    enum operation *outstanding; /* for each client */
};

static struct run *run_of(const struct load_link *l)
{
    return CONTAINER_OF(l->load, struct run, load);
}

/* What follows the first `marker`; its `at` is NULL if there is none. */
static struct bytes after(struct bytes text, const char *marker)
{
    const uint8_t *at = memmem(text.at, text.len, marker, strlen(marker));

    return at == NULL ? BYTES_NULL
                      : bytes_slice(text, (size_t)(at - text.at) + strlen(marker), text.len);
}

/* ---- requests ---- */

static void post(struct load_link *l, enum operation operation, struct bytes fields)
{
    static const char *const names[] = {"Send", "Receive", "Delete"};
    struct run *r = run_of(l);
    struct arena *a = &r->load.arena;
    struct bytes body = arena_format(a, "{\"QueueUrl\":\"%s\",%.*s}", r->url, BYTES_ARG(fields));

    r->outstanding[l->index] = operation;
    load_send_bytes(
        l,
        arena_format(a,
                     "POST / HTTP/1.1\r\nHost: %s\r\nX-Amz-Target: AmazonSQS.%sMessage%s\r\n"
                     "Content-Type: application/x-amz-json-1.0\r\nX-Amz-Date: 20260101T000000Z\r\n"
                     "Authorization: AWS4-HMAC-SHA256 Credential=any/20260101/us-east-1/sqs/"
                     "aws4_request, SignedHeaders=content-type;host;x-amz-date;x-amz-target, "
                     "Signature=%064d\r\nContent-Length: %zu\r\n\r\n%.*s",
                     r->host, names[operation], r->batch > 1 && operation != RECEIVE ? "Batch" : "",
                     0, body.len, BYTES_ARG(body)));
}

/* Posts the operation or its batch form, with one entry for each value. */
static void post_entries(struct load_link *l, enum operation operation, const char *field,
                         const struct bytes *values, int count)
{
    struct arena *a = &l->load->arena;
    struct bytes entries = BYTES("");

    if (run_of(l)->batch == 1) {
        post(l, operation, arena_format(a, "\"%s\":\"%.*s\"", field, BYTES_ARG(values[0])));
        return;
    }
    for (int i = 0; i < count; i++) {
        entries = arena_format(a, "%.*s%s{\"Id\":\"%d\",\"%s\":\"%.*s\"}", BYTES_ARG(entries),
                               i > 0 ? "," : "", i, field, BYTES_ARG(values[i]));
    }
    post(l, operation, arena_format(a, "\"Entries\":[%.*s]", BYTES_ARG(entries)));
}

/* A body is the time of its send, padded with spaces. */
static void send_messages(struct load_link *l)
{
    struct bytes bodies[BATCH_MAX] = {
        arena_format(&l->load->arena, "%-*" PRIu64, MESSAGE_BYTES, env_now_us(l->load->env))};

    for (int i = 1; i < BATCH_MAX; i++) {
        bodies[i] = bodies[0];
    }
    post_entries(l, SEND, "MessageBody", bodies, run_of(l)->batch);
}

static bool has_long_polls(const struct run *r)
{
    return r->mode == WAKE || r->mode == WAIT;
}

static void receive_messages(struct load_link *l)
{
    post(l, RECEIVE,
         arena_format(&l->load->arena, "\"MaxNumberOfMessages\":%d,\"WaitTimeSeconds\":%d",
                      run_of(l)->batch, has_long_polls(run_of(l)) ? POLL_S : 0));
}

static void begin_round(struct load_link *l)
{
    struct run *r = run_of(l);

    if (r->window.phase == LOAD_DRAIN) {
        r->stopped++;
    } else if (!has_long_polls(r)) {
        send_messages(l);
    } else if (r->mode == WAKE && l->index == 0) {
        l->wake_us = r->load.now_us + WAKE_US;
    } else {
        receive_messages(l);
    }
}

/* ---- responses ---- */

/* Returns the number of the field's values, which must have no escaped quotes. */
static int values_of(struct bytes json, const char *field, struct bytes out[BATCH_MAX])
{
    int count = 0;

    while ((json = after(json, field)).at != NULL) {
        const uint8_t *quote = memchr(json.at, '"', json.len);

        if (quote == NULL || count == BATCH_MAX) {
            load_fail("a response is truncated or has too many messages");
        }
        out[count++] = bytes_slice(json, 0, (size_t)(quote - json.at));
    }
    return count;
}

static void take_messages(struct load_link *l, struct bytes json)
{
    struct run *r = run_of(l);
    struct bytes bodies[BATCH_MAX], handles[BATCH_MAX];
    int count = values_of(json, "\"Body\":\"", bodies);

    if (values_of(json, "\"ReceiptHandle\":\"", handles) != count) {
        load_fail("a message has no receipt handle");
    }
    for (int i = 0; i < count; i++) {
        if (bodies[i].len != MESSAGE_BYTES) {
            load_fail("a message has %zu bytes", bodies[i].len);
        }
        load_window_count(&r->window, LOAD_FETCHED, MESSAGE_BYTES);
        load_window_time(&r->window, LOAD_FETCHED, strtoull((const char *)bodies[i].at, NULL, 10),
                         r->load.now_us);
    }
    if (count > 0 && r->mode != HIDE) {
        post_entries(l, DELETE, "ReceiptHandle", handles, count);
    } else {
        begin_round(l);
    }
}

static bool answer(struct load_link *l, struct bytes received)
{
    struct run *r = run_of(l);
    struct bytes body = after(received, "\r\n\r\n"), length = after(received, "Content-Length: ");

    if (body.at == NULL ||
        (length.at != NULL && body.len < strtoull((const char *)length.at, NULL, 10))) {
        return false;
    }
    if (length.at == NULL || !bytes_starts_with(received, BYTES("HTTP/1.1 200")) ||
        after(body, "\"SenderFault\"").at != NULL) {
        load_fail("a request failed: %.*s", BYTES_ARG(received));
    }
    if (r->outstanding[l->index] == RECEIVE) {
        take_messages(l, body);
    } else if (r->outstanding[l->index] == SEND && r->mode != WAKE) {
        receive_messages(l);
    } else {
        begin_round(l);
    }
    return true;
}

/* ---- the program ---- */

static void connected(struct load_link *l)
{
    struct run *r = run_of(l);

    if (++r->connected == r->load.links_max) {
        r->window.begin_us = r->load.now_us + (r->mode == WAIT ? SETTLE_US : 0);
    }
    begin_round(l);
}

static uint64_t tick(struct load *l)
{
    struct run *r = CONTAINER_OF(l, struct run, load);

    while (l->count < MIN(l->links_max, r->connected + CONNECTING_MAX)) {
        struct env_endpoint server = load_endpoint(bytes_of(r->host));

        (void)load_connect(l, &server, NULL);
    }
    load_window_advance(&r->window, l->now_us, false);
    l->stop = r->window.phase == LOAD_DRAIN && (has_long_polls(r) || r->stopped == l->count);
    return WAKE_US;
}

static enum mode mode_of(const char *name)
{
    static const char *const names[MODE_COUNT] = {"cycle", "hide", "wake", "wait"};

    for (enum mode mode = CYCLE; mode < MODE_COUNT; mode++) {
        if (strcmp(name, names[mode]) == 0) {
            return mode;
        }
    }
    load_fail("HOST:PORT cycle|hide|wake|wait QUEUE_URL CLIENTS BATCH MILLISECONDS");
}

int main(int argc, char **argv)
{
    enum mode mode = mode_of(argc == 7 ? argv[2] : "");
    struct run r = {
        .load = {.up = connected, .answer_bytes = answer, .due = send_messages, .tick = tick},
        .mode = mode,
        .host = argv[1],
        .url = argv[3],
        .batch = load_number(argv[5], BATCH_MAX)};
    uint64_t length_us = (uint64_t)load_number(argv[6], RUN_MS_MAX) * 1000;

    load_init(&r.load, load_number(argv[4], LOAD_LINKS_MAX));
    r.outstanding = load_alloc((size_t)r.load.links_max, sizeof(*r.outstanding));
    load_window_init(&r.window, INT64_MAX, length_us, UINT64_MAX);
    if (!load_run(&r.load, r.load.now_us + length_us + OVERTIME_US)) {
        load_fail("the server did not respond in time");
    }
    load_window_print(&r.window);
    load_window_deinit(&r.window);
    load_close(&r.load);
    mem_free(r.outstanding);
    return 0;
}
