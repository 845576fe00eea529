/* broker/cluster/directory_watch.c: works in rounds: visit all cores, then probe each directory on a lane of its own.
 *
 * PROBE    Every probe measures the space. After an error, and every STEP_ROUNDS while the directory is written, it also writes
 *          and syncs the directory's step (directory_roster.h). So an idle disk is not written.
 * HANG     Time is counted in rounds, so that a paused process does not lose its disks.
 * STALL    A round in which a directory has work but no progress makes its probe write. While that takes long, the other probes write too,
 *          to tell a slow disk from a slow machine. After any silence, a stall needs a longer one, for PATIENT_ROUNDS.
 * READS    The cache answers a probe's read, so only the stores' own reads show a hang. Building an index can take very long, so they
 *          never take a directory offline. A single read is timed only while it is the disk's oldest, so a long queue is no hang.
 *          While the read lane completes nothing, the probe writes, because that lane also writes the copies of moves.
 * SPACE    A store notices a full disk only when it writes, and then tries to free space for seconds. So the leaders of all cores
 *          leave once any store has lacked space for SHORTAGE_ROUNDS. That is not repeated until none has for RELIEF_ROUNDS.
 */
#include "broker/cluster/directory_watch.h"

#include "base/log.h"
#include "base/mem.h"
#include "broker/cluster/directory_check.h"
#include "broker/cluster/directory_roster.h"
#include "broker/cluster/rejoin.h"
#include "broker/config/log_dirs.h"
#include "broker/controller/registration.h"
#include "broker/image/config_view.h"
#include "broker/partition/partition_offline.h"
#include "broker/replica/raft_group_full_disk.h"

#include <stdio.h>

enum { ROUND_MS = 250, STEP_ROUNDS = 7, IDLE_ROUNDS = 2, WHY_BYTES = 160 };
enum {
    STALL_ROUNDS = 3,
    STALLS_PER_TIMEOUT = 40, /* STALL_ROUNDS at the default log.dir.failure.timeout.ms */
    PATIENCE_FACTOR = 3,
    PATIENCE_ROUNDS_MAX = 10 * 1000 / ROUND_MS,
    PATIENT_ROUNDS = 5 * 60 * 1000 / ROUND_MS
};
enum { SHORTAGE_ROUNDS = 3, LEAVE_ROUNDS = 8, RELIEF_ROUNDS = 30 * 1000 / ROUND_MS };

struct probe {
    struct core_job job;
    const struct node *node;
    struct env_lane *lane;
    int directory;
    struct store_activity now, probed; /* of all cores: in this round, and at the last write */
    bool is_full, is_running, is_marker_removed;
    uint64_t progress; /* store_activity.progress in the last round */
    /* Numbers of rounds: the last probe, the last that wrote, the last that wrote within its round, the last progress, the last silence. */
    int64_t started, written, responded, progressed, lagged;
    int64_t patience; /* rounds; a multiple of the longest recent silence */
    uint64_t reads;   /* store_activity.reads in the last round */
    int64_t read;     /* the last round in which a read ended, or none ran */
    struct pending_read oldest_read;
    int64_t became_oldest; /* the round in which it did */
    /* The last round with space, the last without, and the one in which the leaders began to leave, or 0. */
    int64_t had_space, lacked_space, left;
    bool reads_hang;
    bool cores_pause; /* the cores have been told of a stall */
    /* Lent to the job. */
    bool writes;
    bool removes_marker;
    struct identity member;
    struct env_disk_space space;
    enum err err;
    char why[WHY_BYTES];
};

struct directory_watch {
    struct core *core;
    struct timer timer;
    struct core_collect collect;
    int64_t round;
    uint32_t stalled; /* a bit for each directory; constant during a round */
    bool is_accepted;
    struct roster_file saving; /* lent to the home's probe */
    struct probe probes[];
};

/* ---- failure ---- */

static void round_now(struct directory_watch *w)
{
    if (timer_pending(&w->timer)) {
        timer_wheel_cancel(&w->core->timers, &w->timer);
        core_timer(w->core, &w->timer, 0);
    }
}

