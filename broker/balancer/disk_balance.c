/* broker/balancer/disk_balance.c: each round moves replicas from a full directory to the emptiest one.
 *
 * ROUND    It moves at most the bytes that would make both equally full, so the next round never moves them back. Directories of one
 *          file system are always equally full. If the fullest has nothing to give, the next round tries the second fullest.
 * SPACE    The figures are right only when moves have ended and their sources are removed. So a round follows one that saw neither.
 * CANCEL   The controller does not know of these moves, so it does not pause. Instead the node waits for an hour, or until a pause has ended.
 */
#include "broker/balancer/disk_balance.h"

#include "base/mem.h"
#include "broker/balancer/observation.h"
#include "broker/core/collect.h"
#include "broker/core/directories.h"
#include "broker/image/balancer_intents.h"
#include "broker/partition/directory_moves.h"
#include "storage/move/plog_move.h"

/* Differences between two directories, in percentage points. */
enum { SKEW_GAP = 20, FULL_GAP = 10, EVEN_GAP = 5 };
enum { SMALLEST_PART = 100000 }; /* of the disk; a smaller replica is not worth a move */
enum { CANCELLED_S = 3600 };

struct disk_balance {
    struct core *core;
    struct timer timer;
    struct core_collect collect;
    uint64_t skewed_since_us; /* 0: not skewed */
    bool is_active;           /* until the directories are even */
    uint32_t exhausted;       /* a bit for each directory that had nothing to give */
    int64_t cancel_count;
    uint64_t cancelled_until_us;

    /* The round. */
    uint64_t round_us;
    int from, to;
    int32_t moves_left;
    uint64_t bytes_left, bytes_min;
    bool is_busy;
};

static double percent_of(struct env_disk_space s)
{
    return 100 - 100 * (double)s.free_bytes / (double)s.total_bytes;
}

/* Sets b->from and b->to, and their space. Returns false if either is missing. */
static bool choose(struct disk_balance *b, struct env_disk_space *from, struct env_disk_space *to)
{
    const struct node *n = b->core->node;

    b->from = b->to = DIRECTORY_NONE;
    for (int i = 0; i < directory_count(n); i++) {
        const struct directory_status s = directory_status(n, i);

        if (s.is_offline || s.is_stalled || s.space.total_bytes == 0) {
            continue;
        }
        if ((b->exhausted >> i & 1) == 0 &&
            (b->from == DIRECTORY_NONE || percent_of(s.space) > percent_of(*from))) {
            b->from = i;
            *from = s.space;
        }
        if (directory_takes_replicas(n, i) && !s.is_cordoned && !s.is_full &&
            (b->to == DIRECTORY_NONE || percent_of(s.space) < percent_of(*to))) {
            b->to = i;
            *to = s.space;
        }
    }
    return b->from != DIRECTORY_NONE && b->to != DIRECTORY_NONE;
}

static void plan(struct disk_balance *b, const struct balancer_settings *s)
{
    struct env_disk_space from = {0}, to = {0};
    const uint64_t now_us = b->core->now_us;
    const double gap = choose(b, &from, &to) ? percent_of(from) - percent_of(to) : 0;

    if (gap < EVEN_GAP) {
        b->is_active = false;
        b->exhausted = 0;
        b->skewed_since_us = 0;
        return;
    }
    b->skewed_since_us = gap < SKEW_GAP ? 0 : b->skewed_since_us == 0 ? now_us : b->skewed_since_us;
    b->is_active = b->is_active || (gap >= FULL_GAP && percent_of(from) > s->disk_percent) ||
                   (gap >= SKEW_GAP && now_us - b->skewed_since_us >= s->skew_us);
    const double even = gap / (100 / (double)from.total_bytes + 100 / (double)to.total_bytes);
    const double room = (s->disk_percent - percent_of(to)) / 100 * (double)to.total_bytes;

    if (b->is_active && room > 0) {
        b->moves_left = s->moves_per_node;
        b->bytes_left = (uint64_t)MIN(even, room);
        b->bytes_min = from.total_bytes / SMALLEST_PART;
    }
}

static const struct partition *largest_that_fits(const struct core *c, const struct disk_balance *b)
{
    const struct partition *best = NULL;
    uint64_t most = b->bytes_min;

    map_for_each(&c->partitions.by_key, link)
    {
        const struct partition *p = CONTAINER_OF(link, struct partition, link);
        const uint64_t bytes = plog_bytes(p->log);

        if (bytes > most && bytes <= b->bytes_left && directory_of_log(c, p->log) == b->from &&
            !directory_move_status(p).is_pinned) {
            best = p;
            most = bytes;
        }
    }
    return best;
}

static bool visit(struct core *on, struct core_collect *t)
{
    struct disk_balance *b = CONTAINER_OF(t, struct disk_balance, collect);
    const struct partition *p = b->moves_left > 0 ? largest_that_fits(on, b) : NULL;

    if (p != NULL && directory_move_request(p, b->to, MOVE_BY_BALANCER) == KAFKA_NONE) {
        b->moves_left--;
        b->bytes_left -= plog_bytes(p->log);
        b->is_busy = true;
        return true;
    }
    b->is_busy = b->is_busy || on->node->directories->cores[on->index].move_stats.pending > 0 ||
                 core_any_store(on, store_is_discarding);
    return false;
}

static void visited(struct core_collect *t)
{
    struct disk_balance *b = CONTAINER_OF(t, struct disk_balance, collect);

    if (b->moves_left > 0 && !b->is_busy) {
        b->exhausted |= 1U << b->from;
    }
    core_timer(b->core, &b->timer, US_PER_S);
}

/* The timer fires every second, so that a shorter interval applies at once. */
static void begin_round(struct timer *t)
{
    struct disk_balance *b = CONTAINER_OF(t, struct disk_balance, timer);
    struct core *c = b->core;
    const struct balancer_settings s = balancer_settings_of(c->config, c->image);
    const bool is_on = s.is_automatic && !image_balancer(c->image).is_paused && !c->stop_begun;

    if (!is_on) {
        b->cancelled_until_us = 0;
    } else if (b->is_active && b->cancel_count != image_balancer(c->image).cancel_count) {
        b->cancelled_until_us = c->now_us + (uint64_t)CANCELLED_S * US_PER_S;
    }
    b->cancel_count = image_balancer(c->image).cancel_count;
    if (!is_on || c->now_us < b->cancelled_until_us ||
        (!b->is_active && c->now_us - b->round_us < s.interval_us)) {
        b->is_busy = b->is_busy || !is_on;
        core_timer(c, t, US_PER_S);
        return;
    }
    b->round_us = c->now_us;
    b->moves_left = 0;
    if (!b->is_busy) {
        plan(b, &s);
    }
    b->is_busy = false;
    b->collect = (struct core_collect){.visit = visit, .done = visited};
    core_collect_start(c, &b->collect);
}

enum err disk_balance_open(struct core *c)
{
    if (c->node->directories == NULL || c->index != 0) {
        return OK;
    }
    struct disk_balance *b = c->node->directories->balance = mem_alloc(sizeof(*b));

    if (b == NULL) {
        return fail(ERR_NOMEM, "out of memory for balancing the log directories");
    }
    *b = (struct disk_balance){.core = c, .timer.fire = begin_round, .is_busy = true};
    core_timer(c, &b->timer, US_PER_S);
    return OK;
}

void disk_balance_free(struct core *c)
{
    struct directories *all = c->node->directories;

    if (all != NULL && all->balance != NULL && c->index == 0) {
        timer_wheel_cancel(&c->timers, &all->balance->timer);
        mem_free(all->balance);
        all->balance = NULL;
    }
}
