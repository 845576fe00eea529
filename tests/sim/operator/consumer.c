/* tests/sim/operator/consumer.c: the group has no members, like one whose consumers assign partitions themselves.
 *
 * An offset beyond the end of a log is left alone, as if the consumer were stopped until the log has passed it.
 */
#include "tests/sim/operator/consumer.h"

#include "tests/sim/operator/survey.h"
#include "tests/sim/script_records.h"

#define GROUP BYTES("readers")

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

    if (!script_try_load_offset(c, coordinator, GROUP, &r)) {
        return false;
    }
    sim_note(e->sim, "the group is at offset %" PRId64 " of %s[%d]", r.next, r.topic, partition);
    model_check_committed(e, topic, partition, r.next);
    const int64_t committed = r.next;
    const enum kafka_error error =
        script_try_fetch_committed(c, script_serving(c, r.topic, partition), &r, &stable);

    return (error == KAFKA_NONE || r.next > committed) &&
           script_try_commit_offset(c, coordinator, GROUP, &r);
}

bool consumer_work(struct estate *e)
{
    struct script_client *c = e->primary->client;
    const int coordinator =
        script_try_coordinator(c, script_serving(c, topic_names[PLAIN], 0), GROUP);
    bool has_worked = true;

    for (enum topic t = 0; t < TOPIC_COUNT; t++) {
        for (int32_t i = 0; e->has_topic[t] && i < e->partition_count; i++) {
            has_worked &= consume(e, coordinator, t, i);
        }
    }
    return has_worked;
}
