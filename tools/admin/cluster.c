/* tools/admin/cluster.c: metadata with patience, and offsets of many partitions with one request per leader.
 *
 * WHY      A topic has no leader for a moment after it was made or a broker went; people should not see that.
 * OWNER    One thread; answers live in the arena that is given.
 * FAILURE  Questions to one leader fail together and say so; those to others are answered.
 */
#include "tools/admin/cluster.h"

#include "base/sort.h"
#include "tools/admin/configs.h"

#include <stdlib.h>

/* Requests for a topic that is being created. The first ones take 0.3 s, and all take 5 s. */
enum { CREATE_QUICK_LOOKS = 4, CREATE_LOOKS_MAX = 12 };
enum { TOLD_MAX = 10, REPLICAS_ADVISED = 3 };

/* ---- topics ---- */

static bool passes(enum kafka_error e)
{
    return e != KAFKA_NONE && e != KAFKA_UNKNOWN_TOPIC_OR_PARTITION &&
           e != KAFKA_UNKNOWN_TOPIC_ID && e != KAFKA_CORRUPT_MESSAGE &&
           kafka_error_info(e)->retriable;
}

static bool is_settling(const struct metadata_response *m)
{
    for (int32_t i = 0; i < m->topics.len; i++) {
        if (passes(m->topics.at[i].error_code)) {
            return true;
        }
    }
    return false;
}

int cluster_topics(struct cli *c, struct arena *arena, const struct bytes *names, int32_t count,
                   struct metadata_response *out)
{
    struct client_retry retry = {0};
    enum err e;

    do {
        e = client_metadata(c->client, arena, names, count, out);
    } while ((e == ERR_CLOSED || (e == OK && is_settling(out))) && client_retry(c->client, &retry));
    return cli_check(c, e, "metadata");
}

static int by_number(const void *a, const void *b)
{
    const struct metadata_response_partition *x = a, *y = b;

    return COMPARE(x->partition_index, y->partition_index);
}

int cluster_topic(struct cli *c, struct arena *arena, struct bytes name,
                  struct metadata_response_topic *out)
{
    struct metadata_response m;

    CLI_TRY(cluster_topics(c, arena, &name, 1, &m));
    if (m.topics.len != 1) {
        return cli_fail(c, CLI_REFUSED,
                        "%.*s: the metadata response lists %d topics instead of one",
                        BYTES_ARG(name), m.topics.len);
    }
    *out = m.topics.at[0];
    bool is_absent = out->error_code == KAFKA_UNKNOWN_TOPIC_OR_PARTITION;
    if ((is_absent || out->error_code == KAFKA_INVALID_TOPIC_EXCEPTION) && c->embedding == NULL &&
        cli_is_glob(name)) {
        return cli_fail(c, is_absent ? CLI_NOT_FOUND : CLI_REFUSED,
                        "%.*s: this command takes topic names, not patterns\n  list the matching "
                        "names with: weir topic list %.*s -o name",
                        BYTES_ARG(name), BYTES_ARG(cli_quoted(c->arena, name)));
    }
    if (is_absent) {
        return cli_fail(
            c, CLI_NOT_FOUND,
            "there is no topic %.*s\n"
            "  list topics with 'weir topic list', or create it with 'weir topic create %.*s'",
            BYTES_ARG(name), BYTES_ARG(name));
    }
    CLI_TRY(cli_check_kafka(c, name, out->error_code, BYTES_NULL));
    if (out->partitions.len == 0) {
        return cli_fail(c, CLI_REFUSED, "%.*s: the metadata response lists no partitions",
                        BYTES_ARG(name));
    }
    qsort(out->partitions.at, (size_t)out->partitions.len, sizeof(*out->partitions.at), by_number);
    return CLI_OK;
}

/* Returns false also if the setting cannot be read. */
static bool creates_no_topics(struct cli *c, const struct metadata_response *m)
{
    if (m->brokers.len == 0) {
        return false;
    }
    const struct configs_target broker =
        configs_of_broker(c, CONFIGS_BROKER, m->brokers.at[0].node_id);
    struct describe_configs_response_config setting;

    return configs_find(c, &broker, BYTES("auto.create.topics.enable"), &setting) == OK &&
           bytes_equal_ignoring_case(setting.value, BYTES("false"));
}

int cluster_topic_or_new(struct cli *c, struct arena *arena, struct bytes name,
                         struct metadata_response_topic *out)
{
    struct metadata_response m;
    enum err e = client_metadata(c->client, arena, &name, 1, &m);

