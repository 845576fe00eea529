/* broker/node_data.c: checks and locks the directories, starts their stores, and opens the metadata and then all other logs. 
 *
 * ORDER    The journals of the home are removed last, when all logs are open and the other directories are recovered.
 */
#include "broker/node_data.h"

#include "base/log.h"
#include "broker/cluster/directory_setup.h"
#include "broker/cluster/history_keeper.h"
#include "broker/cluster/rejoin.h"
#include "broker/config/config_value.h"
#include "broker/config/journal_size.h"
#include "broker/core/directories.h"
#include "broker/core/memory_held.h"
#include "broker/core/module.h"
#include "broker/image/image.h"
#include "broker/metadata/metadata.h"
#include "broker/node_modules.h"
#include "broker/partition/maintenance.h"
#include "broker/replica/raft_group.h"
#include "storage/store.h"

#include <stdio.h>

enum {
    READ_LANE_WIDTH_MIN = 4,
    SLOW_LANE_WIDTH = 1,
    JOURNAL_FILE_BYTES = 8 << 20,
};

uint64_t node_data_journal_bytes(const struct node *n, uint64_t disk_bytes)
{
    const uint64_t bytes = (uint64_t)config_i64(n->config, CONFIG_WEIR_JOURNAL_BYTES);

    return config_is_set(n->config, CONFIG_WEIR_JOURNAL_BYTES)
               ? bytes
               : journal_size_of(bytes, n->core_count, n->options.memory_bytes, disk_bytes);
}

static void store_state(void *context, enum err e)
{
    struct core *c = context;

    if (e == OK) {
        if (c->disk_why[0] != '\0') {
            log_warn("disk recovered", "core=%d", c->index);
        }
        c->disk_why[0] = '\0';
    } else if (e == ERR_NOMEM) {
        log_error("the kernel has no memory for a write",
                  "core=%d detail=\"%s\" do=\"raise the container's memory; the write is retried\"",
                  c->index, err_cause(e));
        raft_groups_disk_refuses(c);
    } else {
        (void)snprintf(c->disk_why, sizeof(c->disk_why), "%s", err_cause(e));
        log_error("disk failed", "core=%d error=%s detail=\"%s\"", c->index, err_name(e),
                  err_cause(e));
        if (e == ERR_NOSPACE) {
            maintenance_make_room(c);
        }
        raft_groups_disk_refuses(c);
    }
}

static enum err store_start(struct node *n, struct core *c, int directory)
{
    const struct directory *d = directory == DIRECTORY_HOME ? NULL : &n->directories->at[directory];
    const int count = directory_count(n);
    struct env_disk_space space;
    const uint64_t disk_bytes =
        env_space(n->env, directory_path(n, directory), &space) == OK ? space.total_bytes : 0;
    struct store_config config = {
        .env = n->env,
        .home = c->poller,
        .data_dir = directory_path(n, directory),
        .core = c->index,
        .memory_bytes_max = memory_shares_beside(n, 0).log_bytes / (size_t)count,
        .memory = c->memory,
        .files_max = n->descriptors.segments,
        .journal_bytes_max = node_data_journal_bytes(n, disk_bytes),
        .bypass_bytes = (uint64_t)config_i64(n->config, CONFIG_WEIR_STREAM_BYTES),
        .clock = n->clock.at_start,
        .upgrade = n->clock.upgrade,
        .erases_trimmed = true,
        .erase_delay_us = config_us(n->config, CONFIG_WEIR_ERASE_DELAY_MS),
        .scrub_bytes_per_second = (uint64_t)config_i64(n->config, CONFIG_WEIR_SCRUB_RATE),
        .scrub_interval_us = config_us(n->config, CONFIG_WEIR_SCRUB_INTERVAL_MS),
        .recovery = d == NULL ? n->recovery : d->recovery,
        .read_lane = d == NULL ? n->read_lane : d->read_lane,
        .slow_lane = d == NULL ? n->slow_lane : d->slow_lane,
        .on_state = store_state,
        .context = c,
    };

    struct store *s;

    config.clock.logs = c->index == 0 && d == NULL;
    TRY(store_new(&config, &s));
    c->store = d == NULL ? s : c->store;
    if (n->directories != NULL) {
        n->directories->cores[c->index].stores[directory] = s;
    }
    return OK;
}

