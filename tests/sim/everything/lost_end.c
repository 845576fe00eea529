/* tests/sim/everything/lost_end.c: after a clean shutdown, a sole replica loses records that a group has consumed.
 *
 * The other faults go on. Those that destroy data wait for replicas_are_redundant(), which is false until the partition has recovered
 * and has been given more replicas. With `lost_end_raft`, the partition once had two replicas, so it uses Raft.
 * With `lost_end_copy`, its folder is replaced with an older copy instead of being truncated.
 * With `lost_end_unreadable`, it stays the sole replica until the faults stop, and then cannot be read for a while.
 *
 * CHECKED  The partition accepts writes again without an operator. It has every kept or newly acknowledged record, and no lost one.
 *          The group, which commits no leader epochs, skips no new record and repeats no kept one.
 *          The leader epoch never decreases, and is higher after the loss. The replica is intact again once the read errors stop.
 */
#include "broker/cluster/identity.h"
#include "broker/cluster/inventory.h"
#include "broker/core/directories.h"
#include "broker/image/features.h"
#include "storage/recovery/checkpoint.h"
#include "storage/rollback_guard.h"
#include "storage/scrub.h"
#include "storage/segment.h"
#include "tests/sim/draws.h"
#include "tests/sim/everything/replicas.h"
#include "tests/sim/script_log_dirs.h"
#include "tests/sim/sim_disk_copy.h"

#define GROUP  BYTES("sole-readers")
#define BACKUP "/backup"

enum {
    OLD_RECORDS = 5,
    RECORDS_MAX = 2048,
    STOP_PERCENT = 40,
    CONSUME_PERCENT = 50,
    REPLICATE_PERCENT = 30,
    DOWN_US_MAX = 3 * SECOND_US,
    RETRY_US = 200 * MS_US,
    FINISH_US_MAX = 120 * SECOND_US,
    SCRUB_US_MAX = 15 * SECOND_US,
    REREAD_US_MAX = 60 * SECOND_US,
    FILE_BYTES_MAX = 64 << 20,
};

struct lost_end {
    enum { OFF, COPYING, AWAITING_LOSS, RECOVERING, CONSUMING, REPLICATING, DONE } phase;
    bool uses_raft, uses_copy, awaits_read_errors;
    struct sim_disk *backup; /* NULL until it has the copy */
    int broker;
    struct plog_key key;
    struct script_client *client;
    int64_t kept;     /* the offsets from here to OLD_RECORDS are lost */
    int64_t read_end; /* the group has read the log's records below this offset */
    int32_t epoch_min;
    int sent;
    int64_t offsets[RECORDS_MAX]; /* by the record's value; -1: lost or not acknowledged */
    int found;                    /* acknowledged records that a reader has received */
};

/* ---- the model ---- */

static void check_epoch(struct world *w, struct lost_end *e)
{
    const struct partition *p = replicas_leader(w, SOLE_TOPIC, 0);

    if (p != NULL) {
        SCENARIO_CHECK(p->replica.role.epoch >= e->epoch_min,
                       "the leader epoch is %d, but must be at least %d", p->replica.role.epoch,
                       e->epoch_min);
        e->epoch_min = p->replica.role.epoch;
    }
}

static bool try_write(struct world *w, struct lost_end *e)
{
    const struct batch_builder_record record = {.value = bytes_of(world_text(w, "%d", e->sent))};
    const struct script_ack ack = script_try_produce(e->client, SOLE_TOPIC, 0, &record, 1);

    ASSERT(e->sent < RECORDS_MAX);
    e->offsets[e->sent++] = ack.error == KAFKA_NONE ? ack.offset : -1;
    if (ack.error == KAFKA_NONE) {
        check_epoch(w, e);
    }
    return ack.error == KAFKA_NONE;
}

static void take(void *state, const struct script_record *r)
{
    struct lost_end *e = state;
    int64_t value;

    ASSERT(bytes_to_i64(r->value, &value) == OK && value >= 0 && value < e->sent);
    SCENARIO_CHECK(value < e->kept || value >= OLD_RECORDS, "lost record %" PRId64 " is served",
                   value);
    SCENARIO_CHECK(e->offsets[value] < 0 || e->offsets[value] == r->offset,
                   "record %" PRId64 " has changed its offset", value);
    e->found += e->offsets[value] >= 0;
}

