/* tests/sim/everything/compaction.c: a compacted topic whose keys are overwritten and deleted.
 *
 * CHECKED  The last record of each key is its last acknowledged one, or one at a later offset whose outcome was unknown. Only a
 *          tombstone lets a key vanish.
 */
#include "tests/sim/everything/world.h"

#define TOPIC "table"

enum { PARTITIONS = 3, KEYS = 24, BATCH_MAX = 8, TOMBSTONE_PERCENT = 10, FILL_BYTES = 40 };

struct version {
    int64_t offset, value; /* value -1: a tombstone */
    bool exists;
};

struct compaction {
    struct key {
        struct version acked, read;
        bool may_be_deleted; /* a tombstone was sent but got no response */
    } keys[PARTITIONS][KEYS];
    int64_t values; /* the number of values sent so far */
    int64_t segment_ms, tombstone_ms;
};

static void draw(struct world *w, void *state)
{
    struct compaction *c = state;

    c->segment_ms = world_pick(w, "table_segment_ms", 100, 1000, 3000);
    c->tombstone_ms = world_pick(w, "table_tombstone_ms", 0, 2000, 86400000);
}

static void write_batch(struct world *w, struct compaction *c, int32_t partition)
{
    struct batch_builder_record records[BATCH_MAX];
    const int32_t count = 1 + (int32_t)world_below(w, BATCH_MAX);
    uint64_t keys[BATCH_MAX];
    int64_t values[BATCH_MAX];

    for (int32_t i = 0; i < count; i++) {
        keys[i] = world_below(
            w, 1 + world_below(w, KEYS)); /* high keys are rare, and stay in old segments */
        values[i] = world_chance(w, TOMBSTONE_PERCENT) ? -1 : c->values++;
        records[i] = (struct batch_builder_record){
            .key = bytes_of(world_text(w, "%" PRIu64, keys[i])),
            .value = values[i] < 0 ? BYTES_NULL
                                   : bytes_of(world_text(w, "%0*" PRId64, FILL_BYTES, values[i]))};
    }
    struct script_ack ack = script_try_produce(w->admin, TOPIC, partition, records, count);

    for (int32_t i = 0; i < count; i++) {
        struct key *k = &c->keys[partition][keys[i]];

        if (ack.error == KAFKA_NONE) {
            k->acked = (struct version){ack.offset + i, values[i], true};
        } else {
            k->may_be_deleted = k->may_be_deleted || values[i] < 0;
        }
    }
}

static void set_up(struct world *w, void *state)
{
    const struct compaction *c = state;

    script_create(w->admin,
                  &(struct script_topic){TOPIC,
                                         PARTITIONS,
                                         {SCRIPT_SPREAD},
                                         w->replicas,
                                         {"cleanup.policy", "compact", "segment.ms",
                                          world_number(w, c->segment_ms), "delete.retention.ms",
                                          world_number(w, c->tombstone_ms)}});
}

static void act(struct world *w, void *state)
{
    write_batch(w, state, (int32_t)world_below(w, PARTITIONS));
    write_batch(w, state, (int32_t)world_below(w, PARTITIONS));
}

static void take(void *context, const struct script_record *r)
{
    struct key *keys = context;
    int64_t key = -1, value = -1;

    SCENARIO_CHECK(bytes_to_i64(r->key, &key) == OK && key >= 0 && key < KEYS &&
                       (r->value.at == NULL || bytes_to_i64(r->value, &value) == OK),
                   "the record at offset %" PRId64 " was never written", r->offset);
    keys[key].read = (struct version){r->offset, value, true};
}

static bool is_right(const struct key *k)
{
    if (!k->acked.exists) {
        return true;
    }
    if (!k->read.exists) {
        return k->acked.value < 0 || k->may_be_deleted;
    }
    return k->read.offset > k->acked.offset ||
           (k->read.offset == k->acked.offset && k->read.value == k->acked.value);
}

static void verify(struct world *w, void *state)
{
    struct compaction *c = state;

    for (int32_t p = 0; p < PARTITIONS; p++) {
        for (int i = 0; i < KEYS; i++) {
            c->keys[p][i].read = (struct version){.offset = -1};
        }
        script_read_all(w->admin,
                        &(struct script_reader){
                            .topic = TOPIC, .partition = p, .take = take, .context = c->keys[p]});
        for (int i = 0; i < KEYS; i++) {
            const struct key *k = &c->keys[p][i];

            SCENARIO_CHECK(is_right(k),
                           "key %d of " TOPIC "[%d] was acknowledged at offset %" PRId64
                           ", but its last record is at %" PRId64,
                           i, p, k->acked.offset, k->read.offset);
        }
    }
}

const struct part compaction_part = {.state_bytes = sizeof(struct compaction),
                                     .draw = draw,
                                     .set_up = set_up,
                                     .act = act,
                                     .verify = verify};
