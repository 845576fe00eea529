/* broker/queues/share_start.c: share.auto.offset.reset, and resets of the start offset.
 *
 * A search by timestamp cannot be cancelled, so it has its own memory and keeps the partition until it ends.
 */
#include "broker/queues/share_start.h"

#include "base/log.h"
#include "base/mem.h"
#include "broker/partition/remote_log.h"
#include "broker/partition/remote_search.h"
#include "broker/queues/share_leader.h"

enum { REMOTE_SEARCH_US = 30 * 1000 * 1000 };

struct share_search {
    struct plog_find find;
    struct list_link link;
    struct partition *partition;
    struct share_partition *group; /* NULL if the group was freed during the search */
};

struct share_start share_start_after(struct share_partition *old, int64_t offset,
                                     enum queue_reset reset)
{
    const struct share_start plain = {offset, offset};

    if (old == NULL || old->bands == NULL || !old->partition->settings.queue.enabled) {
        return plain;
    }
    const struct partition *p = old->partition;
    int64_t end = partition_high_watermark(p);
    int64_t lowest =
        MIN(bands_backlog(old->bands, end).lowest_offset, share_spans_lowest(&old->state));

    /* Keeping scheduled records needs a position with priorities, which per-key ordering supports only from FEATURE_LEVEL_2 on. */
    if (reset == QUEUE_RESET_DROP || (reset != QUEUE_RESET_KEEP && offset >= end) ||
        lowest >= MIN(offset, end) ||
        (old->settings.key_order && p->core->feature_level < FEATURE_LEVEL_2)) {
        return plain;
    }
    return (struct share_start){lowest, MIN(offset, end)};
}

void share_start_at(struct share_partition *sp, struct share_start start)
{
    struct bands_position position =
        start.scheduled_from < start.offset
            ? bands_position_keeping(start.scheduled_from, start.offset,
                                     bands_now_ms(sp->partition))
            : bands_position_at(share_partition_order(sp), start.offset);

    share_partition_open(sp, &position);
    share_partition_refresh(sp);
    sp->start_generation = sp->state.generation;
    sp->state.wants_save = true;
}

static void search_free(struct share_search *search)
{
    list_remove(&search->partition->core->share_core->searches, &search->link);
    if (search->group != NULL) {
        search->group->search = NULL;
    }
    partition_leave(search->partition);
    mem_free(search);
}

static enum err search_end(struct share_search *search)
{
    const struct plog_find *find = &search->find;
    enum err e = find->err == ERR_NOT_FOUND ? OK : find->err;

    if (e == OK && search->group != NULL) {
        int64_t offset = find->err == OK ? find->offset : find->offset_end;

        share_start_at(search->group, (struct share_start){offset, offset});
    }
    search_free(search);
    return e;
}

static void search_done(struct plog_find *find)
{
    struct share_search *search = CONTAINER_OF(find, struct share_search, find);
    struct share_partition *sp = search->group;

    if (sp == NULL) {
        search_free(search);
        return;
    }
    share_partition_refresh(sp);

    enum err e = search_end(search);

    if (e != OK) {
        log_warn("cannot find the start offset of a share group; the next fetch tries again",
                 "group=%.*s topic=%.*s partition=%d error=%s",
                 BYTES_ARG(share_partition_group(sp)), BYTES_ARG(sp->partition->topic),
                 sp->partition->key.partition, err_name(e));
    }
    share_partition_changed(sp);
}

static enum err search_start(struct share_partition *sp)
{
    struct partition *p = sp->partition;
    struct share_search *search = mem_zalloc(1, sizeof(*search));

    if (search == NULL) {
        return fail(ERR_NOMEM, "out of memory for a timestamp lookup");
    }
    search->find =
        (struct plog_find){.log = p->log,
                           .kind = PLOG_FIND_TIME,
                           .timestamp_ms = MAX(bands_now_ms(p) - sp->settings.reset_duration_ms, 0),
                           .offset_end = partition_high_watermark(p),
                           .done = search_done};
    search->partition = p;
    search->group = sp;
    sp->search = search;
    partition_enter(p);
    list_add_last(&p->core->share_core->searches, &search->link);
    bool is_done = partition_is_tiered(p) ? remote_search_start(p, &search->find, REMOTE_SEARCH_US)
                                          : plog_find_start(&search->find);

    return is_done ? search_end(search) : OK;
}

enum err share_start(struct share_partition *sp)
{
    if (sp->bands != NULL || sp->search != NULL) {
        return OK;
    }
    bool was_lost = sp->leader->has_lost_state && sp->state_epoch == 0;

    if (!was_lost && sp->settings.reset == SHARE_RESET_BY_DURATION) {
        return search_start(sp);
    }
    int64_t offset = was_lost || sp->settings.reset == SHARE_RESET_EARLIEST
                         ? partition_log_start(sp->partition)
                         : partition_high_watermark(sp->partition);

    share_start_at(sp, (struct share_start){offset, offset});
    return OK;
}

void share_start_cancel(struct share_partition *sp)
{
    if (sp->search != NULL) {
        sp->search->group = NULL;
        sp->search = NULL;
    }
}

void share_searches_close(struct share_core *sc)
{
    list_for_each (&sc->searches, link) {
        struct share_search *search = CONTAINER_OF(link, struct share_search, link);

        if (search->partition != NULL) {
            partition_leave(search->partition);
            search->partition = NULL;
        }
    }
}

void share_searches_free(struct share_core *sc)
{
    while (!list_empty(&sc->searches)) {
        mem_free(CONTAINER_OF(list_take(&sc->searches), struct share_search, link));
    }
}
