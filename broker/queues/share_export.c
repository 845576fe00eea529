/* broker/queues/share_export.c: sorts the stored entries, so that equal state gives equal bytes on every node.
 *
 * The values are not interpreted.
 */
#include "broker/queues/share_export.h"

#include "base/sort.h"
#include "broker/image/internal_topics.h"
#include "broker/queues/share_events.h"
#include "broker/queues/share_import.h"
#include "broker/queues/share_leader.h"
#include "schema/checkpoints.h"

#include <stdlib.h>

bool share_export_is_ready(struct partition *p)
{
    const struct image_topic *t = image_topic_by_id(p->core->image, p->key.topic_id);
    const bool was_recovered = t != NULL && !t->internal && p->key.partition < t->partition_count &&
                               t->partitions[p->key.partition].takeover.forced_term > 0 &&
                               image_topic_by_name(p->core->image, SHARE_STATE_TOPIC) != NULL;
    struct share_leader *l = share_leader_active(p);

    if (l == NULL) {
        return !was_recovered || share_leader_get(p, &l) == KAFKA_UNSUPPORTED_VERSION;
    }
    share_for_each_group(l, sp)
    {
        if (dead_letters_are_unsettled(sp) ||
            (was_recovered && sp->bands != NULL && !share_partition_is_started(sp))) {
            return false;
        }
    }
    return true;
}

bool share_entry_is_carried(uint64_t key)
{
    return key != SHARE_ENTRY_FENCE && key != SHARE_ENTRY_DELETION && key != SHARE_ENTRY_ORIGIN &&
           key != SHARE_ENTRY_EXPIRY;
}

static int entry_order(const void *a, const void *b)
{
    return COMPARE(((const struct durable_map_change *)a)->key,
                   ((const struct durable_map_change *)b)->key);
}

static struct bytes export_entries(const struct stored_group *g, struct arena *arena)
{
    struct durable_map_change *puts = ARENA_ARRAY(arena, struct durable_map_change, g->entries.len);
    struct buf out;
    size_t count = 0;

    if (puts == NULL) {
        return BYTES_NULL;
    }
    map_for_each(&g->entries, link)
    {
        const struct stored_entry *e = CONTAINER_OF(link, struct stored_entry, link);

        if (share_entry_is_carried(e->key)) {
            puts[count++] =
                (struct durable_map_change){DURABLE_MAP_PUT, e->key, {e->value, e->len}};
        }
    }
    qsort(puts, count, sizeof(*puts), entry_order);
    buf_init(&out, arena->bytes_max);
    for (size_t i = 0; i < count && !arena->exhausted; i++) {
        arena->exhausted = durable_map_change_add(&out, &puts[i]) != OK;
    }
    const struct bytes entries = arena_copy(arena, buf_view(&out));

    buf_deinit(&out);
    return entries;
}

static int group_order(const void *a, const void *b)
{
    const struct saved_queues_group *x = a, *y = b;

    return bytes_compare(x->group_id, y->group_id);
}

static int partition_order(const void *a, const void *b)
{
    const struct saved_queues_partition *x = a, *y = b;

    return uuid_equal(x->topic_id, y->topic_id) ? COMPARE(x->partition, y->partition)
                                                : uuid_compare(x->topic_id, y->topic_id);
}

struct bytes share_export(const struct durable_map_table *table, struct arena *arena)
{
    struct saved_queues_partitions all =
        saved_queues_partitions_new(arena, (int32_t)table->partitions.len);

    all.len = 0;
    map_for_each(&table->partitions, link)
    {
        const struct stored_partition *p = CONTAINER_OF(link, struct stored_partition, link);
        struct saved_queues_groups groups = saved_queues_groups_new(arena, (int32_t)p->groups.len);

        groups.len = 0;
        list_for_each (&p->groups, item) {
            const struct stored_group *g = CONTAINER_OF(item, struct stored_group, link);
            const struct bytes entries = export_entries(g, arena);

            if (entries.len > 0 && !arena->exhausted) {
                groups.at[groups.len++] = (struct saved_queues_group){
                    .group_id = g->name.len > 0 ? g->name : BYTES(""), .entries = entries};
            }
        }
        if (groups.len > 0) {
            qsort(groups.at, (size_t)groups.len, sizeof(*groups.at), group_order);
            all.at[all.len++] = (struct saved_queues_partition){
                .topic_id = p->topic_id, .partition = p->partition, .groups = groups};
        }
    }
    if (all.len == 0) {
        return BYTES("");
    }
    qsort(all.at, (size_t)all.len, sizeof(*all.at), partition_order);
    return message_bytes(arena, &saved_queues_message, 0,
                         &(struct saved_queues){.partitions = all});
}
