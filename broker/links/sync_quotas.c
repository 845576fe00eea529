/* broker/links/sync_quotas.c: copies the source's client quotas.
 *
 * A copied quota is marked with its source cluster, and is removed when the source no longer has it. This cluster's own quotas are never
 * removed. Below feature level 5 there is no mark, so the step remembers the previous round's quotas, until the task moves.
 */
#include "broker/links/link_steps.h"

#include "base/mem.h"
#include "broker/security/quota_rules.h"
#include "protocol/acl_origin.h"
#include "schema/alter_client_quotas.h"
#include "schema/apis.h"
#include "schema/describe_client_quotas.h"

#include <math.h>
#include <stdlib.h>

enum { PARTS_MAX = 2, ENTITIES_PER_REQUEST = 1000, ENTITIES_MAX = 100 * 1000 };

/* The quotas of one entity. */
struct quotas {
    struct client_quota_record_entity parts[PARTS_MAX]; /* in the order of the image */
    int32_t part_count;
    double values[QUOTA_KIND_COUNT]; /* 0: none */
};

/* The source's quotas, sorted by entity. The step keeps this list for the next round. */
struct quota_list {
    struct arena arena;
    struct quotas *at;
    int32_t len;
};

struct quota_sync {
    struct step_task step;
    struct describe_client_quotas_request describe;
    struct describe_client_quotas_response described;
    struct alter_client_quotas_response altered;
    struct quota_list *now;
    int32_t next_now, next_before;
};

static int by_entity(const void *a, const void *b)
{
    const struct quotas *x = a, *y = b;
    int order = x->part_count - y->part_count;

    for (int32_t i = 0; order == 0 && i < x->part_count; i++) {
        struct bytes first = x->parts[i].entity_name, second = y->parts[i].entity_name;

        order = bytes_compare(x->parts[i].entity_type, y->parts[i].entity_type);
        order = order != 0 ? order : (first.at != NULL) - (second.at != NULL);
        order = order != 0 ? order : bytes_compare(first, second);
    }
    return order;
}

static void free_list(void *list)
{
    if (list != NULL) {
        arena_deinit(&((struct quota_list *)list)->arena);
        mem_free(list);
    }
}

/* Returns an empty list with room for `count` entities, or NULL if out of memory. */
static struct quota_list *new_list(const struct task *t, int32_t count)
{
    struct quota_list *list = mem_zalloc(1, sizeof(*list));

    if (list != NULL) {
        arena_init(&list->arena, t->arena->bytes_max);
        list->at = ARENA_ARRAY(&list->arena, struct quotas, count);
    }
    if (list != NULL && list->at == NULL) {
        free_list(list);
        return NULL;
    }
    return list;
}

static task_step described, alter_next, altered, finish;

/* ---- reading the source ---- */

static void start(struct task *t)
{
    struct quota_sync *s = context_of(t)->state;

    describe_client_quotas_request_init(&s->describe);
    step_call_source(t, OUTBOUND_ANY_BROKER,
                     (struct outbound_call){.api = API_DESCRIBE_CLIENT_QUOTAS,
                                            .in = &s->describe,
                                            .out = &s->described},
                     described);
}

static void take_entry(struct quota_sync *s,
                       const struct describe_client_quotas_response_entry *from)
{
    struct quotas *q = &s->now->at[s->now->len];

    if (from->entity.len < 1 || from->entity.len > PARTS_MAX) {
        step_note(s->step.context, "A quota is not copied, because its entity has %d parts.",
                  from->entity.len);
        return;
    }
    bool swaps = from->entity.len == PARTS_MAX &&
                 bytes_equal(from->entity.at[0].entity_type, QUOTA_CLIENT_ID);
    for (; q->part_count < from->entity.len; q->part_count++) {
        const struct describe_client_quotas_response_entity *part =
            &from->entity.at[swaps ? 1 - q->part_count : q->part_count];

        q->parts[q->part_count].entity_type = arena_copy(&s->now->arena, part->entity_type);
        q->parts[q->part_count].entity_name = arena_copy(&s->now->arena, part->entity_name);
    }
    for (int32_t i = 0; i < from->values.len; i++) {
        enum quota_kind kind = quota_kind_find(from->values.at[i].key);
        double value = from->values.at[i].value;

        if (kind == QUOTA_KIND_COUNT || !isfinite(value) || value <= 0) {
            step_note(s->step.context,
                      "The quota %.*s of %g is not copied, because Weir does not support it.",
                      SOURCE_TEXT(from->values.at[i].key), value);
        } else {
            q->values[kind] = value;
            s->step.context->count++;
        }
    }
    s->now->len++;
}