    if (e == OK && m.topics.len == 1 &&
        m.topics.at[0].error_code != KAFKA_UNKNOWN_TOPIC_OR_PARTITION) {
        return cluster_topic(c, arena, name, out);
    }
    /* A topic is reported as unknown until its creation is durable, which takes long on a busy disk. */
    client_create_topics(c->client, true);
    for (struct client_retry retry = {0}; retry.count < CREATE_LOOKS_MAX;) {
        e = client_metadata(c->client, arena, &name, 1, &m);
        if (e != OK || m.topics.len != 1 ||
            m.topics.at[0].error_code != KAFKA_UNKNOWN_TOPIC_OR_PARTITION ||
            (retry.count == CREATE_QUICK_LOOKS && creates_no_topics(c, &m)) ||
            !client_retry(c->client, &retry)) {
            break;
        }
    }
    client_create_topics(c->client, false);
    int exit = cluster_topic(c, arena, name, out);

    if (exit == CLI_OK) {
        cluster_warn_unreplicated(c, name, cluster_replicas(out));
    }
    return exit;
}

enum err cluster_leaders_moved(struct cli *c, const struct metadata_response *before, bool *out)
{
    struct metadata_response after;

    *out = false;
    if (before->brokers.len < 2 || before->topics.len != 1 ||
        before->topics.at[0].partitions.len <= 0) {
        return OK;
    }
    const struct metadata_response_topic *then = &before->topics.at[0];
    TRY(client_metadata(c->client, c->arena, &then->name, 1, &after));
    *out = after.topics.len != 1 || after.topics.at[0].partitions.len != then->partitions.len;
    if (*out) {
        return OK;
    }
    struct metadata_response_partition *now = after.topics.at[0].partitions.at;
    qsort(now, (size_t)then->partitions.len, sizeof(*now), by_number);
    for (int32_t i = 0; i < then->partitions.len && !*out; i++) {
        const struct metadata_response_partition *old = &then->partitions.at[i];
        const struct metadata_response_partition *p =
            bsearch(old, now, (size_t)then->partitions.len, sizeof(*now), by_number);

        *out = p == NULL || p->leader_id != old->leader_id || p->leader_epoch != old->leader_epoch;
    }
    return OK;
}

void cluster_warn_unreplicated(struct cli *c, struct bytes topic, int32_t replicas)
{
    struct metadata_response m;

    if (replicas == 1 && client_metadata(c->client, c->arena, &BYTES_NULL, 0, &m) == OK &&
        m.brokers.len > 1) {
        cli_note(c,
                 "warning: topic %.*s has one replica, so it is unavailable while that node "
                 "is down and is lost with its disk\n"
                 "  add replicas with 'weir topic alter %.*s -r %d'; the broker setting "
                 "default.replication.factor applies to new topics",
                 BYTES_ARG(topic), BYTES_ARG(topic), MIN(m.brokers.len, REPLICAS_ADVISED));
    }
}

void cluster_await_topic(struct cli *c, struct bytes name)
{
    struct metadata_response m;

    while (client_metadata(c->client, c->arena, &name, 1, &m) == OK && m.topics.len == 1 &&
           m.topics.at[0].error_code == KAFKA_UNKNOWN_TOPIC_OR_PARTITION &&
           client_settle(c->client)) {
    }
    client_settled(c->client);
}

int32_t cluster_replicas(const struct metadata_response_topic *t)
{
    return t->partitions.len > 0 ? t->partitions.at[0].replica_nodes.len : 0;
}

/* ---- offsets ---- */

struct cluster_offset *cluster_offsets_of(struct arena *arena,
                                          const struct metadata_response_topic *t, int64_t at)
{
    struct cluster_offset *q = ARENA_ARRAY(arena, struct cluster_offset, t->partitions.len);

    for (int32_t i = 0; q != NULL && i < t->partitions.len; i++) {
        q[i] = (struct cluster_offset){.topic = t->name,
                                       .partition = t->partitions.at[i].partition_index,
                                       .leader = t->partitions.at[i].leader_id,
                                       .at = at};
    }
    return q;
}

/* Questions from `i` on that have the topic of the one there, as far as they stand together. */
static int32_t run_of(const struct cluster_offset *q, int32_t count, int32_t i)
{
    int32_t end = i + 1;

    while (end < count && bytes_equal(q[end].topic, q[i].topic)) {
        end++;
    }
    return end;
}

/* Those of a run that this leader is asked. */
static void add_run(struct arena *arena, struct list_offsets_request_topic *out,
                    const struct cluster_offset *q, int32_t count, int32_t leader)
{
    int32_t len = 0;

    out->name = q[0].topic;
    out->partitions = list_offsets_request_partitions_new(arena, count);
    for (int32_t i = 0; i < count && out->partitions.len > 0; i++) {
        if (q[i].leader == leader) {
            out->partitions.at[len].partition_index = q[i].partition;
            out->partitions.at[len].weir_time_of_offset = q[i].asks_time ? q[i].time_of : -1;
            out->partitions.at[len++].timestamp = q[i].at;
        }
    }
    out->partitions.len = len;
}

