/* tools/admin/redrive_window.c: sends the copies of a window in batches, and one at a time after the broker rejects a batch.
 *
 * A partition's copies are stored in the order of their dead letters, because the producer stops a partition at its first
 * failure. So the count of stored records identifies which copies were stored.
 */
#include "tools/admin/redrive_window.h"

#include "base/mem.h"
#include "protocol/queue_headers.h"

enum {
    LETTERS_MAX = 1000,
    WINDOW_BYTES = 4 << 20, /* a soft limit: one record may be much larger */
    ARENA_BYTES_MAX = INT32_MAX,
    PLAIN_BYTES_MAX =
        16 << 20, /* a larger record may exceed the broker's request size uncompressed */
    GZIP_LEVEL = 9,
    ZSTD_LEVEL = 3,
    ZSTD_LEVEL_HIGH = 19,
};

enum letter_state {
    LETTER_UNSENT,
    LETTER_KEPT, /* not chosen, so it is to be appended again */
    LETTER_SENT,
    LETTER_GONE,
    LETTER_REFUSED,
    LETTER_SKIPPED, /* refused, and then appended again or reported */
    LETTER_MOVED,   /* unsent, and appended again */
};

struct letter {
    enum letter_state state;
    struct consumed record, body;
    struct redrive_target *target;
    int32_t partition;
};

struct redrive_window {
    struct cli *cli;
    struct dead_letters *letters;
    struct redrive_target dead_letter_topic;
    bool dry_run;
    bool may_not_append; /* the user lacks Write on the dead-letter topic */
    struct arena arena;
    size_t bytes;
    int32_t count;
    struct letter at[LETTERS_MAX];
};

/* ---- adding ---- */

struct redrive_window *redrive_window_new(struct cli *c, struct dead_letters *letters, bool dry_run)
{
    struct redrive_window *w = mem_zalloc(1, sizeof(*w));

    if (w != NULL) {
        w->cli = c;
        w->letters = letters;
        w->dead_letter_topic.topic = letters->topic;
        w->dry_run = dry_run;
        arena_init(&w->arena, ARENA_BYTES_MAX);
    }
    return w;
}

void redrive_target_close(struct redrive_target *t)
{
    if (t->producer != NULL) {
        producer_free(t->producer);
        t->producer = NULL;
    }
}

void redrive_window_free(struct redrive_window *w)
{
    redrive_target_close(&w->dead_letter_topic);
    arena_deinit(&w->arena);
    mem_free(w);
}

static size_t size_of(const struct consumed *r)
{
    return r->key.len + r->value.len + r->headers.len;
}

static struct consumed copy_record(struct redrive_window *w, const struct consumed *r)
{
    struct consumed copy = *r;

    copy.key = arena_copy(&w->arena, r->key);
    copy.value = arena_copy(&w->arena, r->value);
    copy.headers = arena_copy(&w->arena, r->headers);
    w->bytes += size_of(r);
    return copy;
}

static bool add(struct redrive_window *w, struct letter letter)
{
    ASSERT(w->count < LETTERS_MAX);
    if (w->arena.exhausted) {
        return false;
    }
    w->at[w->count++] = letter;
    return true;
}

bool redrive_window_send(struct redrive_window *w, const struct consumed *letter,
                         const struct consumed *body, struct redrive_target *to, int32_t partition)
{
    struct consumed record = copy_record(w, letter);

    return add(w, (struct letter){w->dry_run ? LETTER_SENT : LETTER_UNSENT, record,
                                  body == letter ? record : copy_record(w, body), to, partition});
}

bool redrive_window_skip(struct redrive_window *w, const struct consumed *letter)
{
    return add(w, (struct letter){.state = w->dry_run ? LETTER_SKIPPED : LETTER_REFUSED,
                                  .record = copy_record(w, letter)});
}

bool redrive_window_keep(struct redrive_window *w, const struct consumed *letter)
{
    return add(w, (struct letter){.state = w->dry_run ? LETTER_MOVED : LETTER_KEPT,
                                  .record = copy_record(w, letter)});
}