/* Returns false if the source has too many quotas. */
static bool take_entries(struct quota_sync *s)
{
    int32_t count = MAX(s->described.entries.len, 0);

    s->now = count > ENTITIES_MAX ? NULL : new_list(&s->step.task, count);
    if (s->now == NULL) {
        return false;
    }
    for (int32_t i = 0; i < count; i++) {
        take_entry(s, &s->described.entries.at[i]);
    }
    if (s->now->arena.exhausted) {
        return false;
    }
    qsort(s->now->at, (size_t)s->now->len, sizeof(*s->now->at), by_entity);
    return true;
}

/* Replaces the list of the previous round with the quotas that have the source's mark. Returns false if out of memory. */
static bool recall_copies(struct task *t)
{
    const struct image *image = t->core->image;
    const struct uuid origin = acl_origin_of(outbound_cluster_id(context_of(t)->source));
    struct quota_list *list = new_list(t, image_record_count(image, RECORDS_QUOTA));

    for (int32_t i = 0; list != NULL && i < image_record_count(image, RECORDS_QUOTA); i++) {
        const struct client_quota_record *r = image_record_at(image, RECORDS_QUOTA, i);
        const enum quota_kind kind = quota_kind_find(r->key);
        struct quotas q = {.part_count = r->entity.len};

        if (!uuid_equal(r->weir_origin, origin) || kind == QUOTA_KIND_COUNT ||
            q.part_count > PARTS_MAX) {
            continue;
        }
        for (int32_t k = 0; k < q.part_count; k++) {
            q.parts[k].entity_type = arena_copy(&list->arena, r->entity.at[k].entity_type);
            q.parts[k].entity_name = arena_copy(&list->arena, r->entity.at[k].entity_name);
        }
        /* The image has the quotas of an entity next to each other. */
        if (list->len == 0 || by_entity(&list->at[list->len - 1], &q) != 0) {
            list->at[list->len++] = q;
        }
        list->at[list->len - 1].values[kind] = r->value;
    }
    if (list == NULL || list->arena.exhausted) {
        free_list(list);
        return false;
    }
    qsort(list->at, (size_t)list->len, sizeof(*list->at), by_entity);
    free_list(context_of(t)->kept);
    context_of(t)->kept = list;
    return true;
}

static bool lists(const struct quota_list *list, const struct client_quota_record *r)
{
    const enum quota_kind kind = quota_kind_find(r->key);
    struct quotas probe = {.part_count = MIN(r->entity.len, PARTS_MAX)};

    for (int32_t i = 0; i < probe.part_count; i++) {
        probe.parts[i] = r->entity.at[i];
    }
    const struct quotas *found =
        list == NULL ? NULL
                     : bsearch(&probe, list->at, (size_t)list->len, sizeof(probe), by_entity);

    return found != NULL && kind != QUOTA_KIND_COUNT && found->values[kind] > 0;
}

/* Without marks, a quota that the source has removed unnoticed looks like one of this cluster's own. */
static void note_unmarked(struct task *t)
{
    const struct quota_sync *s = context_of(t)->state;
    const struct image *image = t->core->image;
    int32_t count = 0;

    for (int32_t i = 0;
         !image_allows(image, FEATURE_LEVEL_5) && i < image_record_count(image, RECORDS_QUOTA);
         i++) {
        const struct client_quota_record *r = image_record_at(image, RECORDS_QUOTA, i);

        count += !lists(s->now, r) && !lists(context_of(t)->kept, r);
    }
    if (count > 0) {
        step_note(context_of(t),
                  "%d quotas exist only here. Below feature level 5, the link can miss that the "
                  "source has removed one. Compare the clusters with 'weir quota list'.",
                  count);
    }
}

static void described(struct task *t)
{
    struct quota_sync *s = context_of(t)->state;

    if (s->described.error_code != KAFKA_NONE) {
        step_error(t, s->described.error_code, BYTES_NULL,
                   "Cannot read the source's quotas, which needs DescribeConfigs on its cluster");
    } else if (!take_entries(s) ||
               (!context_of(t)->is_dry_run && image_allows(t->core->image, FEATURE_LEVEL_5) &&
                !recall_copies(t))) {
        task_fail(t, "The source has more quotas than this broker can compare.");
    } else if (!context_of(t)->is_dry_run) {
        note_unmarked(t);
        alter_next(t);
        return;
    }
    step_finish(t);
}

/* ---- changing this cluster ---- */

static bool is_same(double a, double b)
{
    return !(a < b) && !(a > b);
}

static bool lacks_mark(const struct step_context *context, const struct client_quota_record *local)
{
    return image_allows(context->core->image, FEATURE_LEVEL_5) && uuid_is_zero(local->weir_origin);
}