/* Divides the descriptors of segments among the directories. Their journals, and what that leaves too small, cost connections. */
static void share_descriptors(struct node *n)
{
    struct descriptors *d = &n->descriptors;
    const int count = directory_count(n), each = MAX(d->segments / count, (int)STORE_FILES_MIN);

    if (count > 1 && d->connections != SIZE_MAX) {
        const int per_core = each * count - d->segments + (count - 1) * STORE_FILES_BESIDE;
        const size_t journals =
            STORE_JOURNALS * (size_t)(node_data_journal_bytes(n, UINT64_MAX) / JOURNAL_FILE_BYTES +
                                      STORE_FILES_BESIDE);

        d->connections -=
            MIN((size_t)MAX(per_core, 0) * (size_t)n->core_count + (size_t)(count - 1) * journals,
                d->connections / 2);
        d->segments = each;
    }
}

static enum err stores_start(struct node *n)
{
    share_descriptors(n);
    for (int k = 0; k < directory_count(n); k++) {
        for (int i = 0; i < n->core_count && !directory_status(n, k).is_offline; i++) {
            TRY(store_start(n, n->cores[i], k));
        }
    }
    return OK;
}

/* A full disk must not keep a node from starting: then the count is written when it stops. */
static enum err unclean_end_count(struct node *n, struct identity *id)
{
    enum err e = identity_count_unclean_end(n->env, n->data_dir, id);

    if (e != ERR_NOSPACE) {
        return e;
    }
    id->unclean_ends++;
    n->ends_unsaved = true;
    log_warn(
        "the disk is full: the leader epoch increase after an unclean shutdown will be saved at "
        "shutdown",
        "dir=%s", n->data_dir);
    return OK;
}

void node_data_save_unclean_end(const struct node *n)
{
    struct identity id;
    enum err e = identity_open(n->env, n->data_dir, n->broker_id,
                               config_text(n->config, CONFIG_CLUSTER_ID), &id);

    e = e == OK ? identity_count_unclean_end(n->env, n->data_dir, &id) : e;
    if (e != OK) {
        log_warn("cannot save the leader epoch increase: running consumers may need a restart",
                 "reason=\"%s\"", err_crumb());
    }
}

static enum err parts_open(struct core *c)
{
    for (int i = 0; i < c->node->part_count; i++) {
        if (c->node->parts[i].open != NULL) {
            TRY(c->node->parts[i].open(c));
        }
    }
    return OK;
}

/* Nodes that begin a cluster together give it the same name. It is written with the count of starts. */
static void name_cluster(const struct node *n, struct identity *id)
{
    if (n->options.voter_count > 0 && node_has_others(n) && id->starts == 0 &&
        config_text(n->config, CONFIG_CLUSTER_ID).len == 0) {
        uuid_text(voters_cluster_id(n->options.voters, n->options.voter_count), id->cluster_id);
    }
    if (n->options.seeds_begin != NULL && id->starts == 0 &&
        config_text(n->config, CONFIG_CLUSTER_ID).len == 0) {
        uuid_text(*n->options.seeds_begin, id->cluster_id);
    }
}

/* A directory that was offline can have journals although the node stopped cleanly. */
static bool has_old_journals(const struct node *n)
{
    for (int i = 0; i < directory_count(n); i++) {
        if (directory_recovery(n, i) != NULL && store_recover_unclean(directory_recovery(n, i))) {
            return true;
        }
    }
    return false;
}

/* What startup knows about the directory with the metadata. */
struct home {
    struct identity id;
    enum copy_kind kind;
    bool is_new;
};

static enum err identify(struct node *n, struct home *home)
{
    struct core *zero = n->cores[0];
    struct identity id;

    TRY(identity_open(n->env, n->data_dir, n->broker_id, config_text(n->config, CONFIG_CLUSTER_ID),
                      &id));
    name_cluster(n, &id);
    n->directory_id = id.directory_id;
    n->founder = id.founder;
    n->quorum_term = id.quorum_term;
    n->is_quorum_source = id.is_quorum_source;
    n->incarnation = env_random(n->env);
    memcpy(n->cluster_id, id.cluster_id, sizeof(n->cluster_id));
    n->options.clustered = n->options.clustered || id.starts > 0;
    (void)core_act_as(zero);
    TRY(history_keeper_load(n, (uint32_t)id.starts));
    TRY(directories_open(n, &id, home->kind));
    TRY(copy_check_end(n->env, n->data_dir, &id, home->kind));
    copy_check_forget(n->env, n->data_dir, home->kind);
    /* It is counted only now, so that refused startups raise no leader epochs. */
    n->had_unclean_end = has_old_journals(n);
    TRY(n->had_unclean_end ? unclean_end_count(n, &id) : OK);
    n->unclean_ends = id.unclean_ends;
    home->id = id;
    return OK;
}

