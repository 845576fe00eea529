/* tests/sim/everything/spills.c: brokers have room for only a few producers and de-duplication ids, and each has a different limit.
 *
 * CHECKED  Many producers repeat their last batch after long pauses, and get its first offset. The log has each batch once. The other
 *          parts check the same for their own producers, ids and aborted transactions.
 * FAULTS   Spill files are corrupted. A retry may then be refused, but is never stored again.
 */
#include "tests/sim/everything/world.h"
#include "tests/sim/squeeze.h"

#define TOPIC    "spilled"
#define FIRST_ID (INT64_C(1) << 61)

enum { PRODUCERS = 24, SENDS_PER_ACT = 3, SMALLEST_BYTES = 2048, AMPLE_BYTES = 8 << 20 };

static const enum memory_kind kinds[] = {MEMORY_PRODUCERS, MEMORY_DEDUPLICATION};

struct spills {
    struct memory_budget *budgets; /* by broker */
    bool corrupts, has_corrupted;
    struct {
        int32_t sequence;
        bool is_acknowledged;
        int64_t offset, timestamp_ms;
        int32_t read_count;
    } of[PRODUCERS];
};

static void set_limits(struct world *w, struct spills *s, bool are_small)
{
    for (int i = 0; i < w->cluster.count; i++) {
        for (size_t k = 0; k < COUNT_OF(kinds); k++) {
            squeeze_limit_set(&s->budgets[i], kinds[k],
                              are_small ? (size_t)SMALLEST_BYTES << world_below(w, 5)
                                        : AMPLE_BYTES);
        }
    }
}

static void send_batch(struct world *w, struct spills *s, int p)
{
    if (s->of[p].timestamp_ms == 0) {
        s->of[p].timestamp_ms = script_wall_ms(w->admin);
    }
    const struct script_producer as = {.id = FIRST_ID + p,
                                       .topic = TOPIC,
                                       .sequence = s->of[p].sequence,
                                       .timestamp_ms = s->of[p].timestamp_ms};
    const struct batch_builder_record record = {
        .key = bytes_of(world_text(w, "%d", as.sequence * PRODUCERS + p))};
    const struct script_ack ack = script_try_produce_as(w->admin, &as, &record, 1);

    /* A new batch seems to leave a gap if the record of the previous one was lost. */
    SCENARIO_CHECK(ack.error != KAFKA_OUT_OF_ORDER_SEQUENCE_NUMBER ||
                       (s->has_corrupted && !s->of[p].is_acknowledged),
                   "producer %d is out of order", p);
    if (ack.error == KAFKA_NONE) {
        SCENARIO_CHECK(!s->of[p].is_acknowledged || ack.offset == s->of[p].offset,
                       "the retry of producer %d was stored again", p);
        s->of[p].is_acknowledged = true;
        s->of[p].offset = ack.offset;
    }
}

static void corrupt_files(struct world *w, struct spills *s, struct sim_disk *disk)
{
    struct buf paths;
    uint64_t size;

    buf_init(&paths, INT32_MAX);
    ASSERT(sim_disk_files(disk, &paths) == OK);
    for (size_t at = 0; at < paths.len; at += strlen((const char *)paths.at + at) + 1) {
        const char *path = (const char *)paths.at + at;

        if (strstr(path, "/" TOPIC "/") != NULL && strstr(path, ".producers") != NULL &&
            sim_disk_size(disk, path, &size) && size > 0) {
            sim_note(w->sim, "corrupt %s", path);
            (void)sim_disk_flip(disk, path, world_below(w, size), 1);
            s->has_corrupted = true;
        }
    }
    buf_deinit(&paths);
}

static void draw(struct world *w, void *state)
{
    ((struct spills *)state)->corrupts = world_option(w, "corrupt_spills", 40);
}

static void set_up(struct world *w, void *state)
{
    struct spills *s = state;

    s->budgets = ARENA_ARRAY(w->run->arena, struct memory_budget, w->cluster.count);
    set_limits(w, s, true);
    script_create(w->admin, &(struct script_topic){TOPIC, 1, {SCRIPT_SPREAD}, w->replicas, {NULL}});
    for (int p = 0; p < PRODUCERS; p++) {
        send_batch(w, s, p);
    }
}

static void act(struct world *w, void *state)
{
    struct spills *s = state;

    for (int i = 0; i < w->cluster.count; i++) {
        for (size_t k = 0; world_is_up(w, i) && k < COUNT_OF(kinds); k++) {
            squeeze(w->cluster.brokers[i].node, &s->budgets[i], kinds[k]);
        }
    }
    if (s->corrupts && world_chance(w, 30)) {
        corrupt_files(w, s, world_disk(w, world_any_broker(w)));
    }
    for (int i = 0; i < SENDS_PER_ACT; i++) {
        const int p = (int)world_below(w, PRODUCERS);

        if (s->of[p].is_acknowledged && world_chance(w, 50)) {
            s->of[p].is_acknowledged = false;
            s->of[p].sequence++;
            s->of[p].timestamp_ms = 0;
        }
        send_batch(w, s, p);
    }
}

static void calm(struct world *w, void *state)
{
    set_limits(w, state, false);
}

static void take(void *context, const struct script_record *r)
{
    struct spills *s = context;
    int64_t number = 0;

    SCENARIO_CHECK(bytes_to_i64(r->key, &number) == OK &&
                       number / PRODUCERS == s->of[number % PRODUCERS].read_count++,
                   "offset %" PRId64 " of " TOPIC " repeats or skips a batch", r->offset);
}

static void verify(struct world *w, void *state)
{
    struct spills *s = state;

    for (int p = 0; p < PRODUCERS; p++) {
        s->of[p].read_count = 0;
        if (s->of[p].is_acknowledged) {
            send_batch(w, s, p);
        }
    }
    script_read_all(w->admin, &(struct script_reader){.topic = TOPIC, .take = take, .context = s});
    for (int p = 0; p < PRODUCERS; p++) {
        SCENARIO_CHECK(s->of[p].read_count >= s->of[p].sequence + s->of[p].is_acknowledged,
                       "a batch of producer %d is missing", p);
    }
}

const struct part spills_part = {.state_bytes = sizeof(struct spills),
                                 .draw = draw,
                                 .set_up = set_up,
                                 .act = act,
                                 .calm = calm,
                                 .verify = verify};
