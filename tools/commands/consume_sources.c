/* tools/commands/consume_sources.c: which partitions `weir consume` reads, and from and to which offset.
 *
 * FORMAT   When only committed records are read, the "end" of a partition is its last stable offset.
 * FAILURE  A --from offset outside the log is an error that says what the log contains. Records that retention deletes
 *          while we read, and a committed offset outside the log, give a warning, and reading continues.
 */
#include "tools/commands/consume_internal.h"

#include "tools/admin/cluster.h"
#include "tools/cli/cli_position.h"
#include "tools/cli/partition_list.h"

#include <stdio.h>
#include <stdlib.h>

/* ---- topics ---- */

bool consume_has_patterns(const struct consume *k)
{
    bool found = k->regexes.first != NULL;

    for (int i = 0; i < k->cli->argument_count; i++) {
        found = found || cli_is_glob(k->cli->arguments[i]);
    }
    return found;
}

/* Patterns never match internal topics, as in the Java consumer. */
static bool is_selected(struct consume *k, const struct metadata_response_topic *t)
{
    for (int i = 0; i < k->cli->argument_count; i++) {
        struct bytes argument = k->cli->arguments[i];

        if (bytes_equal(argument, t->name) ||
            (!t->is_internal && cli_glob_matches(&k->scratch, argument, t->name))) {
            return true;
        }
    }
    return !t->is_internal && cli_pattern_matches(&k->regexes, &k->scratch, t->name);
}

static int by_name(const void *a, const void *b)
{
    const struct metadata_response_topic *x = a, *y = b;

    return bytes_compare(x->name, y->name);
}

static bool has_topic(const struct metadata_response_topics *topics, struct bytes name)
{
    for (int32_t i = 0; i < topics->len; i++) {
        if (bytes_equal(topics->at[i].name, name)) {
            return true;
        }
    }
    return false;
}

int consume_topics(struct consume *k, bool strict, struct metadata_response_topics *out)
{
    struct cli *c = k->cli;
    struct metadata_response m = {0};

    CLI_TRY(consume_has_patterns(k) ? cluster_topics(c, &k->scratch, NULL, 0, &m)
            : strict                ? CLI_OK
                     : cluster_topics(c, &k->scratch, c->arguments, c->argument_count, &m));
    *out = metadata_response_topics_new(&k->scratch, m.topics.len + c->argument_count);
    out->len = 0;
    if (k->scratch.exhausted) {
        return cli_no_memory(k->cli);
    }
    if (m.topics.len > 0) {
        qsort(m.topics.at, (size_t)m.topics.len, sizeof(*m.topics.at), by_name);
    }
    for (int32_t i = 0; i < m.topics.len; i++) {
        if (m.topics.at[i].partitions.len > 0 && is_selected(k, &m.topics.at[i])) {
            out->at[out->len++] = m.topics.at[i];
        }
    }
    for (int i = 0; strict && i < c->argument_count; i++) {
        if (!cli_is_glob(c->arguments[i]) && !has_topic(out, c->arguments[i])) {
            CLI_TRY(cluster_topic(c, &k->scratch, c->arguments[i], &out->at[out->len++]));
        }
    }
    return CLI_OK;
}

/* ---- offsets ---- */

/* Whether to retry: the leader of a new partition may learn of it later than the broker that sent the metadata. */
static bool has_unknown(const struct cluster_offset *answers, int32_t count)
{
    for (int32_t i = 0; i < count; i++) {
        if (answers[i].error == KAFKA_UNKNOWN_TOPIC_OR_PARTITION) {
            return true;
        }
    }
    return false;
}

static bool needs_end(const struct consume *k)
{
    return (k->from.kind != CLI_POSITION_START && k->from.kind != CLI_POSITION_OFFSET) ||
           (k->has_to && k->to.kind != CLI_POSITION_END && k->to.kind != CLI_POSITION_OFFSET);
}

/* Looks up one offset for each partition of the source, into k->scratch. */
static int list_offsets(struct consume *k, struct consume_source *s, int64_t at, bool committed,
                        struct cluster_offset **out)
{
    struct cluster_offset *q = ARENA_ARRAY(&k->scratch, struct cluster_offset, s->count);

