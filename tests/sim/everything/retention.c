/* tests/sim/everything/retention.c: a topic whose records expire within seconds.
 *
 * CHECKED  No acknowledged record is deleted early. In the end every replica has deleted all of them.
 */
#include "tests/sim/everything/replicas.h"

#define TOPIC "events"

enum { RECORDS_MAX = 512, VALUE_BYTES = 300, CLOCK_SLACK_US = 20 * MS_US };

struct retention {
    int64_t retention_ms;
    struct {
        int64_t offset;
        uint64_t sent_us;
    } acked[RECORDS_MAX];
    int count;
};

static void draw(struct world *w, void *state)
{
    ((struct retention *)state)->retention_ms = world_pick(w, "events_retention_ms", 1, 2000, 6000);
}

static void set_up(struct world *w, void *state)
{
    const struct retention *r = state;

    script_create(w->admin,
                  &(struct script_topic){TOPIC,
                                         1,
                                         {SCRIPT_SPREAD},
                                         w->replicas,
                                         {"retention.ms", world_number(w, r->retention_ms)}});
}

static void check_not_early(struct world *w, const struct retention *r)
{
    const struct partition *leader = replicas_leader(w, TOPIC, 0);

    for (int i = 0; leader != NULL && i < r->count; i++) {
        uint64_t age_us = sim_now(w->sim) - r->acked[i].sent_us;

        SCENARIO_CHECK(r->acked[i].offset >= plog_start(leader->log) ||
                           age_us + CLOCK_SLACK_US >= (uint64_t)r->retention_ms * MS_US,
                       "offset %" PRId64 " of " TOPIC " is deleted after only %" PRIu64 " ms",
                       r->acked[i].offset, age_us / MS_US);
    }
}

static void act(struct world *w, void *state)
{
    struct retention *r = state;
    const uint64_t sent_us = sim_now(w->sim);
    const struct batch_builder_record record = {
        .value = bytes_of(world_text(w, "%*s", VALUE_BYTES, ""))};
    struct script_ack ack = script_try_produce(w->admin, TOPIC, 0, &record, 1);

    if (ack.error == KAFKA_NONE && r->count < RECORDS_MAX) {
        r->acked[r->count].offset = ack.offset;
        r->acked[r->count++].sent_us = sent_us;
    }
    check_not_early(w, r);
}

static const char *pending(struct world *w, void *state)
{
    check_not_early(w, state);
    for (int i = 0; i < w->cluster.count; i++) {
        const struct partition *p = script_replica(w->admin, i, TOPIC, 0);

        if (p != NULL && plog_start(p->log) < plog_end(p->log)) {
            return world_text(w, "broker %d keeps the expired offsets %" PRId64 " to %" PRId64, i,
                              plog_start(p->log), plog_end(p->log));
        }
    }
    return NULL;
}

const struct part retention_part = {.state_bytes = sizeof(struct retention),
                                    .draw = draw,
                                    .set_up = set_up,
                                    .act = act,
                                    .pending = pending};