static int try_coordinator(struct world *w, struct lost_end *e)
{
    return script_try_coordinator(e->client, world_any_broker(w), GROUP);
}

/* Acts as a new consumer of the group. Returns true if it has committed an offset after a new record. */
static bool try_consume(struct world *w, struct lost_end *e)
{
    struct script_reader r = {.topic = SOLE_TOPIC, .take = take, .context = e};
    const int coordinator = try_coordinator(w, e);

    if (!script_try_load_offset(e->client, coordinator, GROUP, &r)) {
        return false;
    }
    SCENARIO_CHECK(r.next <= e->read_end,
                   "the group at offset %" PRId64 " skips the new record at offset %" PRId64,
                   r.next, e->read_end);
    SCENARIO_CHECK(r.next >= e->kept, "the group repeats the kept record at offset %" PRId64,
                   r.next);
    if (script_try_fetch(e->client, script_serving(e->client, SOLE_TOPIC, 0), &r) != KAFKA_NONE) {
        return false;
    }
    e->read_end = MAX(e->read_end, r.next);
    return script_try_commit_offset(e->client, coordinator, GROUP, &r) && r.next > e->kept;
}

/* ---- the disk ---- */

static const char *home_of(struct world *w, const struct lost_end *e)
{
    return world_text(w, "/data%d", w->cluster.brokers[e->broker].disks);
}

static const char *folder_of(struct world *w, const struct lost_end *e)
{
    char id[UUID_TEXT_BYTES + 1];

    uuid_text(e->key.topic_id, id);
    return world_text(w, "%s/topics/" SOLE_TOPIC "/%s-0", home_of(w, e), id);
}

static bool has_inventory(struct world *w, const struct lost_end *e)
{
    struct env *env = sim_node_env(w->cluster.brokers[e->broker].machine);
    struct identity id;
    struct inventory_row wrong;

    return identity_read(env, home_of(w, e), &id) == OK &&
           inventory_compare(env, home_of(w, e), id.inventory, &wrong) == OK;
}

static bool has_journal(struct world *w, const struct lost_end *e)
{
    const struct sim_disk *disk = world_disk(w, e->broker);
    const char *dir = world_text(w, "%s/journal/", home_of(w, e));

    return sim_disk_count_files(disk, dir) >
           sim_disk_count_files(disk, world_text(w, "%s" ROLLBACK_GUARD_NAME, dir));
}

/* Truncates the segment before the first lost record. */
static void truncate_segment(struct sim_disk *disk, const char *path, int64_t kept)
{
    struct buf content;
    struct batch b;
    size_t len = 0;

    buf_init(&content, FILE_BYTES_MAX);
    ASSERT(sim_disk_peek(disk, path, &content) == OK);
    for (struct bytes rest = buf_view(&content);
         batch_next(&rest, &b) == OK && batch_next_offset(&b.header) <= kept;) {
        len += b.bytes.len;
    }
    sim_disk_put(disk, path, (struct bytes){content.at, len});
    buf_deinit(&content);
}

/* Returns false if another fault has spoiled the shutdown. A journal could restore the records, and without a current checkpoint, or
 * an inventory for a copy, the broker could not notice the loss. */
static bool try_lose_end(struct world *w, const struct lost_end *e)
{
    struct sim_disk *disk = world_disk(w, e->broker);
    const char *dir = folder_of(w, e);
    char path[ENV_PATH_BYTES];
    struct checkpoint c = {0};
    struct buf content;

    buf_init(&content, FILE_BYTES_MAX);
    const bool is_clean =
        !has_journal(w, e) && (!e->uses_copy || has_inventory(w, e)) &&
        sim_disk_peek(disk, world_text(w, "%s/checkpoint", dir), &content) == OK &&
        checkpoint_read(buf_view(&content), &c) == OK && c.next_offset == OLD_RECORDS;

    if (is_clean && e->uses_copy) {
        sim_disk_copy(e->backup, BACKUP, disk, dir);
    }
    for (uint32_t i = 0; is_clean && !e->uses_copy && i < c.segment_count; i++) {
        const struct segment_name name = {.base = c.segments[i].base_offset};

        segment_path(dir, &name, ".log", path);
        if (name.base > e->kept || (name.base == e->kept && world_chance(w, 50))) {
            sim_disk_remove(disk, path);
        } else {
            truncate_segment(disk, path, e->kept);
        }
    }
    checkpoint_deinit(&c);
    buf_deinit(&content);
    return is_clean;
}