    *out = q;
    if (q == NULL) {
        return cli_no_memory(k->cli);
    }
    for (int32_t i = 0; i < s->count; i++) {
        q[i] = (struct cluster_offset){.topic = s->topic,
                                       .partition = s->partitions[i].index,
                                       .leader = s->partitions[i].leader,
                                       .at = at};
    }
    struct client_retry retry = {0};
    enum err e;
    do {
        e = cluster_offsets(k->cli->client, &k->scratch, q, s->count,
                            committed ? CLUSTER_READ_COMMITTED : CLUSTER_READ_ALL);
    } while (has_unknown(q, s->count) && client_retry(k->cli->client, &retry));
    if (cluster_tell_leaderless(k->cli, q, s->count) > 0) {
        return CLI_REFUSED;
    }
    CLI_TRY(cli_check(k->cli, e, "cannot list offsets"));
    for (int32_t i = 0; i < s->count; i++) {
        if (q[i].error == KAFKA_CORRUPT_MESSAGE && at == CLUSTER_OFFSET_END && !needs_end(k)) {
            q[i].offset = INT64_MAX; /* the end is hidden, so read until a fetch fails */
        } else if (q[i].error != KAFKA_NONE) {
            return cli_fail_kafka(
                k->cli, arena_format(&k->scratch, "%.*s[%d]", BYTES_ARG(s->topic), q[i].partition),
                q[i].error, BYTES_NULL);
        }
        s->partitions[i].leader = q[i].leader;
    }
    return CLI_OK;
}

static int load_bounds(struct consume *k, struct consume_source *s)
{
    struct cluster_offset *starts = NULL, *ends = NULL;

    CLI_TRY(list_offsets(k, s, CLUSTER_OFFSET_START, false, &starts));
    CLI_TRY(list_offsets(k, s, CLUSTER_OFFSET_END, k->read_committed, &ends));
    for (int32_t i = 0; starts != NULL && ends != NULL && i < s->count; i++) {
        s->partitions[i].start = starts[i].offset;
        s->partitions[i].end = ends[i].offset;
    }
    return CLI_OK;
}

/* Converts a position to an offset for each partition. `wanted` is as for consume_count_records(). An explicit offset
 * is not clamped, so that the reader reports it if it is out of range. */
static int resolve(struct consume *k, struct consume_source *s, const struct cli_position *at,
                   const int64_t *wanted, int64_t *out)
{
    struct cluster_offset *times = NULL;

    if (at->kind == CLI_POSITION_FROM_END || at->kind == CLI_POSITION_FROM_START) {
        return consume_count_records(k, s, at, wanted, out);
    }
    if (at->kind == CLI_POSITION_TIME) {
        CLI_TRY(list_offsets(k, s, at->value, k->read_committed, &times));
    }
    for (int32_t i = 0; i < s->count; i++) {
        const struct consumer_partition *p = &s->partitions[i];
        out[i] = at->kind == CLI_POSITION_OFFSET
                     ? at->value
                     : position_resolve(at, p->start, p->end, times == NULL ? -1 : times[i].offset);
    }
    return CLI_OK;
}

/* Warns if an open transaction makes -e stop early, since a user who copies a topic would otherwise miss records. */
static int warn_of_open_transactions(struct consume *k, struct consume_source *s)
{
    struct cluster_offset *stable = NULL, *ends = NULL;

    CLI_TRY(list_offsets(k, s, CLUSTER_OFFSET_END, false, &ends));
    /* Query the stable offset second, so that records arriving between the requests cannot look like an open transaction. */
    CLI_TRY(list_offsets(k, s, CLUSTER_OFFSET_END, true, &stable));
    for (int32_t i = 0; stable != NULL && ends != NULL && i < s->count; i++) {
        if (stable[i].offset < ends[i].offset) {
            cli_note(k->cli,
                     "%.*s[%d]: stopping at offset %" PRId64 " of %" PRId64
                     " because a transaction is still open\n"
                     "  'weir txn list' shows it; --isolation uncommitted reads past it",
                     BYTES_ARG(s->topic), s->partitions[i].index, s->partitions[i].end,
                     ends[i].offset);
        }
    }
    return CLI_OK;
}

