/* tests/unit/metadata_log_test.c: metadata changes on one node with a simulated disk: batching, errors when the log
 * fails, and snapshots that shorten the log without losing changes.
 */
#include "base/log.h"
#include "broker/config/config.h"
#include "broker/controller/auto_create.h"
#include "broker/metadata/metadata.h"
#include "broker/node_life.h"
#include "storage/store.h"
#include "tests/harness/test.h"
#include "tests/sim/env_sim.h"

#include <stdio.h>

enum { SECOND_US = 1000 * 1000 };

struct place {
    struct sim *sim;
    struct sim_node *machine;
    struct config *config;
    struct node *node;
};

static enum err node_try(struct place *p)
{
    struct node_options options = {.env = sim_node_env(p->machine),
                                   .config = p->config,
                                   .data_dir = BYTES("/data"),
                                   .core_count = 2,
                                   .memory_bytes = 1 << 30};

    CHECK_OK(node_new(&options, &p->node));
    return node_start(p->node);
}

static struct place place_new(const char *key, const char *value)
{
    struct place p = {.sim = sim_new(1, NULL)};

    log_level_set(LOG_OFF); /* these tests cause errors on purpose */
    p.machine = sim_node_add(p.sim, "10.0.0.1");
    CHECK_OK(config_new(&p.config));
    CHECK_OK(config_set(p.config, BYTES("listeners"), BYTES("PLAINTEXT://10.0.0.1:9092"),
                        CONFIG_FROM_SET));
    if (key != NULL) {
        CHECK_OK(config_set(p.config, bytes_of(key), bytes_of(value), CONFIG_FROM_SET));
    }
    CHECK_OK(node_try(&p));
    return p;
}

static void power_cycle(struct place *p)
{
    sim_node_power_off(p->machine);
    node_free(p->node);
    (void)sim_node_restart(p->machine);
    CHECK_OK(node_try(p));
}

static void place_free(struct place *p)
{
    sim_node_kill(p->machine);
    node_free(p->node);
    config_free(p->config);
    sim_free(p->sim);
}

/* ---- changes ---- */

struct wish {
    struct metadata_change change;
    const char *topic; /* NULL: allocate a producer id instead */
    int64_t producer_id;
    int answers;
};

static void decide(struct metadata *m, struct metadata_change *change)
{
    struct wish *w = CONTAINER_OF(change, struct wish, change);
    static const int32_t replicas[] = {1};
    static const struct image_partition partition = {
        .leader = 1, .replicas = replicas, .replica_count = 1};

    if (w->topic == NULL) {
        w->producer_id = metadata_producer_id(m);
    } else if (image_topic_by_name(metadata_draft(m), bytes_of(w->topic)) == NULL) {
        (void)metadata_put_topic(m, &(struct metadata_new_topic){.name = bytes_of(w->topic),
                                                                 .partitions = &partition,
                                                                 .partition_count = 1});
    }
}

static void answered(struct metadata_change *change)
{
    CONTAINER_OF(change, struct wish, change)->answers++;
}

static void submit_to(const struct place *p, int core, struct wish *w, metadata_decide *how)
{
    struct core *c = node_core(p->node, core);

    w->change = (struct metadata_change){.decide = how, .done = answered};
    w->answers = 0;
    (void)core_act_as(c);
    metadata_submit(c, &w->change);
    (void)core_act_as(NULL);
    env_wake(c->env, c->poller);
}

static void submit(const struct place *p, int core, struct wish *w)
{
    submit_to(p, core, w, decide);
}

static enum err ask(const struct place *p, int core, struct wish *w)
{
    submit(p, core, w);
    sim_run_for(p->sim, SECOND_US);
    CHECK_EQ(w->answers, 1);
    return w->change.err;
}

static bool knows(const struct place *p, const char *topic)
{
    bool first = image_topic_by_name(node_core(p->node, 0)->image, bytes_of(topic)) != NULL;

    for (int i = 1; i < node_core_count(p->node); i++) {
        const struct image *image = node_core(p->node, i)->image;
        CHECK_EQ(image_topic_by_name(image, bytes_of(topic)) != NULL, first);
    }
    return first;
}

/* ---- creation on first use ---- */

static uint64_t appends(const struct place *p)
{
    struct store_stats stats;

    store_stats(node_core(p->node, 0)->store, &stats);
    return stats.appends;
}

static void use_first(const struct place *p, int count)
{
    struct core *c = node_core(p->node, 1);
    char name[32];

    (void)core_act_as(c);
    for (int i = 0; i < count; i++) {
        (void)snprintf(name, sizeof(name), "new-%d", i);
        topic_auto_create(c, bytes_of(name));
        topic_auto_create(c, bytes_of(name));
    }
    (void)core_act_as(NULL);
    env_wake(c->env, c->poller);
    sim_run_for(p->sim, SECOND_US);
    CHECK(list_empty(&c->auto_creations));
    CHECK_EQ(c->auto_topics.len, 0);
}

