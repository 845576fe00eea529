/* broker/controller/remote_topics.c: Kafka's rules for tiered topics, and Weir's own for queues, internal topics and the feature level.
 *
 * The store is required only to enable tiering. So a topic can still be altered after weir.remote.url was removed.
 */
#include "broker/controller/remote_topics.h"

#include "broker/image/internal_topics.h"

/* Is a limit larger than another? A negative one is unlimited. */
static bool exceeds(int64_t limit, int64_t other)
{
    return other >= 0 && (limit < 0 || limit > other);
}

static struct bytes check_limits(const struct topic_settings *s)
{
    const struct remote_settings *r = &s->remote;

    if (exceeds(r->local_bytes, s->retention_bytes)) {
        return BYTES("local.retention.bytes must not be -1 or more than retention.bytes.");
    }
    if (exceeds(r->local_ms, s->retention_ms)) {
        return BYTES("local.retention.ms must not be -1 or more than retention.ms.");
    }
    if (r->copy_lag_bytes > 0 && exceeds(r->copy_lag_bytes, r->local_bytes)) {
        return BYTES("remote.copy.lag.bytes must not be more than the local retention size.");
    }
    if (r->copy_lag_ms > 0 && exceeds(r->copy_lag_ms, r->local_ms)) {
        return BYTES("remote.copy.lag.ms must not be more than the local retention time.");
    }
    if (r->is_paused &&
        (r->local_bytes != MAX(s->retention_bytes, -1) || r->local_ms != s->retention_ms)) {
        return BYTES(
            "With remote.log.copy.disable=true, local.retention.ms and local.retention.bytes must "
            "be -2 or equal to "
            "retention.ms and retention.bytes, because no more records leave the disk.");
    }
    return BYTES_NULL;
}

struct bytes remote_topic_check_configs(const struct image *image, const struct config_view *view,
                                        struct bytes topic, struct own_configs next)
{
    const struct image_topic *now = image_topic_by_name(image, topic);
    bool is_tiered = now != NULL && now->settings.remote.enabled;
    struct topic_settings s;

    /* An older controller would reject every later change to the topic. */
    if (own_config(next, BYTES("weir.remote.lag.max.ms")).at != NULL &&
        !image_allows(image, FEATURE_LEVEL_3)) {
        return BYTES("Cannot set weir.remote.lag.max.ms: " FEATURE_LEVEL_ADVICE ".");
    }
    topic_settings_resolve(view, next, &s);
    if (!s.remote.enabled) {
        return is_tiered && !s.remote.deletes_on_disable
                   ? BYTES(
                         "Disabling tiered storage deletes the topic's objects. Set "
                         "remote.log.delete.on.disable=true to do that, "
                         "or remote.log.copy.disable=true to stop the uploads and keep the objects "
                         "readable.")
                   : BYTES_NULL;
    }
    if (!is_tiered && bytes_trim(config_text(view->config, CONFIG_WEIR_REMOTE_URL)).len == 0) {
        return BYTES(
            "Tiered storage is not configured: set weir.remote.url on all nodes, including the "
            "controllers.");
    }
    if (!image_allows(image, FEATURE_LEVEL_3)) {
        return BYTES("Cannot enable tiered storage: " FEATURE_LEVEL_ADVICE ".");
    }
    if (topic_is_internal(topic, next)) {
        return BYTES("An internal topic cannot use tiered storage.");
    }
    if ((s.cleanup & CLEANUP_COMPACT) != 0) {
        return BYTES(
            "Tiered storage does not support compacted topics: cleanup.policy must be delete or "
            "empty.");
    }
    if (s.queue.enabled) {
        return BYTES(
            "weir.queue=true cannot be combined with remote.storage.enable=true, because a queue's "
            "index needs its records "
            "on the disk. Share groups can read a tiered topic without weir.queue.");
    }
    return check_limits(&s);
}

static bool is_compacted(const struct config_view *view, struct own_configs own)
{
    struct topic_settings s;

    topic_settings_resolve(view, own, &s);
    return (s.cleanup & CLEANUP_COMPACT) != 0;
}

struct bytes remote_topics_check_defaults(const struct image *image, const struct config_view *now,
                                          const struct config_view *next, struct arena *arena)
{
    const struct own_configs none = {NULL, 0};

    if (is_compacted(now, none) || !is_compacted(next, none)) {
        return BYTES_NULL;
    }
    for (int32_t i = 0; i < image_topic_count(image); i++) {
        const struct image_topic *t = image_topic_at(image, i);

        if (t->settings.remote.enabled &&
            is_compacted(next, (struct own_configs){t->configs, t->config_count})) {
            return arena_format(arena,
                                "This would compact the tiered topic '%.*s'. Set "
                                "cleanup.policy=delete on all tiered topics first.",
                                BYTES_ARG(t->name));
        }
    }
    return BYTES_NULL;
}