int consume_choose_offsets(struct consume *k, struct consume_source *s)
{
    int64_t *from = ARENA_ARRAY(&k->scratch, int64_t, s->count);
    int64_t *to = ARENA_ARRAY(&k->scratch, int64_t, s->count);

    if (from == NULL || to == NULL) {
        return cli_no_memory(k->cli);
    }
    CLI_TRY(load_bounds(k, s));
    CLI_TRY(resolve(k, s, &k->from, s->committed, from));
    CLI_TRY(k->has_to ? resolve(k, s, &k->to, NULL, to) : CLI_OK);
    if (k->has_to && k->to.kind == CLI_POSITION_END && k->read_committed) {
        CLI_TRY(warn_of_open_transactions(k, s));
    }
    for (int32_t i = 0; i < s->count; i++) {
        struct consumer_partition *p = &s->partitions[i];
        p->at = s->committed[i] >= 0 ? s->committed[i] : from[i];
        p->to = k->has_to ? to[i] : INT64_MAX;
    }
    return CLI_OK;
}

int consume_refused(struct consume *k, struct consume_source *s)
{
    const struct consumer_refusal *r = topic_reader_refused(s->reader);
    struct consumer_partition *p = &s->partitions[r->partition - s->partitions];
    struct bytes what = arena_format(&k->scratch, "%.*s[%d]", BYTES_ARG(s->topic), p->index);
    int64_t requested = p->at;

    if (r->error != KAFKA_OFFSET_OUT_OF_RANGE) {
        return cli_fail_kafka(k->cli, what, r->error, BYTES_NULL);
    }
    CLI_TRY(
        load_bounds(k, &(struct consume_source){.topic = s->topic, .partitions = p, .count = 1}));
    if (requested < p->start &&
        (k->read_count > 0 || k->session != NULL || k->from.kind != CLI_POSITION_OFFSET)) {
        p->at = p->start;
        cli_note(k->cli,
                 "%.*s: offsets %" PRId64 " to %" PRId64
                 " have been deleted; continuing after them",
                 BYTES_ARG(what), requested, p->start - 1);
        return CLI_OK;
    }
    if (k->session != NULL) {
        p->at = position_resolve(&k->from, p->start, p->end, -1);
        cli_note(k->cli,
                 "%.*s: offset %" PRId64 " is past the end of the log; continuing at %" PRId64,
                 BYTES_ARG(what), requested, p->at);
        return CLI_OK;
    }
    return cli_fail(k->cli, CLI_REFUSED,
                    "%.*s: offset %" PRId64 " is out of range: the log goes from %" PRId64
                    " to %" PRId64 "\n  use --from start, --from end or --from %" PRId64,
                    BYTES_ARG(what), requested, p->start, p->end,
                    requested < p->start ? p->start : p->end);
}

/* ---- sources ---- */

int consume_new_reader(struct consume *k, const struct consume_source *s,
                       struct consumer_partition *partitions, struct consumer **out)
{
    struct consumer_options o = {.client = k->cli->client,
                                 .topic = s->topic,
                                 .topic_id = s->topic_id,
                                 .partitions = partitions,
                                 .partition_count = s->count,
                                 .read_committed = k->read_committed};

    return cli_check(k->cli, topic_reader_new(&o, out), "consume");
}

int consume_open_source(struct consume *k, const struct metadata_response_topic *topic,
                        struct int32_array partitions, const int64_t *committed)
{
    struct consume_source *s = ARENA_NEW(&k->source_arena, struct consume_source);

