/* broker/partition/directory_moves.c: the queue of a core's moves, and the throttle.
 *
 * A request only records where the replica should be. A later turn starts, replaces or cancels its move. A move is prepared without
 * waiting for its turn, because only then does it survive a restart. The lowest bit of its id is its origin.
 */
#include "broker/partition/directory_moves.h"

#include "base/log.h"
#include "base/mem.h"
#include "broker/core/directory_wishes.h"
#include "broker/image/balancer_intents.h"
#include "broker/image/config_view.h"
#include "broker/partition/partition_offline.h"
#include "storage/move/plog_move.h"

#include <stdio.h>

enum { PAUSED_POLL_US = 1000, POLL_US = 20 * 1000, SWEEP_US = 500 * 1000, PIECES_PER_SECOND = 8 };
enum { OPERATOR_PIN_S = 24 * 3600, BALANCER_PIN_S = 3600 };

/* Kept until the replica is gone. */
struct placement {
    struct map_link link;
    struct list_link queue_link;
    struct list *queue; /* NULL if nothing is to be done */
    struct plog_key key;
    uint64_t replica_id;
    int wanted;
    enum move_origin origin;
    int64_t id; /* of the next move */
    struct plog_move *move;
    int target; /* of `move` */
    uint64_t pinned_until_us;
    char error[MOVE_ERROR_BYTES];
};

struct directory_moves {
    struct core *core;
    struct map placements;
    struct list unprepared, prepared; /* the first of each is at work */
    struct timer timer;
    bool is_woken;
    uint64_t sweep_us;
};

static struct core_directories *own_of(const struct core *c)
{
    return &c->node->directories->cores[c->index];
}

static uint64_t hash_of(const struct plog_key *key)
{
    return bytes_hash((struct bytes){key->topic_id.at, sizeof(key->topic_id.at)},
                      (uint64_t)key->partition);
}

static bool has_key(const struct map_link *link, const void *key)
{
    const struct plog_key *a = &CONTAINER_OF(link, const struct placement, link)->key, *b = key;

    return a->partition == b->partition && uuid_equal(a->topic_id, b->topic_id);
}

static struct placement *find(const struct directory_moves *all, const struct plog_key *key)
{
    struct map_link *link =
        all == NULL ? NULL : map_find(&all->placements, hash_of(key), has_key, key);

    return link == NULL ? NULL : CONTAINER_OF(link, struct placement, link);
}

static struct partition *partition_of(const struct directory_moves *all, const struct placement *x)
{
    struct partition *p = partition_find(all->core, &x->key.topic_id, x->key.partition);

    return p != NULL && p->replica.id == x->replica_id ? p : NULL;
}

static void enqueue(struct directory_moves *all, struct placement *x, struct list *queue)
{
    if (x->queue != NULL) {
        list_remove(x->queue, &x->queue_link);
    }
    x->queue = queue;
    if (queue != NULL) {
        list_add_last(queue, &x->queue_link);
    }
    ASSERT(all != NULL);
    own_of(all->core)->move_stats.pending = all->unprepared.len + all->prepared.len;
    all->is_woken = true;
}

static void wake(void *context)
{
    ((struct directory_moves *)context)->is_woken = true;
}

static int64_t draw_id(const struct core *c, enum move_origin origin)
{
    return (int64_t)(env_random(c->env) >> 2 << 1 | (uint64_t)origin);
}

/* ---- the throttle ---- */

static uint64_t rate_of(const struct core *c, enum move_origin origin)
{
    const struct config_view view = config_view_of(c->config, c->image);
    const int64_t rate =
        config_view_i64(&view, CONFIG_REPLICA_ALTER_LOG_DIRS_IO_MAX_BYTES_PER_SECOND);
    const int64_t of_balancer = origin == MOVE_BY_BALANCER ? image_intent_throttle(c->image) : 0;

    return (uint64_t)(of_balancer > 0 ? MIN(rate, of_balancer) : rate);
}

