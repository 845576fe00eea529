/* broker/coordinators/groups/groups.c: the groups of one coordinator, by their ids.
 *
 * WHY      What a coordinator does with calls, records and the log is written once for all kinds
 *          (broker/coordinators/coordinator.c); here it is told of groups.
 * OWNER    One core. LIMITS broker/core/memory_reserve.h.
 */
#include "broker/coordinators/groups/groups.h"

#include "base/mem.h"
#include "broker/coordinators/groups/classic/classic_internal.h"
#include "broker/coordinators/groups/groups_internal.h"
#include "broker/coordinators/groups/offsets/offsets.h"
#include "broker/coordinators/groups/offsets/offsets_pending.h"
#include "broker/coordinators/groups/share/share.h"
#include "broker/coordinators/groups/share/share_queues.h"

/* Estimates, without names and subscriptions. */
enum { GROUP_BYTES = 700, MEMBER_BYTES = 700 };

/* ---- groups ---- */

static uint64_t hash_of(const struct groups *g, struct bytes id)
{
    return bytes_hash(id, g->seed);
}

static bool has_id(const struct map_link *link, const void *id)
{
    const struct group *group = CONTAINER_OF(link, const struct group, link);

    return bytes_equal(group->id, *(const struct bytes *)id);
}

struct group *group_find(const struct groups *g, struct bytes id)
{
    struct map_link *link = map_find(&g->by_id, hash_of(g, id), has_id, &id);

    return link == NULL ? NULL : CONTAINER_OF(link, struct group, link);
}

struct group *group_find_consumers(const struct groups *g, struct bytes id)
{
    struct group *group = group_find(g, id);

    return group != NULL && !group->type->serves_classic ? NULL : group;
}

struct group *group_add(struct groups *g, struct bytes id)
{
    struct group *group = group_take(g, sizeof(*group));
    struct bytes copy = group_copy(g, id);

    if (group == NULL || copy.at == NULL) {
        mem_counted_free(group);
        group_copy_free(copy);
        groups_break(g);
        return NULL;
    }
    group->id = copy;
    map_add(&g->by_id, hash_of(g, copy), &group->link);
    list_add_last(&g->non_share, &group->non_share_link);
    g->base.host.stats->groups++;
    return group;
}

struct group *group_find_or_classic(struct groups *g, struct bytes id)
{
    struct group *group = group_find(g, id);

    if (group != NULL) {
        return group;
    }
    group = group_add(g, id);
    if (group != NULL && classic_new(g, group) != OK) {
        groups_break(g);
        group_remove(g, group);
        return NULL;
    }
    return group;
}

void group_drop_type(struct groups *g, struct group *group)
{
    if (group->type != NULL) {
        group->type->free(g, group);
    }
    ASSERT(group->type == NULL);
}

static void group_free(struct groups *g, struct group *group)
{
    group_drop_type(g, group);
    list_remove(&g->non_share, &group->non_share_link);
    offsets_deinit(g, group);
    group_copy_free(group->id);
    mem_counted_free(group);
    g->base.host.stats->groups--;
}

void group_remove(struct groups *g, struct group *group)
{
    coordinator_forget(&g->base, &group->subject);
    map_remove(&g->by_id, &group->link);
    group_free(g, group);
}

enum err group_apply_tombstone(struct groups *g, struct group *group)
{
    if (!groups_is_loading(g)) {
        return OK;
    }
    group_drop_type(g, group);
    if (group->offsets.count == 0) {
        group_remove(g, group);
        return OK;
    }
    return classic_new(g, group);
}

bool group_make_classic(struct groups *g, struct group *group)
{
    group->type->put_tombstones(g, group);
    group_drop_type(g, group);
    if (g->base.broken || classic_new(g, group) != OK) {
        groups_break(g);
        return false;
    }
    (void)classic_put(g, group, BYTES_NULL, PAUSE_NONE); /* without members it is small */
    return !g->base.broken;
}

size_t groups_count(const struct groups *g)
{
    return g->by_id.len;
}

/* ---- calls ---- */

void group_call_end(struct groups *g, const struct group *group, struct coordinator_call *c)
{
    coordinator_call_end(&g->base, group == NULL ? NULL : &group->subject, c);
}

void group_call_refuse(struct groups *g, const struct group *group, struct coordinator_call *c,
                       enum kafka_error error)
{
    c->refuse(c, error);
    group_call_end(g, group, c);
}

void groups_run(struct groups *g, struct coordinator_call *c, group_operation *operation)
{
    if (coordinator_take(&g->base, c)) {
        operation(g, c);
        coordinator_end(&g->base);
    }
}

void groups_forget_calls(struct groups *g)
{
    coordinator_forget_calls(&g->base);
}

/* ---- old offsets ---- */

static void expiry_due(struct coordinator *c, struct coordinator_timer *t)
{
    struct groups *g = groups_of(c);

    coordinator_timer_start(
        &g->base, t, groups_config(g, CONFIG_OFFSETS_RETENTION_CHECK_INTERVAL_MS), expiry_due);
    groups_expire(g);
}

/* ---- the log ---- */