bool redrive_window_gone(struct redrive_window *w, const struct consumed *letter)
{
    return add(
        w, (struct letter){.state = LETTER_GONE,
                           .record = {.partition = letter->partition, .offset = letter->offset}});
}

bool redrive_window_discard(struct redrive_window *w, const struct consumed *letter)
{
    return add(
        w, (struct letter){.state = LETTER_SENT,
                           .record = {.partition = letter->partition, .offset = letter->offset}});
}

bool redrive_window_is_full(const struct redrive_window *w)
{
    return w->count == LETTERS_MAX || w->bytes >= WINDOW_BYTES;
}

/* ---- writing ---- */

static void on_sent(void *context, int32_t partition, int64_t offset, int32_t count)
{
    const struct redrive_target *t = context;
    struct redrive_window *w = t->window;

    (void)offset;
    for (struct letter *l = w->at; count > 0 && l < w->at + w->count; l++) {
        if (l->state == LETTER_UNSENT && l->target == t && l->partition == partition) {
            l->state = LETTER_SENT;
            count--;
        }
    }
}

static enum err open_target(struct redrive_window *w, struct redrive_target *t)
{
    const struct producer_options options = {.env = w->cli->env,
                                             .client = w->cli->client,
                                             .topic = &t->topic,
                                             .acks = PRODUCER_ACKS_ALL,
                                             .stops_at_failure = true,
                                             .on_sent = on_sent,
                                             .context = t};

    t->window = w;
    return t->producer == NULL ? producer_new(&options, &t->producer) : OK;
}

/* Reports a failed flush. `e` is the result of producer_flush(); it is OK if the failure is in the producer's outcome. */
static int report_failure(const struct redrive_window *w, const struct redrive_target *t,
                          enum err e)
{
    if (t->producer == NULL || producer_outcome(t->producer)->failed == 0) {
        return cli_fail_err(w->cli, e, "redrive");
    }
    const struct producer_outcome *o = producer_outcome(t->producer);
    int exit = cli_fail_kafka(w->cli, t->topic.name, o->error, bytes_of(o->message));

    return e == ERR_CLOSED ? CLI_NO_SERVER : exit;
}

static bool is_too_large(enum kafka_error e)
{
    return e == KAFKA_MESSAGE_TOO_LARGE || e == KAFKA_RECORD_LIST_TOO_LARGE;
}

/* Whether the error is specific to this record, so that other records may still succeed. */
static bool is_fault_of_record(enum kafka_error e)
{
    return is_too_large(e) || e == KAFKA_INVALID_RECORD;
}

/* Writes one record and sets *error to the broker's result. A record that was stored compressed may fit only when compressed again.
 * Tries no compression and gzip first, because nearly every client can read those. */
static enum err write_alone(struct redrive_window *w, struct redrive_target *t,
                            const struct producer_record *r, enum kafka_error *error)
{
    static const struct {
        enum codec codec;
        int level;
    } forms[] = {{CODEC_NONE, 0},
                 {CODEC_GZIP, GZIP_LEVEL},
                 {CODEC_ZSTD, ZSTD_LEVEL},
                 {CODEC_ZSTD, ZSTD_LEVEL_HIGH}};
    /* The high zstd level needs more memory than a command may use inside a broker. */
    size_t count = COUNT_OF(forms) - (w->cli->embedding != NULL);

    TRY(open_target(w, t));
    *error = KAFKA_MESSAGE_TOO_LARGE;
    for (size_t i = r->key.len + r->value.len > PLAIN_BYTES_MAX; i < count && is_too_large(*error);
         i++) {
        producer_restart(t->producer, forms[i].codec, forms[i].level);
        TRY(producer_add(t->producer, r));
        TRY(producer_flush(t->producer));
        *error = producer_outcome(t->producer)->error;
    }
    return OK;
}

/* ---- copies ---- */

/* Builds the record to send. `is_strict` drops all `weir-` headers: a record stored before weir.queue was set may have ones
 * that a queue topic rejects. */
