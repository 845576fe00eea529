/* tests/sim/everything/idle.c: partitions that no client uses, so that they quiesce. Every other one has a record.
 *
 * CHECKED  They converge like all others (replicas.c), and still have their records.
 */
#include "tests/sim/everything/world.h"

#define TOPIC "idle"

struct idle {
    int32_t partitions;
};

static void draw(struct world *w, void *state)
{
    ((struct idle *)state)->partitions = (int32_t)world_pick(w, "idle_partitions", 3, 8, 16);
}

static void set_up(struct world *w, void *state)
{
    const struct idle *idle = state;

    script_create(w->admin, &(struct script_topic){
                                TOPIC, idle->partitions, {SCRIPT_SPREAD}, w->replicas, {NULL}});
    for (int32_t i = 0; i < idle->partitions; i += 2) {
        struct script_ack ack = script_try_produce(
            w->admin, TOPIC, i, &(struct batch_builder_record){.value = BYTES(TOPIC)}, 1);

        SCENARIO_CHECK(ack.error == KAFKA_NONE, "a record is refused with error %d", ack.error);
    }
}

static void count(void *context, const struct script_record *r)
{
    *(int32_t *)context += bytes_equal(r->value, BYTES(TOPIC));
}

static void verify(struct world *w, void *state)
{
    const struct idle *idle = state;

    for (int32_t i = 0; i < idle->partitions; i++) {
        int32_t records = 0;

        script_read_all(w->admin,
                        &(struct script_reader){
                            .topic = TOPIC, .partition = i, .take = count, .context = &records});
        SCENARIO_CHECK(records == (i % 2 == 0), "idle partition %d has %d records", i, records);
    }
}

const struct part idle_part = {
    .state_bytes = sizeof(struct idle), .draw = draw, .set_up = set_up, .verify = verify};
