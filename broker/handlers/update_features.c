/* broker/handlers/update_features.c: UpdateFeatures (KIP-584, KIP-778): changes the cluster's finalized feature levels.
 *
 * An update to the current level does nothing, and metadata.version supports only one level. One invalid update fails the whole request.
 * A request that changes a level goes to the controller, which validates it again.
 */
#include "schema/update_features.h"
#include "broker/handlers/handler.h"

#include "broker/image/features.h"
#include "broker/metadata/metadata.h"
#include "broker/security/audit_change.h"

enum { TYPES_FROM = 1, UPGRADE = 1, UNSAFE_DOWNGRADE = 3 };

struct update {
    struct metadata_change change;
    struct request *rq;
    const struct update_features_request *in;
    struct update_features_response *out;
};

/* Nodes below FEATURE_LEVEL_4 store only the level of transaction.version, and would ignore that another feature is off. */
static bool needs_newer_cluster(const struct feature *f, const struct image *now, int16_t level)
{
    enum kafka_feature feature = kafka_feature_find(f->name);

    return feature != KAFKA_FEATURE_COUNT && feature != TRANSACTION_VERSION_FEATURE &&
           !image_allows(now, FEATURE_LEVEL_4) &&
           (level != f->highest || level != feature_level(f, now));
}

/* Returns why the update is invalid, or null if it is valid. */
static struct bytes why_not(const struct request *rq, const struct image *now,
                            const struct update_features_request_feature_update *u)
{
    const struct feature *f = feature_find(u->feature);
    bool upgrade = u->upgrade_type == UPGRADE;

    if (rq->version >= TYPES_FROM &&
        (!upgrade && (u->upgrade_type < UPGRADE || u->upgrade_type > UNSAFE_DOWNGRADE))) {
        return arena_format(rq->arena, "%d is not a valid upgrade type", u->upgrade_type);
    }
    /* Weir lacks these features of Kafka, so turning them off does nothing. `kafka-features --release-version` turns them on. */
    if (bytes_equal(u->feature, BYTES("eligible.leader.replicas.version")) ||
        bytes_equal(u->feature, BYTES("kraft.version"))) {
        return u->max_version_level == 0
                   ? BYTES_NULL
                   : BYTES(
                         "Weir does not need this feature and cannot turn it on. Use --feature "
                         "NAME=LEVEL instead of --release-version");
    }
    if (f == NULL) {
        return BYTES("Weir does not support this feature.");
    }
    if (u->max_version_level < f->lowest || u->max_version_level > f->highest) {
        return arena_format(rq->arena, "level %d is not supported, only levels %d to %d",
                            u->max_version_level, f->lowest, f->highest);
    }
    if (bytes_equal(f->name, WEIR_FEATURE_LEVEL) && u->max_version_level != feature_level(f, now)) {
        return BYTES(
            "it is raised automatically when all nodes support the next level and none has "
            "weir.feature.level.max set; it cannot be lowered");
    }
    if (needs_newer_cluster(f, now, u->max_version_level)) {
        return BYTES(FEATURE_LEVEL_ADVICE);
    }
    bool lower = u->max_version_level < feature_level(f, now);
    bool may_lower = rq->version >= TYPES_FROM ? !upgrade : u->allow_downgrade;
    if (rq->version >= TYPES_FROM && !upgrade && u->max_version_level > feature_level(f, now)) {
        return BYTES("it is at a lower level, but the request asks for a downgrade");
    }
    return lower && !may_lower
               ? BYTES("it is at a higher level, and the request does not allow a downgrade")
               : BYTES_NULL;
}

static bool is_refused(const struct update *u, const struct image *now)
{
    for (int32_t i = 0; i < u->in->feature_updates.len; i++) {
        const struct update_features_request_feature_update *one = &u->in->feature_updates.at[i];
        struct bytes why = why_not(u->rq, now, one);

        if (why.at != NULL) {
            u->out->error_code = KAFKA_INVALID_UPDATE_VERSION;
            u->out->error_message =
                arena_format(u->rq->arena, "Nothing was changed, because of %.*s: %.*s",
                             BYTES_ARG(one->feature), BYTES_ARG(why));
            return true;
        }
    }
    return false;
}

/* Returns the feature's new level, or -1 for no change. The request must be valid. */
static int16_t new_level(const struct update *u, const struct image *now,
                         enum kafka_feature feature)
{
    int16_t wanted = -1;

    for (int32_t i = 0; i < u->in->feature_updates.len && !u->in->validate_only; i++) {
        const struct update_features_request_feature_update *one = &u->in->feature_updates.at[i];

        if (kafka_feature_find(one->feature) == feature) {
            wanted = one->max_version_level;
        }
    }
    if (wanted >= 0 && wanted == feature_level(feature_find(kafka_feature_name(feature)), now)) {
        return -1;
    }
    return wanted;
}

static bool changes_anything(const struct update *u, const struct image *now)
{
    bool changes = false;

    for (enum kafka_feature f = GROUP_VERSION_FEATURE; f < KAFKA_FEATURE_COUNT; f++) {
        changes = changes || new_level(u, now, f) >= 0;
    }
    return changes;
}

static void answer(struct update *u)
{
    if (u->out->error_code != KAFKA_NONE) {
        return;
    }
    u->out->results =
        update_features_response_results_new(u->rq->arena, u->in->feature_updates.len);
    for (int32_t i = 0; i < u->out->results.len; i++) {
        u->out->results.at[i].feature = u->in->feature_updates.at[i].feature;
    }
}

static void decide_update(struct metadata *m, struct metadata_change *change)
{
    struct update *u = CONTAINER_OF(change, struct update, change);
    bool is_valid = !is_refused(u, metadata_draft(m));

    for (enum kafka_feature f = GROUP_VERSION_FEATURE; is_valid && f < KAFKA_FEATURE_COUNT; f++) {
        int16_t level = new_level(u, metadata_draft(m), f);

        if (level >= 0) {
            metadata_put_kafka_feature(m, f, level);
        }
    }
    answer(u);
}

static void updated(struct metadata_change *change)
{
    struct update *u = CONTAINER_OF(change, struct update, change);

    if (change->err != OK) {
        u->out->error_code = metadata_error_of(change->err);
        u->out->error_message = BYTES("The change could not be written to the metadata log.");
        u->out->results.len = 0;
    }
    request_release(u->rq);
}

void handle_update_features(struct request *rq, const struct update_features_request *in,
                            struct update_features_response *out)
{
    struct update *u = ARENA_NEW(rq->arena, struct update);

    if (u == NULL) {
        return;
    }
    *u = (struct update){
        .change = {.decide = decide_update, .done = updated}, .rq = rq, .in = in, .out = out};
    if (is_refused(u, rq->image) || !changes_anything(u, rq->image)) {
        answer(u);
        return;
    }
    request_hold(rq);
    audit_change_submit(rq, &u->change);
}