static void set_stalled(const struct probe *p, bool is_stalled)
{
    struct directories *all = p->node->directories;

    mutex_lock(&all->lock);
    all->at[p->directory].status.is_stalled = is_stalled;
    mutex_unlock(&all->lock);
}

static void take_offline(struct directory_watch *w, int at, const char *why)
{
    const struct node *n = w->core->node;
    struct directories *all = n->directories;
    bool has_place = false;

    log_error("a log directory has failed, and is offline until the next startup",
              "path=%s reason=\"%s\"", directory_path(n, at), why);
    mutex_lock(&all->lock);
    all->at[at].status.is_offline = true;
    for (int i = 0; i < all->count; i++) {
        has_place = has_place || (all->at[i].takes_replicas && !all->at[i].status.is_offline);
    }
    mutex_unlock(&all->lock);
    if (at == DIRECTORY_HOME || !has_place) {
        rejoin_give_up(w->core, at == DIRECTORY_HOME ? "the disk with the metadata has failed"
                                                     : "all log directories have failed");
    } else {
        round_now(w);
    }
}

/* ---- stalls ---- */

/* Returns the round since which the directory has completed nothing, or the current one. */
static int64_t silent_since(const struct directory_watch *w, const struct probe *p)
{
    const struct directory_status s = directory_status(p->node, p->directory);

    return p->is_running && !s.is_offline && !s.is_stalled ? MAX(p->started, p->progressed)
                                                           : w->round;
}

/* True if a quick write to this directory would show that another one is stalled. */
static bool is_needed_for_comparison(const struct directory_watch *w, const struct probe *p)
{
    for (int i = 0; i < directory_count(p->node); i++) {
        const int64_t since = silent_since(w, &w->probes[i]);

        if (since < w->round && since >= p->responded) {
            return true;
        }
    }
    return false;
}

static bool share_file_system(const struct probe *a, const struct probe *b)
{
    const uint64_t device = directory_status(a->node, a->directory).space.device;

    return device != 0 && device == directory_status(b->node, b->directory).space.device;
}

/* Call when the directory has completed something after so many rounds. */
static void note_silence(const struct directory_watch *w, struct probe *p, int64_t rounds)
{
    const int64_t patience = MIN(PATIENCE_FACTOR * rounds, (int64_t)PATIENCE_ROUNDS_MAX);

    if (patience > STALL_ROUNDS) {
        p->patience = MAX(patience, w->round - p->lagged < PATIENT_ROUNDS ? p->patience : 0);
        p->lagged = w->round;
    }
}

static void look_for_stall(struct directory_watch *w, struct probe *p, int64_t timeout_ms)
{
    const int64_t since = silent_since(w, p);
    const int64_t least = MAX(timeout_ms / STALLS_PER_TIMEOUT / ROUND_MS, (int64_t)STALL_ROUNDS);
    bool other_responds = false;

    for (int i = 0; i < directory_count(p->node); i++) {
        other_responds = other_responds ||
                         (w->probes[i].responded > since && !share_file_system(p, &w->probes[i]));
    }
    p->patience = w->round - p->lagged < PATIENT_ROUNDS ? p->patience : 0;
    if (other_responds && w->round - since >= MAX(p->patience, least)) {
        log_warn("a log directory does not respond, so its replicas pause", "path=%s",
                 directory_path(p->node, p->directory));
        set_stalled(p, true);
        round_now(w);
    }
}

static void end_stall(const struct probe *p)
{
    log_info("a log directory responds again", "path=%s", directory_path(p->node, p->directory));
    set_stalled(p, false);
}

static bool oldest_read_hangs(const struct directory_watch *w, struct probe *p, int64_t timeout_ms)
{
    const struct pending_read *r = &p->now.oldest_read;

    if (r->since_us == 0 || r->since_us != p->oldest_read.since_us || r->id != p->oldest_read.id) {
        p->oldest_read = *r;
        p->became_oldest = w->round;
        return false;
    }
    return (w->round - p->became_oldest) * ROUND_MS - (int64_t)r->extra_ms >= timeout_ms;
}

