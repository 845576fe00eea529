/* broker/controller/alter_request.c: a request that changes settings, from its handler to core 0 and back.
 *
 * FLOW     Things that stand twice are refused here; the others are planned in one metadata decision
 *          (broker/controller/alter_config.c), against the newest state there is.
 * START    A share group's start offset is final, and its partitions' leaders choose it by share.auto.offset.reset. So that setting is
 *          acknowledged only when every live broker has it.
 * TIERING  Disabling tiered storage deletes records. It is acknowledged, also when it is repeated, only when the object store knows that.
 * LOGGERS  A log level is not metadata. The node that was asked changes it at once, even without a controller.
 * FAILURE  The metadata log does not take the change: then nothing was changed, and each thing is told so.
 */
#include "broker/controller/alter_config.h"

#include "broker/controller/broker_catch_up.h"
#include "broker/controller/dead_letter_topics.h"
#include "broker/controller/folder_deletion_wait.h"
#include "broker/controller/loggers.h"
#include "broker/controller/names.h"
#include "broker/security/access.h"
#include "broker/security/audit_change.h"

static bool is_for_metadata(const struct config_alteration *a)
{
    return a->error == KAFKA_NONE && a->type != RESOURCE_LOGGER;
}

static void decide_alterations(struct metadata *m, struct metadata_change *change)
{
    struct config_alterations *all = CONTAINER_OF(change, struct config_alterations, change);
    struct arena *arena = all->rq->arena;
    struct dead_letter_check check = {
        .image = metadata_draft(m), .config = metadata_core(m)->config, .arena = arena};
    int32_t subscriptions_added = 0;

    for (int32_t i = 0; i < all->count && !arena->exhausted; i++) {
        struct config_alteration *a = &all->items[i];
        if (is_for_metadata(a)) {
            a->subscriptions_added = subscriptions_added;
            alter_config_plan(a, metadata_draft(m), metadata_core(m)->config, arena);
            subscriptions_added += a->adds_subscription && a->error == KAFKA_NONE;
        }
        if (is_for_metadata(a) && !arena->exhausted) {
            a->message = dead_letter_check_alteration(&check, a);
            a->error = a->message.at == NULL ? KAFKA_NONE : KAFKA_INVALID_CONFIG;
        }
    }
    for (int32_t i = 0; i < all->count && !all->validate_only && !arena->exhausted; i++) {
        const struct config_alteration *a = &all->items[i];
        for (int32_t k = 0; is_for_metadata(a) && k < a->put_count; k++) {
            metadata_put_config(m, (enum image_resource_type)a->type, a->name, &a->puts[k]);
        }
    }
    all->done(all); /* the response for the audit record; it is made again afterwards */
}

static bool sets_share_start(const struct config_alteration *a)
{
    for (int32_t i = 0; a->error == KAFKA_NONE && a->type == RESOURCE_GROUP && i < a->count; i++) {
        if (a->alters[i].operation == ALTER_SET &&
            group_config_find(a->alters[i].key) == GROUP_CONFIG_SHARE_AUTO_OFFSET_RESET) {
            return true;
        }
    }
    return false;
}

static void brokers_caught_up(void *context, int32_t lagging)
{
    struct config_alterations *all = context;

    for (int32_t i = 0; lagging != BROKER_CATCH_UP_NONE && i < all->count; i++) {
        struct config_alteration *a = &all->items[i];
        if (sets_share_start(a)) {
            a->error = KAFKA_REQUEST_TIMED_OUT;
            a->message = arena_format(all->rq->arena,
                                      "The change is stored, but broker %d has not confirmed it. "
                                      "Repeat the change before you start the group's consumers.",
                                      lagging);
        }
    }
    all->done(all);
}

/* True if the item has set remote.storage.enable, and its topic is now not tiered. */
static bool disables_tiering(const struct image *image, const struct config_alteration *a)
{
    const struct image_topic *t = a->error == KAFKA_NONE && a->type == RESOURCE_TOPIC
                                      ? image_topic_by_name(image, a->name)
                                      : NULL;
    bool is_set = a->replace;

    for (int32_t i = 0; t != NULL && i < a->count; i++) {
        is_set =
            is_set || topic_config_find(a->alters[i].key) == TOPIC_CONFIG_REMOTE_STORAGE_ENABLE;
    }
    return t != NULL && is_set && !t->settings.remote.enabled;
}

