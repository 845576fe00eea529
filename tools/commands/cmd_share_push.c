/* tools/commands/cmd_share_push.c: `weir share push`: posts each record of a queue to an HTTP endpoint.
 *
 * It runs as an ordinary share consumer, so no group setting can make a broker connect anywhere. Each slot has an
 * HTTP client, which keeps its connection open. Messages never show the URL or a header, which may hold secrets.
 */
#include "tools/cli/cli_internal.h"

#include "base/base64.h"
#include "base/text.h"
#include "tools/cli/data_folder.h"
#include "tools/commands/push_endpoint.h"
#include "tools/commands/push_headers.h"

#include <stdio.h>
#include <stdlib.h>

enum {
    CONCURRENCY = 8,
    TIMEOUT_MS = 30000,
    CONNECT_TIMEOUT_MS = 10000,
    FIXED_HEADERS_MAX = 64,
    FILE_BYTES_MAX = 4 << 20,
    ARENA_BYTES_MAX = 1 << 30,
};

struct push_slot {
    struct http_client *client;
    struct arena arena;
    struct http_call call;
    struct http_client_response response;
    enum err error;
};

struct push {
    struct cli *cli;
    struct http_call call; /* what all requests have in common */
    struct http_client_header fixed[FIXED_HEADERS_MAX];
    uint32_t fixed_count;
    struct bytes secret;
    struct push_endpoint endpoint;
    struct push_slot slots[SHARE_SLOTS_MAX];
};

/* ---- jobs ---- */

static enum err start(void *context, struct share_job *job)
{
    struct push *p = context;
    struct push_slot *s = &p->slots[job->slot];
    struct push_headers headers;
    struct push_message m = {.group = p->cli->arguments[0],
                             .topic = p->cli->arguments[1],
                             .record = &job->record->data,
                             .delivery_count = job->record->delivery_count,
                             .may_reuse_offset = job->record->may_reuse_offset ||
                                                 cli_has(p->cli, CLI_OPT_HASHED_KEY),
                             .is_json = cli_has(p->cli, CLI_OPT_WHOLE_RECORD),
                             .fixed = {p->fixed, p->fixed_count},
                             .secret = p->secret,
                             .now_ms = env_wall_ms(p->cli->env)};

    if (s->client == NULL) {
        TRY(http_client_open(&s->client));
    }
    arena_reset(&s->arena);
    TRY(share_job_payload(p->cli, &s->arena, job, &m.body));
    TRY(push_headers_make(&s->arena, &m, &headers));
    s->call = p->call;
    s->call.body = m.body;
    s->call.headers = headers.at;
    s->call.header_count = headers.len;
    return OK;
}

static void run(void *context, struct share_job *job)
{
    struct push_slot *s = &((struct push *)context)->slots[job->slot];

    s->error = http_client_send(s->client, &s->call, &s->response);
    if (s->response.status != 0) {
        (void)snprintf(job->why, sizeof(job->why), "HTTP status %d", s->response.status);
    } else {
        (void)snprintf(job->why, sizeof(job->why), "%s", err_reason());
    }
}

static enum err finish(void *context, struct share_job *job, enum share_outcome *out)
{
    struct push *p = context;
    const struct push_slot *s = &p->slots[job->slot];
    bool was_down = p->endpoint.down;

    if (s->error == ERR_USAGE || s->error == ERR_UNSUPPORTED) {
        *out = SHARE_RELEASE;
        return fail(s->error, "cannot send any request: %s", job->why);
    }
    *out = push_endpoint_classify(&p->endpoint, &job->record->data, &s->response,
                                  env_now_us(p->cli->env));
    if (*out == SHARE_ACCEPT) {
        job->why[0] = 0;
    }
    if (p->endpoint.down != was_down) {
        cli_note(p->cli, "%s",
                 was_down ? "the endpoint is up again"
                          : "the endpoint is down; the queue waits until it is up");
    }
    return OK;
}

static void limit(void *context, struct share_limits *limits)
{
    const struct push *p = context;

    push_endpoint_limit(&p->endpoint, limits, env_now_us(p->cli->env));
}

/* ---- options ---- */

static int read_text(struct cli *c, struct bytes path, struct bytes *out)
{
    enum err e = read_named_file(c, path, FILE_BYTES_MAX, out);

    if (e != OK) {
        return cli_fail_err(c, e, cli_cstr(c->arena, path));
    }
    if (text_wide_encoding(*out) != NULL) {
        return cli_fail(c, CLI_USAGE, "%.*s is %s; save it as UTF-8", BYTES_ARG(path),
                        text_wide_encoding(*out));
    }
    *out = text_without_mark(*out);
    return CLI_OK;
}