void groups_durable(struct groups *g, int64_t end_offset)
{
    coordinator_durable(&g->base, end_offset);
}

void groups_append_lost(struct groups *g)
{
    coordinator_append_lost(&g->base);
}

void groups_image_changed(struct groups *g, const struct image *old)
{
    if (g->base.state != COORDINATOR_ACTIVE) {
        return;
    }
    coordinator_begin(&g->base);
    offsets_forget_topics(g, old);
    list_for_each (&g->non_share, link) {
        struct group *group = CONTAINER_OF(link, struct group, non_share_link);

        if (group->type->image_changed != NULL) {
            group->type->image_changed(g, group, old);
        }
    }
    share_forget_topics(g, old);
    share_queues_follow(g, old);
    coordinator_end(&g->base);
}

/* ---- life ---- */

enum err groups_new(const struct coordinator_host *host, int32_t partition, struct groups **out)
{
    struct groups *g = mem_zalloc(1, sizeof(*g));

    if (g == NULL) {
        return fail(ERR_NOMEM, "out of memory for group coordinator of partition %d", partition);
    }
    coordinator_init(&g->base, host, "groups", partition);
    host->random(host->context, &g->seed, sizeof(g->seed));
    *out = g;
    return OK;
}

void groups_free(struct groups *g)
{
    if (g == NULL) {
        return;
    }
    coordinator_close(&g->base);
    coordinator_timer_stop(&g->base, &g->expiry);
    map_for_each(&g->by_id, link)
    {
        group_free(g, CONTAINER_OF(link, struct group, link));
    }
    map_deinit(&g->by_id);
    pending_deinit(g);
    group_load_free(&g->load);
    coordinator_deinit(&g->base);
    mem_free(g);
}

void groups_loaded(struct groups *g, int64_t end_offset)
{
    ASSERT(g->load.count == 0);
    group_load_free(&g->load);
    coordinator_loaded(&g->base, end_offset);
    coordinator_begin(&g->base);
    map_for_each(&g->by_id, link)
    {
        struct group *group = CONTAINER_OF(link, struct group, link);

        memory_user_holds(&g->base.host.memory[MEMORY_OFFSETS], MEMORY_USER_GROUP, group->id,
                          (size_t)group->offsets.count * OFFSET_BYTES);
        group->type->loaded(g, group);
    }
    share_queues_follow(g, NULL);
    coordinator_timer_start(&g->base, &g->expiry,
                            groups_config(g, CONFIG_OFFSETS_RETENTION_CHECK_INTERVAL_MS),
                            expiry_due);
    coordinator_end(&g->base);
}

bool groups_is_loading(const struct groups *g)
{
    return g->base.state == COORDINATOR_LOADING;
}

/* ---- memory ---- */

bool groups_refuse_group(struct groups *g, struct bytes id)
{
    return !coordinator_admits(&g->base, MEMORY_GROUPS, GROWTH_NEW_ID, GROUP_BYTES + id.len);
}

bool groups_refuse_member(struct groups *g, bool group_exists, size_t bytes)
{
    return !coordinator_admits(&g->base, MEMORY_GROUPS, group_exists ? GROWTH_ENTRY : GROWTH_NEW_ID,
                               bytes + MEMBER_BYTES + (group_exists ? 0 : GROUP_BYTES));
}

bool groups_refuse_growth(struct groups *g, size_t before, size_t after)
{
    return after > before &&
           !coordinator_admits(&g->base, MEMORY_GROUPS, GROWTH_WORK, after - before);
}

/* ---- small things ---- */

size_t group_names_bytes(const struct bytes *names, int32_t count)
{
    size_t bytes = 0;

    for (int32_t i = 0; i < count; i++) {
        bytes += names[i].len;
    }
    return bytes;
}

struct bytes group_copy(struct groups *g, struct bytes b)
{
    if (b.at == NULL) {
        return BYTES_NULL;
    }
    uint8_t *at = group_take(g, b.len + 1);
    if (at == NULL) {
        groups_break(g);
        return BYTES_NULL;
    }
    memcpy(at, b.at, b.len);
    return (struct bytes){at, b.len};
}

void group_copy_free(struct bytes b)
{
    mem_counted_free((void *)(uintptr_t)b.at);
}

enum err group_text_set(struct groups *g, struct bytes *text, struct bytes to)
{
    struct bytes copy = group_copy(g, to);

    if (to.at != NULL && copy.at == NULL) {
        return ERR_NOMEM;
    }
    group_copy_free(*text);
    *text = copy;
    return OK;
}

struct bytes group_new_member_id(struct groups *g, struct arena *a, struct bytes prefix)
{
    struct uuid id;
    char text[UUID_DASHED_BYTES + 1];

    g->base.host.random(g->base.host.context, id.at, sizeof(id.at));
    id.at[6] = (uint8_t)((id.at[6] & 0x0f) | 0x40); /* a version 4 uuid */
    id.at[8] = (uint8_t)((id.at[8] & 0x3f) | 0x80);
    (void)uuid_dashed_text(id, text);
    return arena_format(a, "%.*s-%s", BYTES_ARG(prefix), text);
}

bool group_id_ok(struct bytes id)
{
    return id.len > 0;
}
