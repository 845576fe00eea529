/* broker/handlers/api_versions.c: ApiVersions: what this broker serves.
 *
 * The list is the dispatch table: an API is in it if and only if its handler is there, and clients of this listener may use
 * it. From version 3 on the client names its software; from 5 on it may say which cluster and node it believes to talk to, and
 * is told to bootstrap again when it is wrong (KIP-1242). Unknown versions never come here: dispatch answers them itself.
 *
 * FEATURES From version 3 on (broker/image/features.h).
 *          Version 3 cannot tell a lowest level of 0, so of such features it names only the level that is on (KIP-1022).
 */
#include "schema/api_versions.h"
#include "broker/handlers/handler.h"

#include "broker/controller/readiness.h"
#include "broker/core/node.h"
#include "broker/image/client_subscriptions.h"
#include "broker/image/features.h"
#include "protocol/message.h"
#include "schema/apis.h"

enum {
    SOFTWARE_FROM = 3,
    FEATURES_FROM = 3,
    LEVEL_0_FROM = 4,
    IDENTITY_FROM = 5,
    NO_NODE = -1,
};

static bool alphanumeric(uint8_t c)
{
    return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9');
}

/* [a-zA-Z0-9](?:[a-zA-Z0-9\-.]*[a-zA-Z0-9])? */
static bool software_ok(struct bytes s)
{
    if (s.len == 0 || !alphanumeric(s.at[0]) || !alphanumeric(s.at[s.len - 1])) {
        return false;
    }
    for (size_t i = 0; i < s.len; i++) {
        if (!alphanumeric(s.at[i]) && s.at[i] != '-' && s.at[i] != '.') {
            return false;
        }
    }
    return true;
}

static enum kafka_error check(const struct request *rq, const struct api_versions_request *in)
{
    if (rq->version >= SOFTWARE_FROM &&
        (!software_ok(in->client_software_name) || !software_ok(in->client_software_version))) {
        return KAFKA_INVALID_REQUEST;
    }
    if (rq->version < IDENTITY_FROM || (in->cluster_id.at == NULL && in->node_id == NO_NODE)) {
        return KAFKA_NONE;
    }
    if (in->cluster_id.at == NULL || in->node_id == NO_NODE) {
        return KAFKA_INVALID_REQUEST;
    }
    bool ours = rq->image == NULL || bytes_equal(in->cluster_id, image_cluster_id(rq->image));
    return ours && in->node_id == rq->core->node->broker_id ? KAFKA_NONE
                                                            : KAFKA_REBOOTSTRAP_REQUIRED;
}

static void fill_features(const struct request *rq, struct api_versions_response *out)
{
    const struct feature *f;
    int32_t room = 0;

    for (int at = 0; feature_next(&at) != NULL;) {
        room++;
    }
    out->finalized_features_epoch = image_version(rq->image);
    out->supported_features = api_versions_response_supported_features_new(rq->arena, room);
    out->finalized_features = api_versions_response_finalized_features_new(rq->arena, room);
    if (rq->arena->exhausted) {
        return;
    }
    out->supported_features.len = out->finalized_features.len = 0;
    for (int at = 0; (f = feature_next(&at)) != NULL;) {
        int16_t level = feature_level(f, rq->image);

        if (f->advertised_lowest > 0 || rq->version >= LEVEL_0_FROM) {
            out->supported_features.at[out->supported_features.len++] =
                (struct api_versions_response_supported_feature){.name = f->name,
                                                                 .min_version =
                                                                     f->advertised_lowest,
                                                                 .max_version = f->highest};
        }
        if (level > 0) { /* at level 0 it is not there */
            out->finalized_features.at[out->finalized_features.len++] =
                (struct api_versions_response_finalized_feature){
                    .name = f->name, .min_version_level = level, .max_version_level = level};
        }
    }
}

/* Clients begin to send telemetry requests when they see the two APIs, so these are listed only while a subscription exists. */
static bool is_advertised(const struct request *rq, const struct api_info *api)
{
    if (api->key == API_GET_TELEMETRY_SUBSCRIPTIONS || api->key == API_PUSH_TELEMETRY) {
        return client_subscription_count(rq->image) > 0 && request_may_use(rq, api);
    }
    return api->key < API_OWN_FIRST && request_may_use(rq, api);
}

void handle_api_versions(struct request *rq, const struct api_versions_request *in,
                         struct api_versions_response *out)
{
    out->error_code = check(rq, in);
    if (out->error_code != KAFKA_NONE) {
        return;
    }
    out->api_keys = api_versions_response_api_keys_new(rq->arena, DISPATCH_COUNT);
    int32_t room = out->api_keys.len;
    out->api_keys.len = 0;
    for (int32_t i = 0; i < room; i++) {
        const struct api_info *api = dispatch_rows[i].api;
        if (is_advertised(rq, api)) {
            out->api_keys.at[out->api_keys.len++] =
                (struct api_versions_response_api_key){.api_key = api->key,
                                                       .min_version = api->advertise_from,
                                                       .max_version = api->last_stable};
        }
    }
    if (rq->version >= FEATURES_FROM && rq->image != NULL) {
        fill_features(rq, out);
        readiness_report(rq, in, out);
    }
}