static enum err make_copy(struct redrive_window *w, const struct letter *l, bool is_strict,
                          struct producer_record *out)
{
    struct record_header *headers =
        ARENA_ARRAY(&w->arena, struct record_header, l->body.header_count + 1);
    struct bytes rest = l->body.headers;
    int32_t count = 0;

    if (headers == NULL) {
        return fail(ERR_NOMEM, "out of memory for a record");
    }
    while (record_header_next(&rest, &headers[count])) {
        count += dead_letter_keeps_header(headers[count].key) &&
                 !(is_strict && bytes_starts_with(headers[count].key, BYTES(QUEUE_HEADER_PREFIX)));
    }
    headers[count++] = (struct record_header){BYTES(QUEUE_HEADER_ONLY_GROUP), w->letters->group};
    *out = (struct producer_record){
        env_wall_ms(w->cli->env), l->body.key, l->body.value, headers, count, l->partition};
    return OK;
}

/* Sends the unsent copies for the target of at[first], until one is refused. */
static enum err send_together(struct redrive_window *w, int32_t first)
{
    struct redrive_target *t = w->at[first].target;

    TRY(open_target(w, t));
    producer_restart(t->producer, CODEC_NONE, 0);
    for (int32_t i = first; i < w->count && producer_outcome(t->producer)->failed == 0; i++) {
        struct producer_record copy;

        if (w->at[i].state != LETTER_UNSENT || w->at[i].target != t) {
            continue;
        }
        if (size_of(&w->at[i].body) > PLAIN_BYTES_MAX) {
            break;
        }
        TRY(make_copy(w, &w->at[i], false, &copy));
        TRY(producer_add(t->producer, &copy));
    }
    return producer_flush(t->producer);
}

static enum err send_alone(struct redrive_window *w, const struct letter *l,
                           enum kafka_error *error)
{
    struct producer_record copy;

    TRY(make_copy(w, l, false, &copy));
    TRY(write_alone(w, l->target, &copy, error));
    if (*error == KAFKA_INVALID_RECORD) {
        TRY(make_copy(w, l, true, &copy));
        TRY(write_alone(w, l->target, &copy, error));
    }
    /* A queue topic does not count weir-only-group toward the size. Any other topic does, but ignores the header. */
    if (is_too_large(*error) && !l->target->may_be_queue) {
        copy.header_count--;
        TRY(write_alone(w, l->target, &copy, error));
    }
    return OK;
}

static void report_refusal(const struct redrive_window *w, const struct letter *l)
{
    const struct producer_outcome *o = producer_outcome(l->target->producer);

    dead_letters_report(w->cli, w->letters, &l->record, "%s: %s", kafka_error_info(o->error)->name,
                        o->message);
}

static int send_copies(struct redrive_window *w)
{
    const struct redrive_target *refusing = NULL; /* rejected a batch; send it copies singly */

    for (int32_t i = 0; i < w->count; i++) {
        struct letter *l = &w->at[i];
        enum kafka_error error = KAFKA_NONE;
        enum err e = l->state == LETTER_UNSENT && l->target != refusing ? send_together(w, i) : OK;

        if (e == OK && l->state == LETTER_UNSENT) {
            refusing = l->target;
            e = send_alone(w, l, &error);
        }
        if (e != OK || (error != KAFKA_NONE && !is_fault_of_record(error))) {
            return report_failure(w, l->target, e);
        }
        if (error != KAFKA_NONE) {
            l->state = LETTER_REFUSED;
            report_refusal(w, l);
        }
    }
    return CLI_OK;
}

/* ---- dead letters that stay pending ---- */