static void starting(struct world *w, void *state, int broker)
{
    struct lost_end *e = state;

    if (e->phase == COPYING && e->backup == NULL) {
        e->backup = sim_node_disk(sim_node_add(w->sim, "10.0.5.32"));
        sim_disk_copy(world_disk(w, broker), folder_of(w, e), e->backup, BACKUP);
    }
    if (e->phase != AWAITING_LOSS || broker != e->broker || w->has_damage || !try_lose_end(w, e)) {
        return;
    }
    sim_note(w->sim, "the sole replica on broker %d loses its records from offset %" PRId64, broker,
             e->kept);
    for (int64_t i = e->kept; i < OLD_RECORDS; i++) {
        e->offsets[i] = -1;
    }
    e->phase = RECOVERING;
    e->read_end = e->kept;
    e->epoch_min++;
    promises_forget(w->cluster.promises, &e->key);
}

/* log_dirs.c replaces the second directory with a copy, and a broker refuses a copy that lacks records. */
static void try_stop(struct world *w, struct lost_end *e)
{
    const struct partition *p = script_replica(e->client, e->broker, SOLE_TOPIC, 0);

    check_epoch(w, e);
    if (p != NULL && directory_of_log(p->core, p->log) > DIRECTORY_HOME) {
        (void)script_try_move(w->admin, e->broker,
                              &(struct script_topic){.name = SOLE_TOPIC, .partitions = 1},
                              home_of(w, e));
    } else if (p != NULL && world_chance(w, STOP_PERCENT)) {
        world_restart(w, e->broker, DOWN_US_MAX);
    }
}

/* ---- the part ---- */

static void wait_to_retry(struct world *w, const struct lost_end *e, uint64_t since_us)
{
    SCENARIO_CHECK(sim_now(w->sim) < since_us + FINISH_US_MAX,
                   "the lost end on broker %d is stuck in phase %d", e->broker, (int)e->phase);
    sim_run_for(w->sim, RETRY_US);
}

static bool is_corrupt(void *state)
{
    const struct lost_end *e = state;
    const struct partition *p = script_replica(e->client, e->broker, SOLE_TOPIC, 0);

    return p != NULL && plog_has_corruption(p->log);
}

static bool is_intact(void *state)
{
    return !is_corrupt(state);
}

/* Fails all reads until the scrubber has noticed. It may not notice, because it skips records that are only in the journal. */
static void fail_reads(struct world *w, struct lost_end *e)
{
    struct sim_disk *disk = world_disk(w, e->broker);

    sim_note(w->sim, "the sole replica on broker %d cannot be read", e->broker);
    sim_disk_fault_add(disk, &(struct sim_disk_fault){.op = SIM_DISK_READ,
                                                      .path_part = "/topics/" SOLE_TOPIC "/",
                                                      .nth = 1,
                                                      .for_ever = true,
                                                      .err = ERR_IO});
    (void)sim_run_until(w->sim, is_corrupt, e, SCRUB_US_MAX);
    sim_disk_faults_clear(disk);
    SCENARIO_CHECK(sim_run_until(w->sim, is_intact, e, REREAD_US_MAX),
                   "the sole replica stays corrupt, although it can be read again");
    e->awaits_read_errors = false;
}

static void draw(struct world *w, void *state)
{
    struct lost_end *e = state;

    e->uses_raft = world_option(w, "lost_end_raft", 50);
    e->kept = world_pick(w, "lost_end_kept", 0, 1, 2, OLD_RECORDS - 1);
    e->uses_copy = e->kept > 0 && world_option(w, "lost_end_copy", 40);
    e->awaits_read_errors = world_option(w, "lost_end_unreadable", 25);
}

static void create_topic(struct world *w, struct lost_end *e)
{
    const uint64_t since_us = sim_now(w->sim);
    struct script_topic topic = {SOLE_TOPIC,
                                 1,
                                 {e->broker, (e->broker + 1) % w->cluster.count},
                                 e->uses_raft ? 2 : 1,
                                 {"min.insync.replicas", "1"}};

    script_create(w->admin, &topic);
    e->key.topic_id = script_topic_id(w->admin, SOLE_TOPIC);
    if (e->uses_raft) {
        topic.replicas = 1;
        script_reassign(w->admin, &topic);
    }
    while (image_topic_by_name(replicas_image(w), BYTES(SOLE_TOPIC))->partitions[0].replica_count >
               1 ||
           !replicas_have_metadata(w, image_version(replicas_image(w)))) {
        wait_to_retry(w, e, since_us);
    }
}

