/* broker/partition/copy_guard.c: a small table that lasts from the first copy until the leadership changes.
 *
 * A new source replaces the entry with the lowest end. So the lowest end is an upper bound for every source that has no entry.
 */
#include "broker/partition/copy_guard.h"

#include "base/mem.h"
#include "broker/partition/partition.h"

enum { SOURCES_MAX = 32 };

struct last_copy {
    int64_t source, end;
};

struct copy_guard {
    struct partition_observer observer;
    struct partition *partition;
    struct last_copy copies[SOURCES_MAX];
};

static void guard_free(struct partition_observer *o)
{
    struct copy_guard *g = CONTAINER_OF(o, struct copy_guard, observer);

    partition_unobserve(g->partition, o);
    mem_counted_free(g);
}

static const struct partition_hooks hooks = {.role_changed = guard_free, .closed = guard_free};

static bool guard_start(struct partition *p)
{
    struct copy_guard *g = mem_counted_alloc(&p->core->memory[MEMORY_QUEUES].bytes, sizeof(*g));

    if (g == NULL) {
        return false;
    }
    g->partition = p;
    for (int i = 0; i < SOURCES_MAX; i++) {
        g->copies[i] = (struct last_copy){.end = plog_end(p->log)};
    }
    partition_observe(p, &g->observer, &hooks);
    return true;
}

/* Returns the source's entry, or else the one with the lowest end. */
static struct last_copy *entry_for(const struct partition *p, int64_t source)
{
    struct partition_observer *o = partition_observer(p, &hooks);

    ASSERT(o != NULL && source != 0);
    struct copy_guard *g = CONTAINER_OF(o, struct copy_guard, observer);
    struct last_copy *lowest = g->copies;

    for (struct last_copy *c = g->copies; c < g->copies + SOURCES_MAX; c++) {
        if (c->source == source) {
            return c;
        }
        lowest = c->end < lowest->end ? c : lowest;
    }
    return lowest;
}

enum kafka_error copy_guard_check(struct partition *p, struct copy_condition condition)
{
    if (partition_observer(p, &hooks) == NULL && (p->deleted || !guard_start(p))) {
        return KAFKA_STORAGE_ERROR;
    }
    return entry_for(p, condition.source)->end > condition.checked_end ? COPY_CONFLICT : KAFKA_NONE;
}

void copy_guard_appended(struct partition *p, int64_t source)
{
    if (partition_observer(p, &hooks) != NULL) { /* the append may have ended the leadership */
        *entry_for(p, source) = (struct last_copy){source, plog_end(p->log)};
    }
}