static void watch_reads(const struct directory_watch *w, struct probe *p, int64_t timeout_ms)
{
    const bool one_hangs = oldest_read_hangs(w, p, timeout_ms);

    if (!p->now.is_reading || p->now.reads != p->reads) {
        p->reads = p->now.reads;
        p->read = w->round;
        p->reads_hang = p->reads_hang && one_hangs; /* if not, the next probe ends the stall */
    }
    const bool all_hang = p->now.has_readers && (w->round - p->read) * ROUND_MS >= timeout_ms;

    if (!p->reads_hang && (one_hangs || all_hang)) {
        log_warn("a read from a log directory hangs, so its replicas pause", "path=%s",
                 directory_path(p->node, p->directory));
        p->reads_hang = true;
        set_stalled(p, true);
    }
}

/* ---- lack of space ---- */

static void watch_space(const struct directory_watch *w, struct probe *p)
{
    if (!p->now.lacks_space) {
        p->had_space = w->round;
        p->left = w->round - p->lacked_space < RELIEF_ROUNDS ? p->left : 0;
        return;
    }
    p->lacked_space = w->round;
    if (p->left == 0 && w->round - p->had_space >= SHORTAGE_ROUNDS) {
        log_warn("a log directory lacks space, so its leaders move", "path=%s",
                 directory_path(p->node, p->directory));
        p->left = w->round;
    }
}

/* ---- probes ---- */

static bool is_failure(enum err e)
{
    return e != OK && e != ERR_NOSPACE && e != ERR_NOMEM && e != ERR_LIMIT;
}

static enum err try_once(struct probe *p)
{
    const struct node *n = p->node;
    const char *path = directory_path(n, p->directory);

    TRY(env_space(n->env, path, &p->space));
    TRY(p->removes_marker ? directory_unconfirm(n->env, path) : OK);
    if (!p->writes) {
        return OK;
    }
    return p->directory == DIRECTORY_HOME
               ? roster_write(n->env, path, &n->directories->watch->saving)
               : roster_stamp(n->env, path, &p->member);
}

static void run_probe(struct env_job *job)
{
    struct probe *p = CONTAINER_OF(job, struct probe, job.job);

    p->err = try_once(p);
    p->err = is_failure(p->err) ? try_once(p) : p->err;
    (void)snprintf(p->why, sizeof(p->why), "%s", p->err == OK ? "" : err_cause(p->err));
}

static void probed(struct core *c, struct core_job *job)
{
    struct probe *p = CONTAINER_OF(job, struct probe, job);
    struct directories *all = c->node->directories;

    p->is_running = false;
    p->responded = p->writes && p->started == all->watch->round ? p->started : p->responded;
    p->is_marker_removed |= p->removes_marker && p->err == OK;
    note_silence(all->watch, p, all->watch->round - p->started);
    if (directory_status(c->node, p->directory).is_stalled && !p->reads_hang) {
        end_stall(p);
    }
    mutex_lock(&all->lock);
    all->at[p->directory].status.space = p->space;
    mutex_unlock(&all->lock);
    if (is_failure(p->err) && !directory_status(c->node, p->directory).is_offline) {
        take_offline(all->watch, p->directory, p->why);
    } else if (p->err == OK && p->writes && p->directory == DIRECTORY_HOME) {
        all->roster->saved = all->watch->saving;
    } else if (p->err == OK && p->writes) {
        all->roster->members[p->directory] = p->member;
    }
}