    ASSERT(partitions.len > 0);
    if (s == NULL) {
        return cli_no_memory(k->cli);
    }
    *s = (struct consume_source){
        .topic = arena_copy(&k->source_arena, topic->name),
        .topic_id = topic->topic_id,
        .topic_partitions = topic->partitions.len,
        .partitions = ARENA_ARRAY(&k->source_arena, struct consumer_partition, partitions.len),
        .committed = ARENA_ARRAY(&k->source_arena, int64_t, partitions.len),
        .waits = ARENA_ARRAY(&k->source_arena, bool, partitions.len),
        .count = partitions.len,
        .waiting_count = partitions.len,
        .opened_us = env_now_us(k->cli->env)};
    if (s->partitions == NULL || s->committed == NULL || s->waits == NULL) {
        return cli_no_memory(k->cli);
    }
    for (int32_t i = 0; i < s->count; i++) {
        s->partitions[i] = (struct consumer_partition){
            .index = partitions.at[i], .at = committed[i], .to = committed[i]};
        consume_set_leader(&s->partitions[i], topic);
        s->committed[i] = committed[i];
        s->waits[i] = true;
    }
    *(k->sources == NULL ? &k->sources : &k->last_source->next) = s;
    k->last_source = s;
    return consume_start_waiting(k, s, false);
}

void consume_finish_source(struct consume_source *s)
{
    if (s->reader != NULL) {
        topic_reader_free(s->reader);
        s->reader = NULL;
    }
}

void consume_close_sources(struct consume *k)
{
    for (struct consume_source *s = k->sources; s != NULL; s = s->next) {
        consume_finish_source(s);
    }
    k->sources = k->last_source = NULL;
    arena_reset(&k->source_arena);
}

static bool is_of_topic(const struct consume_source *s, const struct metadata_response_topic *t)
{
    return bytes_equal(s->topic, t->name) && uuid_equal(s->topic_id, t->topic_id);
}

/* One broker's metadata can be stale, so a missing topic is considered deleted only if the reader has lost its leader too. */
static bool was_deleted(const struct consume_source *s,
                        const struct metadata_response_topics *topics)
{
    for (int32_t i = 0; i < topics->len; i++) {
        if (bytes_equal(s->topic, topics->at[i].name)) {
            return !is_of_topic(s, &topics->at[i]);
        }
    }
    return s->partitions[0].leader < 0;
}

/* Opens a source for the topic's wanted partitions that were added after its existing sources were opened. */
static int open_missing(struct consume *k, const struct metadata_response_topic *t,
                        const struct partition_list *wanted, bool first)
{
    struct int32_array partitions = int32_array_new(&k->scratch, t->partitions.len);
    int64_t *starts = ARENA_ARRAY(&k->scratch, int64_t, t->partitions.len);
    int32_t known = 0;

    if (starts == NULL) {
        return cli_no_memory(k->cli);
    }
    for (int i = 0; first && !consume_has_patterns(k) && i < wanted->count; i++) {
        if (wanted->ranges[i].last >= t->partitions.len) {
            return cli_fail(k->cli, CLI_NOT_FOUND, "%.*s has no partition %d: it has 0 to %d",
                            BYTES_ARG(t->name), MAX(wanted->ranges[i].first, t->partitions.len),
                            t->partitions.len - 1);
        }
    }
    for (const struct consume_source *s = k->sources; s != NULL; s = s->next) {
        known = is_of_topic(s, t) ? MAX(known, s->topic_partitions) : known;
    }
    partitions.len = 0;
    for (int32_t p = known; p < t->partitions.len; p++) {
        if (partition_list_has(wanted, p)) {
            starts[partitions.len] = first ? -1 : 0;
            partitions.at[partitions.len++] = p;
        }
    }
    return partitions.len == 0 ? CLI_OK : consume_open_source(k, t, partitions, starts);
}

int consume_update_sources(struct consume *k, bool first)
{
    struct metadata_response_topics topics = {0};
    struct partition_list wanted;

    CLI_TRY(cli_partitions(k->cli, &wanted));
    CLI_TRY(consume_topics(k, first, &topics));
    for (struct consume_source *s = k->sources; s != NULL; s = s->next) {
        if ((s->reader != NULL || s->waiting_count > 0) && consume_has_patterns(k) &&
            was_deleted(s, &topics)) {
            cli_note(k->cli, "topic %.*s was deleted", BYTES_ARG(s->topic));
            consume_finish_source(s);
            s->waiting_count = 0;
        }
    }
    for (int32_t i = 0; i < topics.len; i++) {
        CLI_TRY(open_missing(k, &topics.at[i], &wanted, first));
    }
    return CLI_OK;
}
