/* broker/image/topic_defaults.c: compares the brokers' views of the settings.
 *
 * Any broker may run a backup, a restore or a link, so the result must not depend on that broker's own overrides.
 */
#include "broker/image/topic_defaults.h"

#include <stdio.h>

static struct config_view view_without_overrides(const struct config *c, const struct image *i)
{
    return (struct config_view){.config = c, .cluster = config_view_of(c, i).cluster};
}

static struct own_configs overrides_of(const struct image *i, const struct image_broker *b)
{
    char id[sizeof("-2147483648")];

    (void)snprintf(id, sizeof(id), "%d", b->id);
    const struct image_resource *r = image_resource_find(i, RESOURCE_BROKER, bytes_of(id));

    return r == NULL ? (struct own_configs){0} : (struct own_configs){r->configs, r->config_count};
}

static int64_t retention_of(struct bytes text)
{
    int64_t limit = -1;

    return bytes_to_i64(text, &limit) == OK && limit >= 0 ? limit : INT64_MAX;
}

struct bytes topic_default_of_cluster(const struct config *c, const struct image *i,
                                      enum topic_config_key key, struct arena *arena,
                                      enum config_level *from)
{
    const bool is_retention =
        key == TOPIC_CONFIG_RETENTION_MS || key == TOPIC_CONFIG_RETENTION_BYTES;
    struct config_view view = config_view_of(c, i);
    struct bytes result = topic_config_default(&view, key, arena, from);

    for (int32_t k = 0, seen = 0; k < image_broker_count(i); k++) {
        enum config_level level;

        if (image_broker_at(i, k)->only_controls) {
            continue;
        }
        view.broker = overrides_of(i, image_broker_at(i, k));
        const struct bytes value = topic_config_default(&view, key, arena, &level);

        if (seen++ == 0 || (is_retention && retention_of(value) > retention_of(result))) {
            result = value;
            *from = level;
        } else if (!is_retention && !bytes_equal(value, result)) {
            view = view_without_overrides(c, i);
            return topic_config_default(&view, key, arena, from);
        }
    }
    return result;
}

static int64_t longer(int64_t a, int64_t b)
{
    return a < 0 || b < 0 ? -1 : MAX(a, b);
}

void topic_default_retention(const struct config *c, const struct image *i, int64_t *ms,
                             int64_t *bytes)
{
    struct config_view view = config_view_of(c, i);
    struct topic_settings s;

    topic_settings_resolve(&view, (struct own_configs){0}, &s);
    *ms = s.retention_ms;
    *bytes = s.retention_bytes;
    for (int32_t k = 0; i != NULL && k < image_broker_count(i); k++) {
        const struct own_configs overrides = overrides_of(i, image_broker_at(i, k));

        if (!image_broker_at(i, k)->only_controls && overrides.at != view.broker.at) {
            view.broker = overrides;
            topic_settings_resolve(&view, (struct own_configs){0}, &s);
            *ms = longer(*ms, s.retention_ms);
            *bytes = longer(*bytes, s.retention_bytes);
        }
    }
}

bool topic_default_is(const struct config *c, const struct image *i, enum topic_config_key key,
                      struct bytes value, struct arena *arena)
{
    struct config_view view = view_without_overrides(c, i);
    enum config_level level;
    bool is_same = bytes_equal(value, topic_config_default(&view, key, arena, &level));

    for (int32_t k = 0; is_same && k < image_broker_count(i); k++) {
        view.broker = overrides_of(i, image_broker_at(i, k));
        is_same = view.broker.len == 0 ||
                  bytes_equal(value, topic_config_default(&view, key, arena, &level));
    }
    return is_same;
}