static int take_header(struct push *p, struct bytes text)
{
    size_t len = 0;

    while (len < text.len && text.at[len] != ':' && text.at[len] != '=') {
        len++;
    }
    struct http_client_header h = {bytes_trim(bytes_slice(text, 0, len)),
                                   bytes_trim(bytes_slice(text, len + 1, text.len))};
    if (len == text.len || !http_header_is_valid(h)) {
        return cli_fail(
            p->cli, CLI_USAGE,
            "-H: header %u is not NAME=VALUE or 'NAME: VALUE' without control characters",
            p->fixed_count + 1);
    }
    if (p->fixed_count == FIXED_HEADERS_MAX) {
        return cli_fail(p->cli, CLI_USAGE, "-H: more than %d headers", FIXED_HEADERS_MAX);
    }
    p->fixed[p->fixed_count++] = h;
    return CLI_OK;
}

static int take_header_file(struct push *p, struct bytes path)
{
    struct bytes text = BYTES("");

    CLI_TRY(read_text(p->cli, path, &text));
    while (text.len > 0) {
        struct bytes line = bytes_trim(bytes_take_until(&text, '\n'));
        CLI_TRY(line.len == 0 || line.at[0] == '#' ? CLI_OK : take_header(p, line));
    }
    return CLI_OK;
}

/* Standard Webhooks writes a secret as "whsec_" and base64. Any other text is the secret itself. */
static int take_secret(struct push *p)
{
    struct cli *c = p->cli;
    struct bytes path = cli_value(c, CLI_OPT_SECRET_FILE), prefix = BYTES("whsec_");
    const char *variable = getenv("WEIR_PUSH_SECRET");

    if (path.at == NULL && variable == NULL) {
        return CLI_OK;
    }
    p->secret = bytes_of(variable == NULL ? "" : variable);
    CLI_TRY(path.at == NULL ? CLI_OK : read_text(c, path, &p->secret));
    p->secret = bytes_trim(p->secret);
    if (bytes_starts_with(p->secret, prefix) &&
        base64_decode(c->arena, bytes_slice(p->secret, prefix.len, p->secret.len), &p->secret) !=
            OK) {
        return cli_fail(c, CLI_USAGE,
                        "the signing secret begins with whsec_, but the rest is not base64");
    }
    return p->secret.len == 0 ? cli_fail(c, CLI_USAGE, "the signing secret is empty") : CLI_OK;
}

static int take_options(struct push *p)
{
    struct cli *c = p->cli;
    struct bytes text, ca_file = cli_value(c, CLI_OPT_CA_FILE);
    int64_t timeout_ms;

    if (!cli_duration(c, CLI_OPT_JOB_TIMEOUT, TIMEOUT_MS, &timeout_ms)) {
        return CLI_USAGE;
    }
    if (timeout_ms < 1 || timeout_ms > INT32_MAX) {
        return cli_fail(c, CLI_USAGE, "--job-timeout: expected 1ms to 24d");
    }
    p->call =
        (struct http_call){.url = cli_cstr(c->arena, c->arguments[2]),
                           .timeout_ms = (uint32_t)timeout_ms,
                           .connect_timeout_ms = CONNECT_TIMEOUT_MS,
                           .ca_file = ca_file.at == NULL ? NULL : cli_cstr(c->arena, ca_file)};
    enum err e = http_client_open(&p->slots[0].client);
    e = e == OK ? http_client_check_url(p->slots[0].client, p->call.url) : e;
    CLI_TRY(cli_check(c, e, "push"));
    CLI_TRY(ca_file.at == NULL ? CLI_OK : read_text(c, ca_file, &text));
    for (int n = 0; cli_value_at(c, CLI_OPT_HEADER, n, &text); n++) {
        CLI_TRY(bytes_starts_with(text, BYTES("@"))
                    ? take_header_file(p, bytes_slice(text, 1, text.len))
                    : take_header(p, text));
    }
    return take_secret(p);
}

int command_share_push(struct cli *c)
{
    struct push *p = ARENA_NEW(c->arena, struct push);
    struct share_handler handler = {.start = start,
                                    .run = run,
                                    .finish = finish,
                                    .limit = limit,
                                    .context = p,
                                    .concurrency = CONCURRENCY};

    if (p == NULL) {
        return cli_no_memory(c);
    }
    p->cli = c;
    for (int i = 0; i < SHARE_SLOTS_MAX; i++) {
        arena_init(&p->slots[i].arena, ARENA_BYTES_MAX);
    }
    int exit = take_options(p);
    exit = exit == CLI_OK ? share_worker_run(c, &handler) : exit;
    for (int i = 0; i < SHARE_SLOTS_MAX; i++) {
        http_client_close(p->slots[i].client);
        arena_deinit(&p->slots[i].arena);
    }
    return exit;
}
