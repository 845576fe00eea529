/* tools/admin/feature_level.c: reads the level from ApiVersions.
 *
 * A node that has not joined its cluster yet reports no level.
 */
#include "tools/admin/feature_level.h"

#include "schema/api_versions.h"

#define FEATURE_LEVEL_NAME BYTES("weir.feature.level")

static enum err query(struct cli *c, int32_t broker, int *supported, int *out)
{
    struct api_versions_request rq;
    struct api_versions_response rs;
    struct client_call call = {
        .broker = broker, .api = API_API_VERSIONS, .request = &rq, .response = &rs};
    int level = 0; /* level 0 is not listed among the finalized features */

    api_versions_request_init(&rq);
    rq.client_software_name = BYTES("weir");
    rq.client_software_version = BYTES("1");
    TRY(client_do(c->client, &call, c->arena));
    *supported = -1;
    for (int32_t i = 0; i < rs.supported_features.len; i++) {
        if (bytes_equal(rs.supported_features.at[i].name, FEATURE_LEVEL_NAME)) {
            *supported = rs.supported_features.at[i].max_version;
        }
    }
    for (int32_t i = 0; i < rs.finalized_features.len; i++) {
        if (bytes_equal(rs.finalized_features.at[i].name, FEATURE_LEVEL_NAME)) {
            level = rs.finalized_features.at[i].max_version_level;
        }
    }
    *out = *supported >= 0 ? level : -1;
    return OK;
}

enum err feature_level_query(struct cli *c, int *out)
{
    int supported = 0;

    return query(c, CLIENT_ANY_BROKER, &supported, out);
}

enum err feature_level_of_broker(struct cli *c, int32_t broker, int *out)
{
    int level = 0;

    return query(c, broker, out, &level);
}
