/* broker/image/features.c: the list of features.
 *
 * WHY      Clients choose their ways by these names, so one is told when its way is whole, and not before.
 */
#include "broker/image/features.h"

#include "schema/apis.h"
#include "schema/dispatch.h"

enum { KAFKA_3_3 = 7, KAFKA_4_4 = 33 }; /* levels of metadata.version */

static const struct feature features[] = {
    {BYTES("group.version"), 0, 1, 1, API_CONSUMER_GROUP_HEARTBEAT},
    {BYTES("metadata.version"), KAFKA_3_3, KAFKA_4_4, KAFKA_4_4, API_UPDATE_FEATURES},
    {TRANSACTION_VERSION, 0, 0, 2, API_END_TXN},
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

int16_t feature_level(const struct feature *f, const struct image *image)
{
    int16_t set = image != NULL && bytes_equal(f->name, TRANSACTION_VERSION)
                      ? image_transaction_version(image)
                      : -1;

    return set < 0 ? f->highest : MIN(set, f->highest);
}