/* Fills `out` with what must change. One of `before` and `now` may be NULL. */
static void plan_entity(struct task *t, struct quotas *before, struct quotas *now,
                        struct alter_client_quotas_request_entry *out)
{
    struct quotas *q = now != NULL ? now : before;
    struct alter_client_quotas_request_op ops[QUOTA_KIND_COUNT];
    int32_t count = 0;

    for (enum quota_kind kind = 0; kind < QUOTA_KIND_COUNT; kind++) {
        const struct client_quota_record probe = {.entity = {q->parts, q->part_count},
                                                  .key = bytes_of(quota_kind_name(kind))};
        const struct client_quota_record *local =
            image_record_find(t->core->image, RECORDS_QUOTA, &probe);
        double wanted = now == NULL ? 0 : now->values[kind];

        if (wanted > 0
                ? local == NULL || !is_same(local->value, wanted) ||
                      lacks_mark(context_of(t), local)
                : local != NULL && before != NULL && is_same(local->value, before->values[kind])) {
            ops[count++] = (struct alter_client_quotas_request_op){
                .key = probe.key, .value = wanted, .remove = wanted <= 0};
        }
    }
    out->ops = alter_client_quotas_request_ops_new(t->arena, count);
    out->entity = alter_client_quotas_request_entities_new(t->arena, count > 0 ? q->part_count : 0);
    for (int32_t i = 0; i < out->ops.len; i++) {
        out->ops.at[i] = ops[i];
    }
    for (int32_t i = 0; i < out->entity.len; i++) {
        out->entity.at[i].entity_type = q->parts[i].entity_type;
        out->entity.at[i].entity_name = q->parts[i].entity_name;
    }
}

/* Walks through the previous and the current list together, and sends the next differences. */
static void alter_next(struct task *t)
{
    struct quota_sync *s = context_of(t)->state;
    const struct quota_list *kept = context_of(t)->kept;
    struct alter_client_quotas_request in;

    arena_reset(t->arena);
    alter_client_quotas_request_init(&in);
    in.weir_origin = acl_origin_of(outbound_cluster_id(context_of(t)->source));
    in.entries = alter_client_quotas_request_entries_new(t->arena, ENTITIES_PER_REQUEST);
    int32_t room = in.entries.len;
    for (in.entries.len = 0; in.entries.len < room;) {
        struct quotas *before =
            kept != NULL && s->next_before < kept->len ? &kept->at[s->next_before] : NULL;
        struct quotas *now = s->next_now < s->now->len ? &s->now->at[s->next_now] : NULL;

        if (before == NULL && now == NULL) {
            break;
        }
        int order = before == NULL ? 1 : now == NULL ? -1 : by_entity(before, now);
        plan_entity(t, order <= 0 ? before : NULL, order >= 0 ? now : NULL,
                    &in.entries.at[in.entries.len]);
        in.entries.len += in.entries.at[in.entries.len].ops.len > 0;
        s->next_before += order <= 0;
        s->next_now += order >= 0;
    }
    if (in.entries.len == 0) {
        finish(t);
        return;
    }
    task_call(
        t,
        (struct task_call){
            .to = task_controller(), .api = API_ALTER_CLIENT_QUOTAS, .in = &in, .out = &s->altered},
        altered);
}

static void altered(struct task *t)
{
    const struct quota_sync *s = context_of(t)->state;

    for (int32_t i = 0; i < s->altered.entries.len; i++) {
        const struct alter_client_quotas_response_entry *r = &s->altered.entries.at[i];

        if (r->error_code != KAFKA_NONE && r->entity.len > 0) {
            struct bytes name = r->entity.at[0].entity_name;

            name = name.at == NULL ? BYTES("(default)") : name;
            step_error(t, r->error_code, r->error_message, "Cannot copy the quotas of %.*s %.*s",
                       SOURCE_TEXT(r->entity.at[0].entity_type), SOURCE_TEXT(name));
        }
    }
    alter_next(t);
}

/* Keeps the source's list for the next round. After a failure the older list stays, so that its removals are tried again. */
static void finish(struct task *t)
{
    struct quota_sync *s = context_of(t)->state;

    if (task_failure(t) == NULL && !t->arena->exhausted) {
        free_list(context_of(t)->kept);
        context_of(t)->kept = s->now;
        s->now = NULL;
    }
    step_finish(t);
}

static void release(struct task *t)
{
    free_list(((struct quota_sync *)context_of(t)->state)->now);
}

const struct link_step link_sync_quotas = {.name = "quotas",
                                           .every = 6,
                                           .is_cluster_wide = true,
                                           .state_bytes = sizeof(struct quota_sync),
                                           .start = start,
                                           .release = release,
                                           .free = free_list};