TEST(all_new_topics_that_a_request_names_are_one_change)
{
    struct place p = place_new(NULL, NULL);
    uint64_t before = appends(&p) + 1; /* the feature level follows the first change */

    use_first(&p, AUTO_CREATE_PENDING_MAX + 100);
    CHECK_EQ(image_topic_count(node_core(p.node, 0)->image), AUTO_CREATE_PENDING_MAX);
    CHECK_EQ(appends(&p), before + 1);
    use_first(&p, AUTO_CREATE_PENDING_MAX); /* the topics exist already */
    CHECK_EQ(appends(&p), before + 1);
    place_free(&p);
}

TEST(large_topics_are_made_on_first_use_as_many_at_a_time_as_a_request_may_make)
{
    struct place p = place_new("num.partitions", "4000");

    use_first(&p, 3);
    CHECK_EQ(image_topic_count(node_core(p.node, 0)->image), 2);
    use_first(&p, 3);
    CHECK_EQ(image_topic_count(node_core(p.node, 0)->image), 3);
    place_free(&p);
}

/* ---- a log that fails ---- */

TEST(a_full_disk_refuses_changes_and_gives_no_producer_id_twice)
{
    enum { ASKED = 2500 };
    struct place p = place_new(NULL, NULL);
    bool *given = ARENA_ARRAY(arena, bool, 4 * ASKED);
    struct wish *wishes = ARENA_ARRAY(arena, struct wish, ASKED);
    int refused = 0;

    for (int round = 0; round < 3; round++) {
        if (round == 1) {
            sim_disk_fault_add(
                sim_node_disk(p.machine),
                &(struct sim_disk_fault){
                    .op = SIM_DISK_WRITE, .nth = 1, .for_ever = true, .err = ERR_NOSPACE});
        }
        for (int i = 0; i < ASKED; i++) {
            submit(&p, i % 2, &wishes[i]);
        }
        sim_run_for(p.sim, SECOND_US);
        for (int i = 0; i < ASKED; i++) {
            CHECK_EQ(wishes[i].answers, 1);
            refused += wishes[i].change.err != OK;
            if (wishes[i].change.err == OK) {
                CHECK(wishes[i].producer_id < 4 * ASKED && !given[wishes[i].producer_id]);
                given[wishes[i].producer_id] = true;
            }
        }
        CHECK_EQ(refused > 0, round > 0);
        sim_disk_faults_clear(sim_node_disk(p.machine));
        sim_run_for(p.sim, 30 * (uint64_t)SECOND_US);
        if (round == 1) {
            power_cycle(&p);
        }
    }
    place_free(&p);
}

/* Covers failed fsyncs and writes, each with a full disk and an I/O error. */
TEST(every_change_is_answered_when_the_metadata_log_fails_and_no_core_sees_it)
{
    static const struct sim_disk_fault faults[] = {
        {.op = SIM_DISK_WRITE, .nth = 1, .for_ever = true, .err = ERR_NOSPACE},
        {.op = SIM_DISK_WRITE, .nth = 1, .err = ERR_IO},
        {.op = SIM_DISK_SYNC, .nth = 1, .err = ERR_IO},
        {.op = SIM_DISK_SYNC, .nth = 1, .for_ever = true, .err = ERR_NOSPACE},
    };

    for (size_t i = 0; i < COUNT_OF(faults); i++) {
        struct place p = place_new(NULL, NULL);
        struct wish first = {.topic = "first"}, lost[] = {{.topic = "lost"},
                                                          {.topic = "lost"},
                                                          {.topic = "lost too"},
                                                          {.topic = NULL}};
        CHECK_OK(ask(&p, 0, &first));
        sim_disk_fault_add(sim_node_disk(p.machine), &faults[i]);
        for (int k = 0; k < (int)COUNT_OF(lost); k++) {
            submit(&p, k % 2, &lost[k]);
        }
        sim_run_for(p.sim, SECOND_US);
        for (size_t k = 0; k < COUNT_OF(lost); k++) {
            CHECK_EQ(lost[k].answers, 1);
            CHECK_SAYS(lost[k].change.err != OK, "fault %zu, change %zu", i, k);
        }
        CHECK(knows(&p, "first") && !knows(&p, "lost") && !knows(&p, "lost too"));
        sim_disk_faults_clear(sim_node_disk(p.machine));
        power_cycle(&p); /* a failed change may still have reached the disk */
        CHECK(knows(&p, "first"));
        CHECK_OK(ask(&p, 1, &lost[0]));
        CHECK(knows(&p, "lost"));
        place_free(&p);
    }
}

/* ---- snapshots ---- */