static enum err logs_open(struct node *n, struct home *home)
{
    struct identity *id = &home->id;
    struct core *zero = n->cores[0];

    TRY(clock_file_open(zero));
    TRY(stores_start(n));
    TRY(metadata_open(zero, bytes_of(id->cluster_id)));
    /* A new home may have fetched only a snapshot before it adopts directories with replaced replicas. */
    if (id->adoption != 0 && image_version(zero->image) > 0) {
        store_recover_note_snapshot(n->recovery);
    }
    if (n->repairs) {
        node_modules_install_repair(n);
        store_recover_keep_others(n->recovery);
    } else if (!home->is_new && id->set_aside_term == id->quorum_term) {
        TRY(copy_check_metadata(n));
    }
    if (n->options.clustered) {
        TRY(identity_count_start(n->env, n->data_dir, id));
        n->starts = (uint32_t)id->starts;
    }
    for (int i = 0; i < n->core_count; i++) {
        struct core *c = n->cores[i];
        (void)core_act_as(c);
        if (c != zero) {
            c->image = image_ref(zero->image);
        }
        TRY(parts_open(c));
    }
    rejoin_set_aside(n, id);
    return OK;
}

/* The index of the journals stays in memory while the logs open. What does not fit in the room of the buffers counts as state, so that
 * the logs move more of their producers to disk. */
static enum err logs_open_charged(struct node *n, struct home *home)
{
    size_t bytes = 0;

    TRY(identify(n, home));
    for (int i = 0; i < directory_count(n); i++) {
        struct store_recovery *r = directory_recovery(n, i);

        if (r != NULL) { /* no client is connected, so their descriptors are free */
            store_recover_lend_files(r, n->descriptors.connections / (size_t)directory_count(n));
            bytes += store_recover_bytes(r);
        }
    }
    const size_t room = n->memory.total_bytes - memory_budget_safe_bytes(&n->memory);
    struct memory_account buffer, state;

    memory_account_open(&buffer, &n->memory, MEMORY_JOURNAL);
    memory_account_open(&state, &n->memory, MEMORY_PARTITIONS);
    memory_charge(&buffer, MIN(bytes, room));
    memory_charge(&state, bytes - buffer.bytes);
    const enum err e = logs_open(n, home);

    memory_account_close(&buffer);
    memory_account_close(&state);
    return e;
}

void node_data_follow_level(struct core *c)
{
    if (c->store != NULL && c->image != NULL && image_allows(c->image, FEATURE_LEVEL_8)) {
        core_for_each_store (c, store) {
            store_witness_starts(store);
        }
    }
}

enum err node_data_open(struct node *n)
{
    struct home home;

    TRY(identity_check(n->env, n->data_dir, n->broker_id, config_text(n->config, CONFIG_CLUSTER_ID),
                       &home.id));
    TRY(copy_check_if_copied(n->env, n->data_dir, &home.id, &home.kind));
    TRY(copy_check_accept(n->env, n->data_dir, &home.id, home.kind));
    home.is_new = uuid_is_zero(home.id.directory_id) && home.kind == COPY_NONE;
    TRY(env_lane_new(n->env, "read", MAX(n->core_count, (int)READ_LANE_WIDTH_MIN), &n->read_lane));
    TRY(env_lane_new(n->env, "slow", SLOW_LANE_WIDTH, &n->slow_lane));
    enum err e = store_recover(n->env, n->data_dir, &n->recovery);
    if (e == ERR_EXISTS) {
        return fail(e,
                    "another broker uses the data directory %s: stop it, or choose another "
                    "directory with --data",
                    n->data_dir);
    }
    TRY(e);
    e = logs_open_charged(n, &home);
    (void)core_act_as(NULL);
    TRY(e);
    for (int i = 0; i < n->core_count; i++) {
        node_data_follow_level(node_core(n, i));
    }
    TRY(directories_end_recovery(n));
    struct store_recovery *r = n->recovery;
    n->recovery = NULL;
    return store_recover_end(r);
}