static void start_probe(struct directory_watch *w, struct probe *p)
{
    const struct directory_roster *r = p->node->directories->roster;

    const bool is_lane_silent = w->round - MAX(p->read, p->written) >= STALL_ROUNDS;

    p->writes = p->now.errors != p->probed.errors || is_lane_silent ||
                (w->round - p->written >= STEP_ROUNDS && p->now.writes != p->probed.writes) ||
                (p->now.is_waiting && p->progressed < w->round) || is_needed_for_comparison(w, p);
    /* Otherwise this home could later displace its own successor. */
    p->removes_marker = r->is_home_confirmed && !p->is_marker_removed &&
                        !directories_await_adoption(p->node) && !registration_is_awaited(w->core);
    if (p->directory == DIRECTORY_HOME) {
        p->writes = roster_next(r, &w->saving) || p->writes;
    } else {
        p->member = r->members[p->directory];
        p->member.step = roster_step(&r->saved, p->member.directory_id) + 1;
    }
    if (p->writes) {
        p->probed = p->now;
        p->written = w->round;
    } else if (w->round - p->started < IDLE_ROUNDS) {
        return;
    }
    p->is_running = true;
    p->started = w->round;
    p->job = (struct core_job){.job = {.run = run_probe, .home = w->core->poller}, .done = probed};
    env_job_submit(w->core->env, p->lane, &p->job.job);
}

/* ---- rounds ---- */

static bool visit(struct core *on, struct core_collect *t)
{
    struct directory_watch *w = CONTAINER_OF(t, struct directory_watch, collect);

    for (int i = 0; i < directory_count(on->node); i++) {
        const struct store *s = directory_store(on, i);
        struct probe *p = &w->probes[i];

        if (s != NULL && i != DIRECTORY_HOME && directory_status(on->node, i).is_offline) {
            (void)partitions_take_offline(on, i); /* without memory, the next round tries again */
        } else if (s != NULL) {
            const struct store_activity a = store_activity(s);

            if (p->cores_pause || (w->stalled >> i & 1) != 0) {
                partitions_set_stalled(on, i,
                                       (w->stalled >> i & 1) == 0 ? STALL_OVER
                                       : p->cores_pause           ? STALL_LASTS
                                                                  : STALL_BEGINS);
            }
            if (p->left != 0 && w->round - p->left < LEAVE_ROUNDS) {
                raft_groups_leave_directory(on, i, w->round == p->left);
            }
            if (a.oldest_read.since_us != 0 &&
                (p->now.oldest_read.since_us == 0 ||
                 a.oldest_read.since_us < p->now.oldest_read.since_us)) {
                p->now.oldest_read = a.oldest_read;
            }
            p->now.lacks_space |= a.lacks_space;
            p->now.progress += a.progress;
            p->now.is_waiting |= a.is_waiting;
            p->now.writes += a.writes;
            p->now.errors += a.errors;
            p->now.logs += a.logs;
            p->now.reads += a.reads;
            p->now.is_reading |= a.is_reading;
            p->now.has_readers |= a.has_readers;
            p->now.has_given_up |= a.has_given_up;
            p->is_full |= store_is_full(s);
        }
    }
    return false;
}

static void visited(struct core_collect *t)
{
    struct directory_watch *w = CONTAINER_OF(t, struct directory_watch, collect);
    struct directories *all = w->core->node->directories;
    const int64_t timeout_ms = config_i64(w->core->config, CONFIG_LOG_DIR_FAILURE_TIMEOUT_MS);

    w->round++;
    core_timer(w->core, &w->timer, (uint64_t)ROUND_MS * US_PER_MS);
    for (int i = 0; i < all->count; i++) {
        struct probe *p = &w->probes[i];

        if (directory_status(p->node, i).is_offline) {
            continue;
        }
        mutex_lock(&all->lock);
        /* The metadata log would make a new topic uneven. */
        all->at[i].status.logs = p->now.logs - (i == DIRECTORY_HOME && p->now.logs > 0);
        all->at[i].status.is_full = p->is_full;
        mutex_unlock(&all->lock);
        p->cores_pause = (w->stalled >> i & 1) != 0;
        p->progressed = p->now.progress != p->progress ? w->round : p->progressed;
        p->progress = p->now.progress;
        watch_reads(w, p, timeout_ms);
        watch_space(w, p);
        if (p->now.has_given_up) {
            take_offline(
                w, i,
                "its journal cannot be written, or an unused copy of a replica cannot be removed");
        } else if (!p->is_running) {
            start_probe(w, p);
        } else if ((w->round - p->started - 1) * ROUND_MS >= timeout_ms) {
            set_stalled(p, true);
            take_offline(w, i, "it has not responded within log.dir.failure.timeout.ms");
        } else {
            look_for_stall(w, p, timeout_ms);
        }
    }
}