/* Adds to the node's debt, and returns the microseconds until it is paid, at most POLL_US. */
static uint64_t charge(const struct core *c, uint64_t rate, uint64_t bytes)
{
    struct directories *all = c->node->directories;
    struct move_debt *d = &all->move_debt;

    mutex_lock(&all->lock);
    const uint64_t now_us = MAX(c->now_us, d->at_us);
    const double paid = (double)rate * (double)(now_us - d->at_us) / US_PER_S;

    d->bytes += bytes; /* they were copied during that time */
    if (paid >= 1) {
        d->bytes -= (uint64_t)MIN(paid, (double)d->bytes);
        d->at_us = now_us;
    }
    const uint64_t wait_us = rate == 0 ? POLL_US : d->bytes * US_PER_S / rate;

    mutex_unlock(&all->lock);
    return MIN(wait_us, (uint64_t)POLL_US);
}

/* ---- one move ---- */

static void note_failure(const struct partition *p, struct placement *x, const char *why)
{
    (void)snprintf(x->error, sizeof(x->error), "%.159s", why);
    own_of(p->core)->move_stats.failed++;
    log_warn("cannot move a replica to another directory",
             "topic=%.*s partition=%d to=%s cause=\"%s\"", BYTES_ARG(p->topic), p->key.partition,
             directory_path(p->core->node, x->target), why);
}

static void pin(const struct core *c, struct placement *x)
{
    x->pinned_until_us =
        c->now_us +
        (uint64_t)(x->origin == MOVE_BY_OPERATOR ? OPERATOR_PIN_S : BALANCER_PIN_S) * US_PER_S;
}

static void start(struct directory_moves *all, struct placement *x)
{
    const struct partition *p = partition_of(all, x);
    struct store *to = directory_store(all->core, x->wanted);

    x->target = x->wanted;
    if (p != NULL && (to == NULL || plog_is_offline(p->log))) {
        note_failure(p, x, "a directory is offline");
    } else if (p != NULL && to != plog_store(p->log) &&
               plog_move_new(&(struct plog_move_config){p->log, to, x->id, wake, all}, &x->move) !=
                   OK) {
        note_failure(p, x, "out of memory");
    }
    if (x->move == NULL) {
        enqueue(all, x, NULL);
    }
}

/* Frees the move if it has ended or is no longer wanted. */
static void review(struct directory_moves *all, struct placement *x)
{
    const enum plog_move_state state = plog_move_check(x->move);
    struct partition *p = partition_of(all, x);

    if (state == MOVE_COMMITTING || (state < MOVE_DONE && p != NULL && x->wanted == x->target)) {
        return;
    }
    if (p != NULL && state == MOVE_DONE) {
        own_of(all->core)->move_stats.finished++;
        log_info("moved a replica to another directory", "topic=%.*s partition=%d to=%s",
                 BYTES_ARG(p->topic), p->key.partition, directory_path(p->core->node, x->target));
    } else if (p != NULL && state > MOVE_DONE) {
        note_failure(p, x, plog_move_error(x->move));
    }
    plog_move_free(x->move);
    x->move = NULL;
    x->id = draw_id(all->core, x->origin);
    pin(all->core, x);
    enqueue(all, x, x->wanted == x->target ? NULL : &all->unprepared);
    if (p != NULL && state == MOVE_UNSURE) {
        (void)partition_take_offline(p); /* its log refuses everything even if this fails */
    }
}

/* ---- the queues ---- */

static void prepare_first(struct directory_moves *all)
{
    struct placement *x = CONTAINER_OF(all->unprepared.head.next, struct placement, queue_link);

    if (x->move == NULL) {
        start(all, x);
    }
    if (x->move != NULL) {
        plog_move_step(x->move, 0);
        if (plog_move_check(x->move) == MOVE_READY) {
            enqueue(all, x, &all->prepared);
        }
        review(all, x);
    }
}