/* Questions of one leader as a request: topics in the order they come in. */
static struct list_offsets_request_topics
topics_of(struct arena *arena, const struct cluster_offset *q, int32_t count, int32_t leader)
{
    struct list_offsets_request_topics topics;
    int32_t runs = 0, len = 0;

    for (int32_t i = 0; i < count; i = run_of(q, count, i)) {
        runs++;
    }
    topics = list_offsets_request_topics_new(arena, runs);
    for (int32_t i = 0, end; i < count && topics.len > 0; i = end) {
        end = run_of(q, count, i);
        add_run(arena, &topics.at[len], q + i, end - i, leader);
        len += topics.at[len].partitions.len > 0;
    }
    topics.len = len;
    return topics;
}

/* Answers come in the order of the questions, as a rule: `from` is where the search begins, so that many of them
 * are found at once. Returns where the next begins. */
static int32_t take_answer(struct cluster_offset *q, int32_t count, int32_t from,
                           const struct list_offsets_response_topic *t)
{
    for (int32_t j = 0; j < t->partitions.len; j++) {
        const struct list_offsets_response_partition *p = &t->partitions.at[j];
        int32_t tries = 0;
        while (tries < count &&
               (q[from].partition != p->partition_index || !bytes_equal(q[from].topic, t->name))) {
            from = (from + 1) % count;
            tries++;
        }
        if (tries < count) {
            q[from].error = p->error_code;
            q[from].offset = p->offset;
            q[from].timestamp = q[from].asks_time ? p->weir_earliest_timestamp : p->timestamp;
            from = (from + 1) % count;
        }
    }
    return from;
}

static enum err ask_leader(struct client *c, struct arena *arena, struct cluster_offset *q,
                           int32_t count, int8_t isolation)
{
    struct list_offsets_request rq;
    struct list_offsets_response rs;
    struct client_call call = {
        .broker = q[0].leader, .api = API_LIST_OFFSETS, .request = &rq, .response = &rs};
    int16_t version;

    TRY(client_negotiate(c, q[0].leader, API_LIST_OFFSETS, &version));
    list_offsets_request_init(&rq);
    rq.replica_id = -1;
    rq.isolation_level = version >= 2 ? isolation : CLUSTER_READ_ALL;
    if (version >= 10) {
        rq.timeout_ms = (int32_t)MIN(client_timeout_ms(c), INT32_MAX);
    }
    rq.topics = topics_of(arena, q, count, q[0].leader);
    TRY(client_do(c, &call, arena));
    for (int32_t i = 0, from = 0; i < rs.topics.len; i++) {
        from = take_answer(q, count, from, &rs.topics.at[i]);
    }
    return OK;
}

/* The next larger number of a leader, and the first question to it; `count` when there is none. */
static int32_t next_leader(const struct cluster_offset *q, int32_t count, int32_t *leader)
{
    int32_t at = count;

    for (int32_t i = 0; i < count; i++) {
        if (q[i].leader > *leader && (at == count || q[i].leader < q[at].leader)) {
            at = i;
        }
    }
    if (at < count) {
        *leader = q[at].leader;
    }
    return at;
}

enum err cluster_offsets_once(struct client *c, struct arena *arena,
                              struct cluster_offset *questions, int32_t count, int8_t isolation)
{
    enum err result = OK;
    struct bytes reason = BYTES("");

    for (int32_t i = 0; i < count; i++) {
        questions[i].error = KAFKA_LEADER_NOT_AVAILABLE;
        questions[i].offset = questions[i].timestamp = -1;
    }
    int32_t leader = CLIENT_ANY_BROKER;
    for (int32_t at = next_leader(questions, count, &leader); at < count;
         at = next_leader(questions, count, &leader)) {
        enum err e = ask_leader(c, arena, questions + at, count - at, isolation);
        if (result == OK && e != OK) {
            result = e;
            reason = arena_format(arena, "node %d: %s", leader, err_reason());
        }
    }
    return result == OK ? OK : fail(result, "%.*s", BYTES_ARG(reason));
}

static bool is_answered(const struct cluster_offset *q, int32_t count)
{
    for (int32_t i = 0; i < count; i++) {
        if (passes(q[i].error)) {
            return false;
        }
    }
    return true;
}