static void begin_round(struct timer *t)
{
    struct directory_watch *w = CONTAINER_OF(t, struct directory_watch, timer);

    if (w->core->stop_begun) {
        return;
    }
    if (registration_refuses_disks(w->core)) {
        rejoin_give_up(w->core,
                       directories_await_adoption(w->core->node)
                           ? "the cluster does not know this node's directories: mount the right "
                             "disks, or empty them"
                           : "the cluster knows this node with other disks: mount them, or if they "
                             "are all lost, create the file 'new-disk' in each directory");
    }
    w->stalled = 0;
    for (int i = 0; i < directory_count(w->core->node); i++) {
        w->stalled |= directory_status(w->core->node, i).is_stalled ? 1U << i : 0;
        w->probes[i].now = (struct store_activity){0};
        w->probes[i].is_full = false;
    }
    w->collect = (struct core_collect){.visit = visit, .done = visited};
    core_collect_start(w->core, &w->collect);
}

/* ---- hooks ---- */

bool directory_watch_is_accepted(const struct node *n)
{
    return n->directories->watch != NULL && n->directories->watch->is_accepted;
}

bool directory_watch_reads_hang(const struct node *n, int directory)
{
    return n->directories->watch != NULL && n->directories->watch->probes[directory].reads_hang;
}

void directory_watch_image_changed(struct core *c, const struct image *old)
{
    struct directories *all = c->node->directories;

    (void)old;
    if (all == NULL || c->index != 0) {
        return;
    }
    if (directories_await_adoption(c->node) && all->watch != NULL && !c->node->rejoins &&
        c->peers != NULL && registration_is_known(c)) {
        all->watch->is_accepted = true;
        c->node->rejoins = true;
        mailbox_signal(c);
        if (c->node->options.owner != NULL) {
            env_wake(c->env, c->node->options.owner);
        }
    }
    enum config_level from;
    const struct config_view view = config_view_of(c->config, c->image);
    const struct bytes list = config_view_text(&view, CONFIG_CORDONED_LOG_DIRS, &from);

    mutex_lock(&all->lock);
    for (int i = 0; i < all->count; i++) {
        all->at[i].status.is_cordoned = log_dirs_has(list, BYTES("*")) ||
                                        log_dirs_has(list, bytes_of(directory_path(c->node, i)));
    }
    mutex_unlock(&all->lock);
}

enum err directory_watch_open(struct core *c)
{
    struct directories *all = c->node->directories;

    if (all == NULL || c->index != 0) {
        return OK;
    }
    struct directory_watch *w =
        mem_zalloc(1, sizeof(*w) + (size_t)all->count * sizeof(w->probes[0]));

    if (w == NULL) {
        return fail(ERR_NOMEM, "out of memory for watching the log directories");
    }
    all->watch = w; /* directories_free() frees it, when no event points to it any more */
    w->core = c;
    for (int i = 0; i < all->count; i++) {
        w->probes[i] = (struct probe){.node = c->node, .directory = i};
        TRY(env_lane_new(c->env, "probe", 1, &w->probes[i].lane));
    }
    directory_watch_image_changed(c, NULL);
    w->timer.fire = begin_round;
    core_timer(c, &w->timer, 0);
    return OK;
}

void directory_watch_release(struct core *c)
{
    const struct directories *all = c->node->directories;

    if (all == NULL || all->watch == NULL || c->index != 0) {
        return;
    }
    timer_wheel_cancel(&c->timers, &all->watch->timer);
    for (int i = 0; i < all->count; i++) {
        if (i == DIRECTORY_HOME || !all->at[i].status.is_stalled) {
            env_lane_free(c->env, all->watch->probes[i].lane);
            all->watch->probes[i].lane = NULL;
        }
    }
}

void directory_watch_end_probes(const struct node *n)
{
    for (int i = 0; n->directories->watch != NULL && i < directory_count(n); i++) {
        env_lane_free(n->env, n->directories->watch->probes[i].lane);
    }
}