/* Appends the dead letter to its partition of the dead-letter topic again. *done is false if the broker rejects it. */
static int append_again(struct redrive_window *w, const struct letter *l, bool *done)
{
    const struct consumed *r = &l->record;
    int64_t time_ms = l->state == LETTER_KEPT ? r->timestamp_ms : env_wall_ms(w->cli->env);
    const struct producer_record record = {
        time_ms, r->key, r->value, consumed_headers(&w->arena, r), r->header_count, r->partition};
    enum kafka_error error = KAFKA_TOPIC_AUTHORIZATION_FAILED;
    enum err e = record.headers == NULL ? fail(ERR_NOMEM, "out of memory for a record")
                 : w->may_not_append    ? OK
                                        : write_alone(w, &w->dead_letter_topic, &record, &error);

    *done = e == OK && error == KAFKA_NONE;
    w->may_not_append = error == KAFKA_TOPIC_AUTHORIZATION_FAILED;
    bool may_fail = l->state != LETTER_KEPT && (w->may_not_append || is_fault_of_record(error));

    return e == OK && (*done || may_fail) ? CLI_OK : report_failure(w, &w->dead_letter_topic, e);
}

static bool precedes_a_stored_copy(const struct redrive_window *w, const struct letter *l)
{
    for (const struct letter *later = l + 1; later < w->at + w->count; later++) {
        if (later->record.partition == l->record.partition && later->state == LETTER_SENT) {
            return true;
        }
    }
    return false;
}

static bool is_open(const struct letter *l)
{
    return l->state == LETTER_UNSENT || l->state == LETTER_KEPT || l->state == LETTER_REFUSED;
}

/* Moves the position of the letter's partition back to it, unless it is further back already. */
static void rewind_to(struct redrive_window *w, const struct letter *l)
{
    struct consumer_partition *p = &w->letters->partitions[l->record.partition];

    p->at = MIN(p->at, l->record.offset);
}

static bool is_before_position(const struct redrive_window *w, const struct letter *l)
{
    return l->record.offset < w->letters->partitions[l->record.partition].at;
}

static int keep_pending(struct redrive_window *w, struct letter *l)
{
    bool done = false;
    int exit = l->state != LETTER_UNSENT || precedes_a_stored_copy(w, l) ? append_again(w, l, &done)
                                                                         : CLI_OK;

    if (exit == CLI_OK && l->state == LETTER_REFUSED) {
        l->state = LETTER_SKIPPED;
        if (!done) {
            (void)cli_fail(w->cli, CLI_OK,
                           "%.*s[%d] @ %" PRId64
                           " is no longer pending: %s\n"
                           "  'weir dlq show %.*s --all' still shows it",
                           BYTES_ARG(w->letters->topic.name), l->record.partition, l->record.offset,
                           w->may_not_append ? "keeping it needs Write on that topic"
                                             : "that topic refuses a second copy of it",
                           BYTES_ARG(cli_quoted(&w->arena, w->letters->group)));
        }
    } else if (done) {
        l->state = LETTER_MOVED;
    }
    return exit;
}

int redrive_window_settle(struct redrive_window *w, struct redrive_counts *counts)
{
    int exit = send_copies(w), appending = CLI_OK;
    int64_t repeated = 0;

    for (struct letter *l = w->at; l < w->at + w->count; l++) {
        bool is_left = l->state == LETTER_KEPT && dead_letters_must_stop(w->cli);

        if (is_open(l) && !is_left && is_before_position(w, l) && appending == CLI_OK) {
            appending = keep_pending(w, l);
        }
        if (is_open(l)) {
            rewind_to(w, l);
        }
        bool is_done = is_before_position(w, l);

        counts->redriven += is_done && l->state == LETTER_SENT;
        counts->gone += is_done && l->state == LETTER_GONE;
        counts->skipped += is_done && l->state == LETTER_SKIPPED;
        repeated += !is_done && l->state == LETTER_SENT;
    }
    if (repeated > 0) {
        (void)cli_fail(w->cli, CLI_OK,
                       "warning: the next redrive sends %" PRId64
                       " records a second time, because "
                       "unsent dead letters before them could not be appended to %.*s again",
                       repeated, BYTES_ARG(w->letters->topic.name));
    }
    w->count = 0;
    w->bytes = 0;
    arena_reset(&w->arena);
    return exit != CLI_OK ? exit : appending;
}
