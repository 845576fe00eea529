/* tests/sim/operator/consumer.c: the group has no members, like one whose consumers assign partitions themselves.
 *
 * An offset beyond the end of a log is left alone, as if the consumer were stopped until the log has passed it.
 */
#include "tests/sim/operator/consumer.h"

#include "schema/find_coordinator.h"
#include "schema/offset_commit.h"
#include "schema/offset_fetch.h"
#include "tests/sim/operator/survey.h"
#include "tests/sim/script_records.h"

#define GROUP BYTES("readers")

/* Returns the group's coordinator, or -1 if there is none. */
static int find_coordinator(const struct site *s)
{
    struct bytes group = GROUP;
    const struct find_coordinator_request rq = {.coordinator_keys = {&group, 1}};
    struct find_coordinator_response rs;

    return script_try(s->client, script_serving(s->client, topic_names[PLAIN], 0),
                      API_FIND_COORDINATOR, &rq, &rs)
               ? rs.coordinators.at[0].node_id
               : -1;
}

static bool load_offset(struct script_client *c, int coordinator, struct script_reader *r)
{
    struct offset_fetch_request_group_topic topic = {.name = bytes_of(r->topic),
                                                     .topic_id = script_topic_id(c, r->topic),
                                                     .partition_indexes = {&r->partition, 1}};
    struct offset_fetch_request_group group = {
        .group_id = GROUP, .member_epoch = -1, .topics = {&topic, 1}};
    struct offset_fetch_request rq;
    struct offset_fetch_response rs;

    offset_fetch_request_init(&rq);
    rq.groups = (struct offset_fetch_request_groups){&group, 1};
    if (!script_try(c, coordinator, API_OFFSET_FETCH, &rq, &rs) ||
        rs.groups.at[0].error_code != KAFKA_NONE) {
        return false;
    }
    const struct offset_fetch_response_group_partition *p =
        rs.groups.at[0].topics.at[0].partitions.at;

    r->next = MAX(p->committed_offset, INT64_C(0));
    return p->error_code == KAFKA_NONE;
}

static bool commit_offset(struct script_client *c, int coordinator, const struct script_reader *r)
{
    struct offset_commit_request_partition partition = {
        .partition_index = r->partition, .committed_offset = r->next, .committed_leader_epoch = -1};
    struct offset_commit_request_topic topic = {.name = bytes_of(r->topic),
                                                .topic_id = script_topic_id(c, r->topic),
                                                .partitions = {&partition, 1}};
    struct offset_commit_request rq;
    struct offset_commit_response rs;

    offset_commit_request_init(&rq);
    rq.group_id = GROUP;
    rq.topics = (struct offset_commit_request_topics){&topic, 1};
    return script_try(c, coordinator, API_OFFSET_COMMIT, &rq, &rs) &&
           rs.topics.at[0].partitions.at[0].error_code == KAFKA_NONE;
}

static void take(void *estate, const struct script_record *got)
{
    struct bytes label = script_record_header(got, MODEL_HEADER);
    struct model_record *r = survey_next_record(estate, &label);

    SCENARIO_CHECK(r != NULL, "the group gets a record that was never sent");
    r->is_read = true;
}

static bool consume(struct estate *e, int coordinator, enum topic topic, int32_t partition)
{
    struct script_client *c = e->primary->client;
    struct script_reader r = {
        .topic = topic_names[topic], .partition = partition, .take = take, .context = e};
    int64_t stable = -1;

    if (!load_offset(c, coordinator, &r)) {
        return false;
    }
    sim_note(e->sim, "the group is at offset %" PRId64 " of %s[%d]", r.next, r.topic, partition);
    model_check_committed(e, topic, partition, r.next);
    const int64_t committed = r.next;
    const enum kafka_error error =
        script_try_fetch_committed(c, script_serving(c, r.topic, partition), &r, &stable);

    return (error == KAFKA_NONE || r.next > committed) && commit_offset(c, coordinator, &r);
}

bool consumer_work(struct estate *e)
{
    const int coordinator = find_coordinator(e->primary);
    bool has_worked = true;

    for (enum topic t = 0; t < TOPIC_COUNT; t++) {
        for (int32_t i = 0; e->has_topic[t] && i < e->partition_count; i++) {
            has_worked &= consume(e, coordinator, t, i);
        }
    }
    return has_worked;
}