/* Returns the time until the next step, unless a job ends first. */
static uint64_t continue_first(struct directory_moves *all)
{
    struct placement *x = CONTAINER_OF(all->prepared.head.next, struct placement, queue_link);
    const struct core *c = all->core;
    const uint64_t rate = rate_of(c, x->origin), written = plog_move_take_written(x->move);
    const uint64_t wait_us = charge(c, rate, written);
    const uint64_t piece = MIN(rate / PIECES_PER_SECOND + 1, (uint64_t)PLOG_MOVE_PIECE_BYTES);

    own_of(c)->move_stats.copied_bytes += written;
    plog_move_step(x->move, wait_us > 0 || c->stop_begun ? 0 : (size_t)piece);
    const bool is_paused = plog_move_check(x->move) == MOVE_PAUSED;

    if (plog_move_yields(x->move)) {
        enqueue(all, x, &all->prepared);
    }
    review(all, x);
    return is_paused ? PAUSED_POLL_US : wait_us > 0 ? wait_us : POLL_US;
}

static void sweep(struct directory_moves *all)
{
    all->sweep_us = all->core->now_us + SWEEP_US;
    map_for_each(&all->placements, link)
    {
        struct placement *x = CONTAINER_OF(link, struct placement, link);

        if (x->move != NULL) {
            review(all, x);
        } else if (x->queue == NULL && partition_of(all, x) == NULL) {
            map_remove(&all->placements, link);
            mem_free(x);
        }
    }
}

static void timer_fired(struct timer *t)
{
    wake(CONTAINER_OF(t, struct directory_moves, timer));
}

static struct directory_moves *moves_of(const struct core *c)
{
    return c->node->directories == NULL ? NULL : own_of(c)->moves;
}

void directory_moves_turn(struct core *c)
{
    struct directory_moves *all = moves_of(c);

    if (all == NULL || !all->is_woken) {
        return;
    }
    all->is_woken = false;
    if (c->now_us >= all->sweep_us) {
        sweep(all);
    }
    if (!list_empty(&all->unprepared)) {
        prepare_first(all);
    }
    const uint64_t wait_us = list_empty(&all->prepared) ? SWEEP_US : continue_first(all);

    timer_wheel_cancel(&c->timers, &all->timer);
    if (own_of(c)->move_stats.pending > 0) {
        core_timer(c, &all->timer, wait_us);
    }
}

bool directory_moves_turn_end(struct core *c)
{
    const struct directory_moves *all = moves_of(c);

    return all != NULL && all->is_woken;
}

/* ---- requests ---- */

/* Returns NULL if there is no memory. */
static struct placement *placement_for(struct core *c, const struct plog_key *key)
{
    struct directory_moves *all = own_of(c)->moves;
    struct placement *x = find(all, key);

    if (all == NULL && (all = own_of(c)->moves = mem_alloc(sizeof(*all))) != NULL) {
        *all = (struct directory_moves){.core = c, .timer.fire = timer_fired};
        list_init(&all->unprepared);
        list_init(&all->prepared);
    }
    if (all == NULL) {
        return NULL;
    }
    if (x == NULL && (x = mem_zalloc(1, sizeof(*x))) != NULL) {
        x->key = *key;
        map_add(&all->placements, hash_of(key), &x->link);
    }
    return x;
}

enum kafka_error directory_move_request(const struct partition *p, int directory,
                                        enum move_origin origin)
{
    struct core *c = p->core;

    if (!plog_is_known(p->log) || directory_store(c, directory) == NULL) {
        return KAFKA_STORAGE_ERROR;
    }
    if (directory != directory_of_log(c, p->log) &&
        directory_status(c->node, directory).is_cordoned) {
        return KAFKA_INVALID_REPLICA_ASSIGNMENT;
    }
    struct placement *x = placement_for(c, &p->key);
    struct directory_moves *all = own_of(c)->moves;