static const char short_log[] = "metadata.log.max.record.bytes.between.snapshots";
static const char snapshots[] = "/data/metadata/";

/* A model of topics that are created and deleted in turn. */
struct coming {
    bool there[8], unsure[8]; /* unsure: the topic's last change got no response */
    int64_t producer_id;      /* the highest id allocated */
};

static void remove_topic(struct metadata *m, struct metadata_change *change)
{
    const struct wish *w = CONTAINER_OF(change, struct wish, change);
    const struct image_topic *t = image_topic_by_name(metadata_draft(m), bytes_of(w->topic));

    if (t != NULL) {
        metadata_remove_topic(m, t->id);
    }
}

/* Returns false if the machine has lost power meanwhile. */
static bool come_and_go(const struct place *p, struct coming *now, int changes, int from)
{
    static const char *const names[] = {"t0", "t1", "t2", "t3", "t4", "t5", "t6", "t7"};

    for (int i = from; i < from + changes; i++) {
        int at = i % (int)COUNT_OF(names);
        struct wish w = {.topic = i % 5 == 0 ? NULL : names[at]};
        bool gone = w.topic != NULL && now->there[at];
        submit_to(p, i % 2, &w, gone ? remove_topic : decide);
        sim_run_for(p->sim, SECOND_US);
        bool up = sim_node_up(p->machine), ok = w.answers == 1 && w.change.err == OK;
        CHECK(ok || !up);
        if (w.topic == NULL && ok) {
            CHECK(w.producer_id > now->producer_id);
            now->producer_id = w.producer_id;
        } else if (w.topic != NULL) {
            now->there[at] = gone != ok;
            now->unsure[at] = !ok;
        }
        if (!up) {
            return false;
        }
    }
    return true;
}

static void check_coming(const struct place *p, struct coming *now)
{
    char name[16];

    for (int i = 0; i < (int)COUNT_OF(now->there); i++) {
        (void)snprintf(name, sizeof(name), "t%d", i);
        CHECK_SAYS(now->unsure[i] || knows(p, name) == now->there[i], "topic %s", name);
        now->there[i] = knows(p, name);
        now->unsure[i] = false;
    }
}

/* Returns the total size of the files with this path prefix, and their count. */
static uint64_t files(const struct place *p, const char *begin, int *count)
{
    const struct sim_disk *disk = sim_node_disk(p->machine);
    uint64_t sum = 0, bytes;
    struct buf paths;

    *count = 0;
    buf_init(&paths, 1 << 20);
    CHECK_OK(sim_disk_files(disk, &paths));
    for (size_t at = 0; at < paths.len;) {
        const char *path = (const char *)paths.at + at;
        at += strlen(path) + 1;
        if (strncmp(path, begin, strlen(begin)) == 0) {
            CHECK(sim_disk_size(disk, path, &bytes));
            sum += bytes;
            ++*count;
        }
    }
    buf_deinit(&paths);
    return sum;
}

TEST(the_metadata_log_stays_short_while_topics_come_and_go)
{
    struct place p = place_new(short_log, "2000");
    struct coming now = {.producer_id = -1};
    int count;

    for (int round = 0; round < 6; round++) {
        CHECK(come_and_go(&p, &now, 60, round * 60));
        sim_run_for(p.sim, 30 * (uint64_t)SECOND_US);
        CHECK(files(&p, "/data/topics/__cluster_metadata/", &count) < 20000);
        CHECK(files(&p, snapshots, &count) < 4000);
        CHECK_EQ(count, 2);
        power_cycle(&p);
        check_coming(&p, &now);
    }
    place_free(&p);
}

TEST(a_log_from_before_snapshots_is_read_and_gets_one_at_once)
{
    struct place p = place_new(NULL, NULL);
    struct coming now = {.producer_id = -1};
    int count;

    CHECK(come_and_go(&p, &now, 60, 0));
    CHECK_EQ(files(&p, snapshots, &count), 0);
    CHECK_OK(config_set(p.config, bytes_of(short_log), BYTES("2000"), CONFIG_FROM_SET));
    power_cycle(&p);
    check_coming(&p, &now);
    sim_run_for(p.sim, SECOND_US);
    (void)files(&p, snapshots, &count);
    CHECK_EQ(count, 1);
    power_cycle(&p);
    check_coming(&p, &now);
    CHECK(come_and_go(&p, &now, 60, 60));
    place_free(&p);
}

TEST(a_power_loss_at_any_disk_operation_leaves_metadata_whole)
{
    bool crashed = true;

    for (uint64_t at = 1; crashed; at += 1 + at / 60) {
        struct place p = place_new(short_log, "1000");
        struct coming now = {.producer_id = -1};

        CHECK(come_and_go(&p, &now, 10, 0)); /* the first snapshot is there */
        sim_disk_crash_in(sim_node_disk(p.machine), at);
        crashed = !come_and_go(&p, &now, 30, 10);
        power_cycle(&p);
        check_coming(&p, &now);
        CHECK(come_and_go(&p, &now, 20, 40));
        power_cycle(&p);
        check_coming(&p, &now);
        place_free(&p);
        CHECK(at < 5000);
    }
}

