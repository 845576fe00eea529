/* broker/image/features.c: the list of features.
 *
 * WHY      Clients choose a protocol by these names, so a feature is advertised only once it is fully implemented.
 */
#include "broker/image/features.h"

#include "broker/config/config_value.h"
#include "schema/apis.h"
#include "schema/dispatch.h"

enum { KAFKA_3_3 = 7, KAFKA_4_4 = 33 }; /* levels of metadata.version */

static const struct feature features[] = {
    {GROUP_VERSION, 0, 0, 1, API_CONSUMER_GROUP_HEARTBEAT},
    {BYTES("metadata.version"), KAFKA_3_3, KAFKA_4_4, KAFKA_4_4, API_UPDATE_FEATURES},
    {SHARE_VERSION, 0, 0, 2, API_SHARE_FETCH}, /* level 1 behaves like level 2 */
    {STREAMS_VERSION, 0, 0, 1, API_STREAMS_GROUP_HEARTBEAT},
    {TRANSACTION_VERSION, 0, 0, 2, API_END_TXN},
    {WEIR_FEATURE_LEVEL, 0, 0, FEATURE_LEVEL_LATEST, API_UPDATE_FEATURES},
};

const struct feature *feature_next(int *at)
{
    while (*at < (int)COUNT_OF(features)) {
        const struct feature *f = &features[(*at)++];

        if (dispatch_find(f->api_key) != NULL) {
            return f;
        }
    }
    return NULL;
}

const struct feature *feature_find(struct bytes name)
{
    const struct feature *f;

    for (int at = 0; (f = feature_next(&at)) != NULL;) {
        if (bytes_equal(f->name, name)) {
            return f;
        }
    }
    return NULL;
}

int16_t feature_level_supported(const struct config *config)
{
    int64_t limit = config_i64(config, CONFIG_WEIR_FEATURE_LEVEL_MAX);

    return (int16_t)(limit < 0 ? FEATURE_LEVEL_LATEST : MIN(limit, (int64_t)FEATURE_LEVEL_LATEST));
}

int16_t feature_level(const struct feature *f, const struct image *image)
{
    if (bytes_equal(f->name, WEIR_FEATURE_LEVEL)) {
        return image == NULL ? f->lowest : image_feature_level(image);
    }
    enum kafka_feature feature = kafka_feature_find(f->name);

    if (feature == KAFKA_FEATURE_COUNT) {
        return f->highest;
    }
    if (!feature_is_on(image, feature)) {
        return 0;
    }
    int16_t set = (int16_t)(image == NULL ? -1 : image_kafka_feature(image, feature));

    return set < 0 ? f->highest : MIN(set, f->highest);
}

struct initial_levels {
    int16_t *levels;
    enum err err;
};

static enum err parse_initial(struct bytes text, int16_t levels[KAFKA_FEATURE_COUNT])
{
    ptrdiff_t equals = bytes_find(text, '=');
    struct bytes name = bytes_trim(bytes_slice(text, 0, (size_t)MAX(equals, 0)));
    struct bytes value = bytes_trim(bytes_slice(text, (size_t)(equals + 1), text.len));
    enum kafka_feature feature = kafka_feature_find(name);
    const struct feature *f = feature_find(name);
    int64_t level;

    if (f == NULL || feature == KAFKA_FEATURE_COUNT) {
        return fail(ERR_USAGE,
                    "weir.initial.features: '%.*s' is not FEATURE=LEVEL with group.version, "
                    "share.version, streams.version or transaction.version",
                    BYTES_ARG(text));
    }
    if (bytes_to_i64(value, &level) != OK || level < f->lowest || level > f->highest) {
        return fail(ERR_USAGE, "weir.initial.features: the level of %.*s must be from %d to %d",
                    BYTES_ARG(name), f->lowest, f->highest);
    }
    if (levels[feature] >= 0) {
        return fail(ERR_USAGE, "weir.initial.features names %.*s twice", BYTES_ARG(name));
    }
    levels[feature] = (int16_t)level;
    return OK;
}

static void add_initial(void *context, struct bytes element)
{
    struct initial_levels *to = context;

    to->err = to->err == OK ? parse_initial(element, to->levels) : to->err;
}

enum err features_initial(const struct config *config, int16_t levels[KAFKA_FEATURE_COUNT])
{
    struct bytes list = config_text(config, CONFIG_WEIR_INITIAL_FEATURES);
    struct initial_levels parsed = {.levels = levels};

    for (int i = 0; i < KAFKA_FEATURE_COUNT; i++) {
        levels[i] = -1;
    }
    if (list.len > 0 && feature_level_supported(config) < FEATURE_LEVEL_4) {
        return fail(ERR_USAGE,
                    "weir.initial.features needs feature level %d: remove weir.feature.level.max",
                    FEATURE_LEVEL_4);
    }
    config_list_each(list, add_initial, &parsed);
    return parsed.err;
}