static int by_topic_name(const void *a, const void *b)
{
    const struct metadata_response_topic *x = a, *y = b;

    return bytes_compare(x->name, y->name);
}

int32_t cluster_leader(const struct metadata_response_topic *t, int32_t partition)
{
    for (int32_t i = 0; partition >= 0 && i < t->partitions.len; i++) {
        /* They are in order, as a rule. */
        int32_t at = (int32_t)(((int64_t)i + partition) % t->partitions.len);
        if (t->partitions.at[at].partition_index == partition) {
            return t->partitions.at[at].leader_id;
        }
    }
    return CLIENT_ANY_BROKER;
}

/* Who leads now. */
static void find_leaders(struct client *c, struct arena *arena, struct cluster_offset *q,
                         int32_t count)
{
    struct bytes *names = ARENA_ARRAY(arena, struct bytes, count);
    struct metadata_response m;
    int32_t runs = 0;

    for (int32_t i = 0; names != NULL && i < count; i = run_of(q, count, i)) {
        names[runs++] = q[i].topic;
    }
    if (names == NULL || client_metadata(c, arena, names, runs, &m) != OK || m.topics.len == 0) {
        return;
    }
    qsort(m.topics.at, (size_t)m.topics.len, sizeof(*m.topics.at), by_topic_name);
    for (int32_t i = 0, end; i < count; i = end) {
        const struct metadata_response_topic key = {.name = q[i].topic};
        const struct metadata_response_topic *t =
            bsearch(&key, m.topics.at, (size_t)m.topics.len, sizeof(*t), by_topic_name);

        end = run_of(q, count, i);
        for (int32_t k = i; t != NULL && k < end; k++) {
            q[k].leader = cluster_leader(t, q[k].partition);
        }
    }
}

enum err cluster_offsets(struct client *c, struct arena *arena, struct cluster_offset *questions,
                         int32_t count, int8_t isolation)
{
    enum err e = cluster_offsets_once(c, arena, questions, count, isolation);

    while (!is_answered(questions, count) && client_settle(c)) {
        find_leaders(c, arena, questions, count);
        e = cluster_offsets_once(c, arena, questions, count, isolation);
    }
    if (is_answered(questions, count)) {
        client_settled(c);
    }
    return e;
}

int cluster_tell_leaderless(const struct cli *c, const struct cluster_offset *answers,
                            int32_t count)
{
    struct bytes text = BYTES("");
    int found = 0;

    for (int32_t i = 0; i < count; i++) {
        if (answers[i].error == KAFKA_LEADER_NOT_AVAILABLE && found++ < TOLD_MAX) {
            text = arena_format(c->arena, "%.*s%s%d", BYTES_ARG(text), found == 1 ? "" : ", ",
                                answers[i].partition);
        }
    }
    if (found > 0) {
        cli_note(c,
                 "%.*s: no leader for partition%s %.*s%s, so reads and writes fail\n"
                 "  'weir cluster health' shows which nodes are down",
                 BYTES_ARG(answers[0].topic), found == 1 ? "" : "s", BYTES_ARG(text),
                 found > TOLD_MAX ? " ..." : "");
    }
    return found;
}

int cluster_report_failed(const struct cli *c, const struct cluster_offset *answers, int32_t count)
{
    int failed = cluster_tell_leaderless(c, answers, count);

    for (const struct cluster_offset *a = answers; a < answers + count; a++) {
        if (a->error != KAFKA_NONE && a->error != KAFKA_LEADER_NOT_AVAILABLE) {
            struct bytes what =
                arena_format(c->arena, "%.*s[%d]", BYTES_ARG(a->topic), a->partition);
            (void)cli_fail_kafka(c, what, a->error, BYTES_NULL);
            failed++;
        }
    }
    return failed;
}

int64_t cluster_record_count(struct cli *c, const struct metadata_response_topic *t)
{
    struct cluster_offset *starts = cluster_offsets_of(c->arena, t, CLUSTER_OFFSET_START);
    struct cluster_offset *ends = cluster_offsets_of(c->arena, t, CLUSTER_OFFSET_END);
    int32_t count = t->partitions.len;
    int64_t sum = 0;

    if (starts == NULL || ends == NULL ||
        cluster_offsets(c->client, c->arena, starts, count, CLUSTER_READ_ALL) != OK ||
        cluster_offsets(c->client, c->arena, ends, count, CLUSTER_READ_ALL) != OK) {
        return -1;
    }
    for (int32_t i = 0; i < count; i++) {
        if (starts[i].error != KAFKA_NONE || ends[i].error != KAFKA_NONE) {
            return -1;
        }
        sum += ends[i].offset - starts[i].offset;
    }
    return sum;
}
