/* tools/commands/consume_offline.c: reads the partitions that have a leader at once, and the others when they get one.
 *
 * Every partition of a new source begins by waiting. Its position is looked up when its leader first responds.
 */
#include "tools/commands/consume_internal.h"

#include "tools/admin/cluster.h"

enum { REPORT_AFTER_US = 3000000 }; /* longer than a normal leader election */

void consume_set_leader(struct consumer_partition *p, const struct metadata_response_topic *topic)
{
    p->leader = cluster_leader(topic, p->index);
    p->checks_epoch = p->index >= 0 && p->index < topic->partitions.len &&
                      topic->partitions.at[p->index].partition_index == p->index;
    p->epoch = p->leader_epoch = p->checks_epoch ? topic->partitions.at[p->index].leader_epoch : -1;
}

/* One query for each waiting partition, in k->scratch. NULL if out of memory. */
static struct cluster_offset *queries_of(struct consume *k, const struct consume_source *s)
{
    struct cluster_offset *q = ARENA_ARRAY(&k->scratch, struct cluster_offset, s->waiting_count);

    for (int32_t i = 0, len = 0; q != NULL && i < s->count; i++) {
        if (s->waits[i]) {
            q[len++] = (struct cluster_offset){.topic = s->topic,
                                               .partition = s->partitions[i].index,
                                               .leader = s->partitions[i].leader,
                                               .at = CLUSTER_OFFSET_START,
                                               .error = KAFKA_LEADER_NOT_AVAILABLE};
        }
    }
    return q;
}

/* Returns true if the error means that the partition must keep waiting for a leader. consume_choose_offsets() handles the others. */
static bool lacks_leader(enum kafka_error e)
{
    return e != KAFKA_NONE && e != KAFKA_UNKNOWN_TOPIC_OR_PARTITION &&
           kafka_error_info(e)->retriable;
}

int consume_start_waiting(struct consume *k, struct consume_source *s, bool has_waited)
{
    struct cluster_offset *q = queries_of(k, s);
    int32_t *places = ARENA_ARRAY(&k->scratch, int32_t, s->waiting_count); /* indexes into `s` */
    struct consume_source ready = {
        .topic = s->topic,
        .topic_id = s->topic_id,
        .partitions = ARENA_ARRAY(&k->scratch, struct consumer_partition, s->waiting_count),
        .committed = ARENA_ARRAY(&k->scratch, int64_t, s->waiting_count)};

    if (q == NULL || places == NULL || ready.partitions == NULL || ready.committed == NULL) {
        return cli_no_memory(k->cli);
    }
    enum err e =
        cluster_offsets_once(k->cli->client, &k->scratch, q, s->waiting_count, CLUSTER_READ_ALL);
    if (e != OK && e != ERR_CLOSED && e != ERR_NOT_FOUND) {
        return cli_fail_err(k->cli, e, "cannot list offsets");
    }
    for (int32_t i = 0, query = 0; i < s->count; i++) {
        if (s->waits[i] && !lacks_leader(q[query++].error)) {
            places[ready.count] = i;
            ready.partitions[ready.count] = s->partitions[i];
            ready.committed[ready.count++] = s->committed[i];
        }
    }
    if (ready.count == 0) {
        return CLI_OK;
    }
    CLI_TRY(has_waited && k->session != NULL ? consume_group_reload(k, &ready) : CLI_OK);
    CLI_TRY(consume_choose_offsets(k, &ready));
    for (int32_t i = 0; i < ready.count; i++) {
        s->partitions[places[i]] = ready.partitions[i];
        s->committed[places[i]] = ready.committed[i];
        s->waits[places[i]] = false;
    }
    s->waiting_count -= ready.count;
    k->has_started = true;
    return s->reader == NULL ? consume_new_reader(k, s, s->partitions, &s->reader) : CLI_OK;
}

static int retry_source(struct consume *k, struct consume_source *s)
{
    struct metadata_response m;

    if (client_metadata(k->cli->client, &k->scratch, &s->topic, 1, &m) != OK || m.topics.len != 1) {
        return CLI_OK;
    }
    for (int32_t i = 0; i < s->count; i++) {
        if (s->waits[i]) {
            consume_set_leader(&s->partitions[i], &m.topics.at[0]);
        }
    }
    return consume_start_waiting(k, s, true);
}

static void report_waiting(struct consume *k, const struct consume_source *s)
{
    const struct cluster_offset *q = queries_of(k, s);

    (void)cluster_tell_leaderless(k->cli, q, q == NULL ? 0 : s->waiting_count);
}

static int retry_all(struct consume *k)
{
    for (struct consume_source *s = k->sources; s != NULL; s = s->next) {
        CLI_TRY(s->waiting_count > 0 ? retry_source(k, s) : CLI_OK);
    }
    return CLI_OK;
}

int consume_retry_waiting(struct consume *k)
{
    CLI_TRY(retry_all(k));
    for (struct consume_source *s = k->sources; s != NULL && !k->has_to; s = s->next) {
        if (s->waiting_count > 0 && !s->reported_waiting &&
            env_now_us(k->cli->env) - s->opened_us >= REPORT_AFTER_US) {
            s->reported_waiting = true;
            report_waiting(k, s);
        }
    }
    return CLI_OK;
}

int32_t consume_waiting_count(const struct consume *k)
{
    int32_t count = 0;

    for (const struct consume_source *s = k->sources; s != NULL; s = s->next) {
        count += s->waiting_count;
    }
    return count;
}

int consume_finish_waiting(struct consume *k, bool *found)
{
    int32_t before = consume_waiting_count(k);

    *found = false;
    CLI_TRY(fflush(stdout) == 0 ? CLI_OK : CLI_REFUSED);
    client_settled(k->cli->client);
    while (before > 0 && !*found && client_settle(k->cli->client)) {
        CLI_TRY(retry_all(k));
        *found = consume_waiting_count(k) < before;
    }
    if (before == 0 || *found) {
        return CLI_OK;
    }
    for (const struct consume_source *s = k->sources; s != NULL; s = s->next) {
        if (s->waiting_count > 0) {
            report_waiting(k, s);
        }
    }
    return k->has_started ? cli_fail(k->cli, CLI_PARTLY, "%d partition%s not read", before,
                                     before == 1 ? " was" : "s were")
                          : CLI_REFUSED;
}
