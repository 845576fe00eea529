/* tools/admin/feature_level.c: reads the level from ApiVersions.
 *
 * A node that has not joined its cluster yet reports no level.
 */
#include "tools/admin/feature_level.h"

#include "schema/api_versions.h"

#define FEATURE_LEVEL_NAME BYTES("weir.feature.level")

enum err feature_level_query(struct cli *c, int *out)
{
    struct api_versions_request rq;
    struct api_versions_response rs;
    struct client_call call = {
        .broker = CLIENT_ANY_BROKER, .api = API_API_VERSIONS, .request = &rq, .response = &rs};
    bool is_supported = false;
    int level = 0; /* level 0 is not listed among the finalized features */

    api_versions_request_init(&rq);
    rq.client_software_name = BYTES("weir");
    rq.client_software_version = BYTES("1");
    TRY(client_do(c->client, &call, c->arena));
    for (int32_t i = 0; i < rs.supported_features.len; i++) {
        is_supported =
            is_supported || bytes_equal(rs.supported_features.at[i].name, FEATURE_LEVEL_NAME);
    }
    for (int32_t i = 0; i < rs.finalized_features.len; i++) {
        if (bytes_equal(rs.finalized_features.at[i].name, FEATURE_LEVEL_NAME)) {
            level = rs.finalized_features.at[i].max_version_level;
        }
    }
    *out = is_supported ? level : -1;
    return OK;
}
