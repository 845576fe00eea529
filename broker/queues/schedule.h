/* broker/queues/schedule.h: releases records when they are due and no earlier record of their key is still in the schedule.
 *
 * Records are added in offset order, and those of one key are released in that order. They are kept in a schedule_file, so memory
 * is below a byte per record. All disk work is done in steps:
 *
 *     schedule_plan()  ->  schedule_work() on a helper thread  ->  schedule_finish()
 *
 * Meanwhile the owner may call every other function except schedule_plan(), schedule_memory() and schedule_deinit().
 * Times are on the wall clock.
 */
#pragma once

#include "broker/queues/schedule_holds.h"

enum {
    SCHEDULE_VISITS_MAX = 256,    /* pages of one step */
    SCHEDULE_INCOMING_MAX = 8192, /* schedule_has_room() */
    SCHEDULE_KEY_FILTER_BYTES = 8 << 10,
};

/* What stays in memory of a page. An entry wakes when it is due or, if it is held, when its key's earlier records are. */
struct schedule_summary {
    int64_t wake_min, wake_max;
    uint32_t slot;
    uint16_t count, held; /* a page without entries has no slot */
};

/* Belongs to the helper thread during a step. */
struct schedule_step {
    struct schedule_file file;
    struct schedule_holds holds;
    int64_t now_ms;
    struct buf incoming; /* only read */
    struct {
        size_t number;
        struct schedule_summary page;
    } visits[SCHEDULE_VISITS_MAX];
    size_t visit_count, visited;
    size_t page_count, pass_end;
    bool may_release_incoming; /* once all visits are made */
    struct schedule_summary last_page;
    struct buf new_pages; /* they replace the last page; empty: it stays */
    struct buf released;
};

struct schedule {
    int64_t count;       /* records that were added and not taken */
    struct buf incoming; /* struct schedule_entry: for the next step */
    struct buf pages;    /* struct schedule_summary, by offset */
    struct buf released; /* int64_t: offsets */
    size_t taken;        /* of `released` */
    /* A pass visits the pages in order, and releases what wakes by `now_ms`. */
    bool is_passing;
    size_t pass_at;
    int64_t now_ms;
    int64_t wake_ms; /* no entry wakes earlier, except ahead of the pass; INT64_MAX: none does */
    uint8_t key_filter[SCHEDULE_KEY_FILTER_BYTES];
    struct schedule_step step;
};

/* `dir` and `memory_slots` are for schedule_file_init(). */
void schedule_init(struct schedule *s, struct env *env, const char *dir, uint32_t memory_slots);
void schedule_deinit(struct schedule *s);
/* The bytes that grow with the number of records. Not during a step. */
size_t schedule_memory(const struct schedule *s);

/* ERR_NOMEM. */
enum err schedule_add(struct schedule *s, struct schedule_entry entry);
/* False: add no more than is under way until the next step has begun. */
bool schedule_has_room(const struct schedule *s);
/* False: no record with this key was ever added. */
bool schedule_may_have_key(const struct schedule *s, uint64_t key_hash);

/* The number of released records with consecutive offsets that are next, and the first of these offsets. */
int64_t schedule_peek(const struct schedule *s, int64_t *offset);
void schedule_take(struct schedule *s, int64_t count);
/* Steps have yet to decide about records that may be due. */
bool schedule_has_work(const struct schedule *s, int64_t now_ms);

/* False: there is nothing to do until records are added or taken, or until s->wake_ms. */
bool schedule_plan(struct schedule *s, int64_t now_ms);
/* Blocks. The errors of schedule_file.h; then no further step may be planned. */
enum err schedule_work(struct schedule_step *step);
/* After schedule_work() has succeeded. ERR_NOMEM, likewise. */
enum err schedule_finish(struct schedule *s);

/* The sum is exact. The split is an estimate while there is work. */
struct schedule_counts {
    int64_t ready, held, scheduled;
};
/* Costs a step per page. */
struct schedule_counts schedule_count(const struct schedule *s, int64_t now_ms);