static void store_awaited(void *context)
{
    struct config_alterations *all = context;
    bool awaits_brokers = false;

    for (int32_t i = 0; i < all->count; i++) {
        struct config_alteration *a = &all->items[i];

        if (all->deletions[i].is_pending) {
            a->error = KAFKA_REQUEST_TIMED_OUT;
            a->message = BYTES("Tiered storage is disabled, " FOLDER_DELETION_ADVICE);
        }
        awaits_brokers = awaits_brokers || sets_share_start(a);
    }
    if (awaits_brokers) {
        broker_catch_up_start(all->rq, brokers_caught_up, all);
    } else {
        all->done(all);
    }
}

static void alterations_decided(struct metadata_change *change)
{
    struct config_alterations *all = CONTAINER_OF(change, struct config_alterations, change);

    for (int32_t i = 0; i < all->count; i++) {
        struct config_alteration *a = &all->items[i];
        if (change->err != OK && is_for_metadata(a)) {
            a->error = metadata_error_of(change->err);
            a->message = BYTES("The change could not be written to the metadata log.");
        }
        all->deletions[i] = (struct awaited_deletion){
            .topic = disables_tiering(all->rq->core->image, a) ? a->name : BYTES_NULL};
    }
    if (all->validate_only) {
        all->done(all);
    } else {
        folder_deletion_wait(all->rq, all->deletions, all->count, store_awaited, all);
    }
    request_release(all->rq);
}

/* Things that stand twice; those of different types may have one name. */
static bool refuse_doubles(struct config_alterations *all)
{
    struct arena *arena = all->rq->arena;
    struct name_at *names = ARENA_ARRAY(arena, struct name_at, all->count);

    for (int32_t i = 0; names != NULL && i < all->count; i++) {
        const struct config_alteration *a = &all->items[i];
        struct bytes name = arena_format(arena, "%d %.*s", a->type, BYTES_ARG(a->name));
        names[i] = (struct name_at){.name = name, .at = i};
    }
    if (arena->exhausted) {
        return false;
    }
    names_find_doubles(names, all->count);
    for (int32_t i = 0; i < all->count; i++) {
        if (names[i].twice) {
            all->items[names[i].at].error = KAFKA_INVALID_REQUEST;
            all->items[names[i].at].message = BYTES("Duplicate resource in the request.");
        }
    }
    return true;
}

static void check_access(const struct request *rq, struct config_alteration *a)
{
    /* On a controller's listener, Kafka treats log levels as a matter between nodes. */
    bool between_nodes = rq->to_controller && a->type == RESOURCE_LOGGER;

    a->error =
        access_config(rq, between_nodes ? ACL_CLUSTER_ACTION : ACL_ALTER_CONFIGS, a->type, a->name);
    if (a->error != KAFKA_NONE) {
        a->message = bytes_of(kafka_error_info(a->error)->text);
    }
}

static void alter_logger(const struct config_alterations *all, struct config_alteration *a)
{
    struct request *rq = all->rq;

    alter_config_plan(a, rq->image, rq->core->config, rq->arena);
    if (a->error == KAFKA_NONE && !all->validate_only && !rq->arena->exhausted) {
        loggers_set(a->alters, a->count);
    }
}

struct config_alterations *config_alterations_new(struct request *rq, int32_t count,
                                                  bool validate_only, void *out,
                                                  void (*done)(struct config_alterations *all))
{
    struct config_alteration *items = ARENA_ARRAY(rq->arena, struct config_alteration, count);
    struct awaited_deletion *deletions = ARENA_ARRAY(rq->arena, struct awaited_deletion, count);
    struct config_alterations *all = ARENA_NEW(rq->arena, struct config_alterations);

    if (all != NULL) {
        *all = (struct config_alterations){
            rq, items, count, validate_only, out, .done = done, .deletions = deletions};
    }
    return all;
}

void alter_configs_start(struct config_alterations *all)
{
    bool needs_metadata = false;

    if (!refuse_doubles(all)) {
        return;
    }
    for (int32_t i = 0; i < all->count; i++) {
        struct config_alteration *a = &all->items[i];
        a->caller = &all->rq->caller;
        if (a->error == KAFKA_NONE) {
            check_access(all->rq, a);
        }
        if (a->error == KAFKA_NONE && a->type == RESOURCE_LOGGER) {
            alter_logger(all, a);
        }
        needs_metadata = needs_metadata || is_for_metadata(a);
    }
    if (!needs_metadata) {
        all->done(all);
        return;
    }
    all->change =
        (struct metadata_change){.decide = decide_alterations, .done = alterations_decided};
    request_hold(all->rq);
    audit_change_submit(all->rq, &all->change);
}