static void make_copy(struct world *w, struct lost_end *e)
{
    const uint64_t since_us = sim_now(w->sim);

    e->phase = COPYING;
    while (e->backup == NULL) {
        try_stop(w, e);
        wait_to_retry(w, e, since_us);
    }
    while (!replicas_are_redundant_except_sole(w) || replicas_leader(w, SOLE_TOPIC, 0) == NULL) {
        wait_to_retry(w, e, since_us);
    }
}

/* No faults run yet, so no old record or commit can arrive after the loss. */
static void set_up(struct world *w, void *state)
{
    struct lost_end *e = state;
    const uint64_t since_us = sim_now(w->sim);
    const struct script_reader at_end = {.topic = SOLE_TOPIC, .next = OLD_RECORDS};

    if (!image_allows(replicas_image(w), FEATURE_LEVEL_8)) {
        return;
    }
    e->broker = world_any_broker(w);
    e->client = world_client(w, "10.0.5.31", WORLD_APP);
    create_topic(w, e);
    while (e->sent < OLD_RECORDS) {
        SCENARIO_CHECK(try_write(w, e), "a write to the sole replica fails without faults");
        sim_run_for(w->sim, RETRY_US); /* a short log.roll.ms then makes several segments */
        if (e->uses_copy && e->sent == e->kept) {
            make_copy(w, e);
        }
    }
    while (!script_try_commit_offset(e->client, try_coordinator(w, e), GROUP, &at_end)) {
        wait_to_retry(w, e, since_us);
    }
    e->phase = AWAITING_LOSS;
}

static void act(struct world *w, void *state)
{
    struct lost_end *e = state;

    if (e->phase == AWAITING_LOSS) {
        try_stop(w, e);
    } else if (e->phase == RECOVERING && try_write(w, e)) {
        e->phase = CONSUMING;
        if (w->nemesis != NULL) {
            draw_note(w->run, "lost_end_recovered_in_faults");
        }
    } else if (e->phase == CONSUMING) {
        (void)try_write(w, e);
        if (world_chance(w, CONSUME_PERCENT) && try_consume(w, e) &&
            world_chance(w, REPLICATE_PERCENT)) {
            e->phase = REPLICATING;
        }
    } else if (e->phase == REPLICATING && !e->awaits_read_errors &&
               replicas_try_replicate_sole(w, e->broker)) {
        e->phase = DONE;
    }
}

/* Takes the remaining steps while the clients of the other parts still run. */
static void calm(struct world *w, void *state)
{
    struct lost_end *e = state;
    const uint64_t since_us = sim_now(w->sim);

    while (e->phase != OFF && e->phase != DONE) {
        if (e->phase == REPLICATING && e->awaits_read_errors) {
            fail_reads(w, e);
        }
        act(w, e);
        wait_to_retry(w, e, since_us);
    }
}

static void verify(struct world *w, void *state)
{
    struct lost_end *e = state;
    struct script_reader r = {.topic = SOLE_TOPIC, .take = take, .context = e};
    const uint64_t since_us = sim_now(w->sim);
    int acknowledged = 0;

    if (e->phase == OFF) {
        return;
    }
    while (!try_consume(w, e)) {
        wait_to_retry(w, e, since_us);
    }
    for (int i = 0; i < e->sent; i++) {
        acknowledged += e->offsets[i] >= 0;
    }
    e->found = 0;
    script_read_all(e->client, &r);
    SCENARIO_CHECK(e->found == acknowledged, "the partition has %d of %d acknowledged records",
                   e->found, acknowledged);
    check_epoch(w, e);
}

static void release(struct world *w, void *state)
{
    struct lost_end *e = state;

    (void)w;
    if (e->phase != OFF) {
        script_client_free(e->client);
    }
}

const struct part lost_end_part = {.state_bytes = sizeof(struct lost_end),
                                   .draw = draw,
                                   .starting = starting,
                                   .set_up = set_up,
                                   .act = act,
                                   .calm = calm,
                                   .verify = verify,
                                   .free = release};