    if (x == NULL) {
        return KAFKA_UNKNOWN_SERVER_ERROR;
    }
    x->wanted = directory;
    x->origin = origin;
    if (x->move != NULL) {
        review(all, x);
    }
    if (x->move != NULL && x->replica_id != p->replica.id) {
        return KAFKA_REPLICA_NOT_AVAILABLE; /* its predecessor is still being renamed */
    }
    x->replica_id = p->replica.id;
    x->id = draw_id(c, origin);
    x->error[0] = '\0';
    pin(c, x);
    if (x->queue == NULL) {
        enqueue(all, x, &all->unprepared);
    }
    return KAFKA_NONE;
}

int64_t directory_move_next_id(const struct core *c, int64_t id)
{
    return draw_id(c, (enum move_origin)(id & 1));
}

bool directory_move_resume(struct core *c, const struct interrupted_move *move)
{
    struct placement *x =
        (move->id & 1) == MOVE_BY_BALANCER ? NULL : placement_for(c, &move->partition);

    if (x == NULL || x->queue != NULL) {
        return false;
    }
    x->replica_id = move->replica_id;
    x->wanted = move->target;
    x->id = move->id;
    enqueue(own_of(c)->moves, x, &own_of(c)->moves->unprepared);
    return true;
}

struct directory_move_status directory_move_status(const struct partition *p)
{
    const struct placement *x = find(moves_of(p->core), &p->key);
    struct directory_move_status s = {.target = DIRECTORY_NONE};

    if (x == NULL || x->replica_id != p->replica.id) {
        return s;
    }
    const int now = directory_of_log(p->core, p->log);

    memcpy(s.error, x->error, sizeof(s.error));
    s.is_pinned = x->queue != NULL || p->core->now_us < x->pinned_until_us;
    if (now == DIRECTORY_NONE) {
        return s;
    }
    if (x->move != NULL && x->target != now) {
        s.target = x->target;
        plog_move_progress(x->move, &s.bytes, &s.lag);
    } else if (x->queue != NULL && x->wanted != now) {
        s.target = x->wanted;
        s.lag = plog_end(p->log) - plog_start(p->log);
    }
    return s;
}

bool directory_move_has_unused_copy(const struct partition *p)
{
    const struct placement *x = find(moves_of(p->core), &p->key);

    if (x == NULL) {
        return false;
    }
    core_for_each_store (p->core, s) {
        if (store_has_unused_copy(s, p->log)) {
            return true;
        }
    }
    return x->move != NULL && plog_move_has_ended(x->move);
}

/* ---- hooks ---- */

void directory_moves_image_changed(struct core *c, const struct image *old)
{
    struct directory_moves *all = moves_of(c);

    if (all == NULL || image_balancer(old).cancel_count == image_balancer(c->image).cancel_count) {
        return;
    }
    map_for_each(&all->placements, link)
    {
        const struct placement *x = CONTAINER_OF(link, struct placement, link);
        const struct partition *p = partition_of(all, x);

        if (p != NULL && x->queue != NULL && x->origin == MOVE_BY_BALANCER) {
            (void)directory_move_request(p, directory_of_log(c, p->log), MOVE_BY_BALANCER);
        }
    }
}

void directory_moves_release(struct core *c)
{
    struct directory_moves *all = moves_of(c);

    if (c->node->directories != NULL && c->index == 0) {
        directory_wishes_clear(c->node->directories);
    }
    if (all == NULL) {
        return;
    }
    map_for_each(&all->placements, link)
    {
        struct placement *x = CONTAINER_OF(link, struct placement, link);

        if (x->move != NULL) {
            plog_move_close(x->move);
        }
        map_remove(&all->placements, link);
        mem_free(x);
    }
    map_deinit(&all->placements);
    timer_wheel_cancel(&c->timers, &all->timer);
    mem_free(all);
    own_of(c)->moves = NULL;
}
