/* tools/admin/feature_level.c: reads the level from ApiVersions.
 *
 * A node that has not joined its cluster yet reports no level.
 */
#include "tools/admin/feature_level.h"

#include "schema/api_versions.h"

static enum err query(struct cli *c, int32_t broker, int *supported, int *out)
{
    struct api_versions_request rq;
    struct api_versions_response rs;
    struct client_call call = {
        .broker = broker, .api = API_API_VERSIONS, .request = &rq, .response = &rs};

    api_versions_request_init(&rq);
    rq.client_software_name = BYTES("weir");
    rq.client_software_version = BYTES("1");
    TRY(client_do(c->client, &call, c->arena));
    const struct client_levels levels = client_levels_of(&rs);

    *supported = levels.supported;
    *out = levels.supported >= 0 ? levels.finalized : -1;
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