TEST(a_snapshot_that_cannot_be_written_changes_nothing)
{
    static const struct sim_disk_fault faults[] = {
        {.op = SIM_DISK_OPEN, .path_part = snapshots, .nth = 1, .err = ERR_LIMIT},
        {.op = SIM_DISK_WRITE, .path_part = snapshots, .nth = 1, .err = ERR_NOSPACE},
        {.op = SIM_DISK_SYNC, .path_part = snapshots, .nth = 1, .err = ERR_IO},
        {.op = SIM_DISK_RENAME, .path_part = snapshots, .nth = 1, .err = ERR_IO},
        {.op = SIM_DISK_UNLINK, .path_part = snapshots, .nth = 1, .err = ERR_IO},
        {.op = SIM_DISK_SYNC_DIR, .path_part = "/data/metadata", .nth = 1, .err = ERR_IO},
    };

    for (size_t i = 0; i < COUNT_OF(faults); i++) {
        struct place p = place_new(short_log, "1000");
        struct coming now = {.producer_id = -1};
        int count;

        CHECK(come_and_go(&p, &now, 10, 0));
        sim_disk_fault_add(sim_node_disk(p.machine), &faults[i]);
        CHECK(come_and_go(&p, &now, 30, 10));
        CHECK_SAYS(sim_disk_fault_count(sim_node_disk(p.machine)) > 0, "fault %zu", i);
        power_cycle(&p);
        check_coming(&p, &now);
        CHECK(come_and_go(&p, &now, 30, 40));
        (void)files(&p, snapshots, &count);
        CHECK_EQ(count, 2);
        place_free(&p);
    }
}

/* Damages every snapshot file. */
static void damage_snapshots(struct place *p)
{
    struct sim_disk *disk = sim_node_disk(p->machine);
    struct buf paths;

    buf_init(&paths, 1 << 20);
    CHECK_OK(sim_disk_files(disk, &paths));
    for (size_t at = 0; at < paths.len; at += strlen((const char *)paths.at + at) + 1) {
        const char *path = (const char *)paths.at + at;

        CHECK(strncmp(path, snapshots, strlen(snapshots)) != 0 || sim_disk_flip(disk, path, 0, 1));
    }
    buf_deinit(&paths);
}

TEST(a_damaged_snapshot_is_passed_over_and_without_any_the_start_is_refused)
{
    struct place p = place_new(short_log, "1000");
    struct coming now = {.producer_id = -1};
    char path[ENV_PATH_BYTES];
    uint64_t position;
    int before, after;

    CHECK(come_and_go(&p, &now, 60, 0));
    CHECK(sim_disk_rot(sim_node_disk(p.machine), snapshots, path, &position));
    power_cycle(&p);
    check_coming(&p, &now);
    damage_snapshots(&p);
    sim_node_power_off(p.machine);
    node_free(p.node);
    (void)sim_node_restart(p.machine);
    (void)files(&p, "/data/topics/", &before);
    CHECK_ERR(node_try(&p), ERR_CORRUPT);
    (void)files(&p, "/data/topics/", &after);
    CHECK_EQ(before, after); /* no topic's files were deleted as orphans */
    place_free(&p);
}

TEST(a_full_disk_does_not_keep_a_node_from_raising_its_epochs)
{
    struct place p = place_new(NULL, NULL);
    struct wish w = {.topic = "t"};

    CHECK_EQ(p.node->unclean_ends, 0);
    CHECK_OK(ask(&p, 0, &w));
    power_cycle(&p);
    CHECK_EQ(p.node->unclean_ends, 1);
    CHECK_OK(ask(&p, 0, &(struct wish){.topic = "u"}));
    sim_disk_fault_add(sim_node_disk(p.machine), &(struct sim_disk_fault){.op = SIM_DISK_WRITE,
                                                                          .path_part = "meta.prop",
                                                                          .nth = 1,
                                                                          .err = ERR_NOSPACE});
    power_cycle(&p);
    CHECK_EQ(p.node->unclean_ends, 2);
    node_stop_begin(p.node);
    sim_run_for(p.sim, SECOND_US);
    CHECK_OK(node_stop(p.node));
    node_free(p.node);
    sim_node_kill(p.machine);
    (void)sim_node_restart(p.machine);
    CHECK_OK(node_try(&p));
    CHECK_EQ(p.node->unclean_ends, 2); /* it was written at shutdown */
    place_free(&p);
}
