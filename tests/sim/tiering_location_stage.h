/* tests/sim/tiering_location_stage.h: steps for the scenarios that copy or move the directories of a cluster with a tiered topic.
 *
 * A location changes with the machine's host name. The copies replace the original's directories, so the original has stopped.
 */
#pragma once

#include "tests/sim/tiering_backup_stage.h"

#include "broker/tiering/store_access.h"
#include "tests/sim/draws.h"

enum { LONG_WATCH_US = 17 * SECOND_US }; /* with the heartbeats of begin_with_heartbeats() */

/* An OLDER_SNAPSHOT lacks metadata changes of the original, an IDLE_SNAPSHOT only its later heartbeats, and a FINAL_SNAPSHOT nothing. */
enum copy_method {
    KEEPS_TIMES,
    SETS_TIMES,
    OLDER_SNAPSHOT,
    IDLE_SNAPSHOT,
    FINAL_SNAPSHOT,
    COPY_METHOD_COUNT
};

static inline void set_host_name(struct stage *s, int broker, const char *name)
{
    sim_disk_put_dir(disk_of(s, broker), "/proc");
    sim_disk_put_dir(disk_of(s, broker), "/proc/sys");
    sim_disk_put_dir(disk_of(s, broker), "/proc/sys/kernel");
    sim_disk_put(disk_of(s, broker), "/proc/sys/kernel/hostname", bytes_of(name));
}

static inline bool all_have(const struct stage *s, enum store_access access)
{
    for (int i = 0; i < s->cluster.count; i++) {
        if (store_access(node_core(s->cluster.brokers[i].node, 0)) != access) {
            return false;
        }
    }
    return true;
}

static inline uint64_t change_count(const struct stage *s)
{
    const struct bucket_counts counts = bucket_counts(s->model.bucket);

    return counts.requests[OBJECT_PUT] + counts.requests[OBJECT_DELETE];
}

/* Like alter(), but waits for the nodes to start. */
static inline void set(struct stage *s, const char *const *settings)
{
    WAIT(s, tiered_alter(&s->model, TIERED_TOPIC, settings) == KAFKA_NONE);
}

static inline void all_off(struct stage *s)
{
    for (int i = 0; i < s->cluster.count; i++) {
        power_off(s, i);
    }
}

static inline void all_on(struct stage *s)
{
    for (int i = 0; i < s->cluster.count; i++) {
        power_on(s, i);
    }
}

/* Replaces the directory with /backup. If it stays the same directory, only the files and the heartbeat can show that it is a copy. */
static inline void unpack(struct stage *s, int broker, const char *dir, bool may_be_same)
{
    if (may_be_same && draw_option(s->cluster.run, "same_directory", 50)) {
        sim_disk_copy_into(disk_of(s, broker), "/backup", dir);
    } else {
        sim_disk_copy(disk_of(s, broker), "/backup", disk_of(s, broker), dir);
    }
}

static inline void move_by_copying(struct stage *s, int broker)
{
    const char *dir = s->cluster.brokers[broker].disks == 0 ? "/data0" : "/data1";

    sim_disk_copy(disk_of(s, broker), dir, disk_of(s, broker), "/backup");
    unpack(s, broker, dir, true);
    set_host_name(s, broker, "new\n");
}

/* Stops the original, and leaves a copy of each of its directories on a machine with another name. */
static inline void copy_elsewhere(struct stage *s, enum copy_method method)
{
    all_off(s);
    for (int i = 0; i < s->cluster.count; i++) {
        sim_disk_touch(disk_of(s, i)); /* from here on, files have modification times */
    }
    all_on(s);
    archive(s, 1);
    run_for(s, 5 * SECOND_US);
    if (method != IDLE_SNAPSHOT) {
        all_off(s);
    }
    for (int i = 0; i < s->cluster.count; i++) {
        sim_disk_copy(disk_of(s, i), "/data0", disk_of(s, i), "/backup");
    }
    if (method == OLDER_SNAPSHOT) {
        all_on(s);
        for (int i = 0; i < 20; i++) {
            set(s, SETTINGS("segment.ms", i % 2 ? "7000000" : "8000000"));
        }
        archive(s, 1);
    }
    if (method == OLDER_SNAPSHOT || method == IDLE_SNAPSHOT) {
        run_for(s, method == IDLE_SNAPSHOT ? 2 * LONG_WATCH_US : 5 * SECOND_US);
        all_off(s);
        promises_free(s->cluster.promises);
        s->cluster.promises = promises_new();
    }
    for (int i = 0; i < s->cluster.count; i++) {
        unpack(s, i, "/data0", method != FINAL_SNAPSHOT);
        if (method == SETS_TIMES) {
            sim_disk_touch(disk_of(s, i));
        } else if (method >= OLDER_SNAPSHOT) {
            sim_disk_touch_one(disk_of(s, i), "/data0/clock");
        }
        set_host_name(s, i, "spare\n");
    }
    run_for(s, SECOND_US); /* the original's last requests arrive */
}

static inline void confirm(struct stage *s, bool is_offline)
{
    const struct command how = terminal(s);

    if (!is_offline) {
        const struct command_result r = command_run(&how, "remote reclaim --all" ORIGINAL);

        SCENARIO_CHECK(r.status == 0, "the reclaim fails: %s", r.err);
        return;
    }
    all_off(s);
    for (int i = 0; i < s->cluster.count; i++) {
        const struct command offline = {.machine = s->cluster.brokers[i].machine,
                                        .arena = how.arena};

        (void)sim_node_restart(offline.machine);
        SCENARIO_CHECK(command_run(&offline, "cluster restore --yes -d /data0").status == 0,
                       "the directory is not restored");
        (void)cluster_stage_up(&s->cluster, i);
    }
}

/* Makes the broker the one that writes the heartbeat. */
static inline void make_writer(struct stage *s, int broker)
{
    const struct command how = terminal(s);

    WAIT(s, command_run(&how, "partition move __remote_log_state -p 0 --onto %d,%d,%d" ORIGINAL,
                        broker, (broker + 1) % 3, (broker + 2) % 3)
                    .status == 0);
    WAIT(s, command_run(&how, "partition elect __remote_log_state" ORIGINAL).status == 0);
}
