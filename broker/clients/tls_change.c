/* broker/clients/tls_change.c: finds the listener settings in IncrementalAlterConfigs and AlterConfigs.
 *
 * If the caller lacks the AlterConfigs permission, or the change is invalid for another reason, no file is read and the handler
 * rejects the request. So a user who may not change this node's settings learns nothing about its files.
 */
#include "broker/clients/tls_change.h"

#include "broker/clients/dispatch.h"
#include "broker/config/listener_protocol.h"
#include "broker/controller/alter_config.h"
#include "broker/core/node.h"
#include "broker/security/access.h"
#include "broker/security/listener_tls.h"
#include "broker/security/tls_validation.h"
#include "schema/alter_configs.h"
#include "schema/apis.h"
#include "schema/incremental_alter_configs.h"

/* The state of one validation, allocated in the request's arena. */
struct change {
    struct exchange *e;
    struct bytes frame;
    int32_t resource; /* index of the resource that is being validated */
};

/* ---- the two requests ---- */

static int32_t resource_count(const struct request *rq)
{
    return rq->api_key == API_ALTER_CONFIGS
               ? ((const struct alter_configs_request *)rq->in)->resources.len
               : ((const struct incremental_alter_configs_request *)rq->in)->resources.len;
}

static struct config_alteration replacement_of(struct arena *arena,
                                               const struct alter_configs_request_resource *r)
{
    struct config_alter *alters = ARENA_ARRAY(arena, struct config_alter, r->configs.len);
    struct config_alteration a = {r->resource_type, r->resource_name, alters, .replace = true};

    for (; alters != NULL && a.count < r->configs.len; a.count++) {
        alters[a.count] = (struct config_alter){r->configs.at[a.count].name,
                                                r->configs.at[a.count].value, ALTER_SET};
    }
    return a;
}

static struct config_alteration
increment_of(struct arena *arena, const struct incremental_alter_configs_request_resource *r)
{
    struct config_alter *alters = ARENA_ARRAY(arena, struct config_alter, r->configs.len);
    struct config_alteration a = {r->resource_type, r->resource_name, alters, .replace = false};

    for (; alters != NULL && a.count < r->configs.len; a.count++) {
        alters[a.count] =
            (struct config_alter){r->configs.at[a.count].name, r->configs.at[a.count].value,
                                  r->configs.at[a.count].config_operation};
    }
    return a;
}

static struct config_alteration alteration_at(const struct request *rq, int32_t i)
{
    const struct alter_configs_request *whole = rq->in;
    const struct incremental_alter_configs_request *incremental = rq->in;

    return rq->api_key == API_ALTER_CONFIGS
               ? replacement_of(rq->arena, &whole->resources.at[i])
               : increment_of(rq->arena, &incremental->resources.at[i]);
}

static void refuse(struct request *rq, int32_t resource, struct bytes why)
{
    struct alter_configs_response *whole = rq->out;
    struct incremental_alter_configs_response *incremental = rq->out;
    int32_t count = resource_count(rq);

    if (rq->api_key == API_ALTER_CONFIGS) {
        whole->responses = alter_configs_response_resources_new(rq->arena, count);
    } else {
        incremental->responses = incremental_alter_configs_response_resources_new(rq->arena, count);
    }
    for (int32_t i = 0; i < count && !rq->arena->exhausted; i++) {
        struct config_alteration a = alteration_at(rq, i);
        struct bytes message =
            i == resource ? why : BYTES("Not applied, because another resource was rejected.");

        if (rq->api_key == API_ALTER_CONFIGS) {
            whole->responses.at[i] =
                (struct alter_configs_response_resource){.error_code = KAFKA_INVALID_REQUEST,
                                                         .error_message = message,
                                                         .resource_type = a.type,
                                                         .resource_name = a.name};
        } else {
            incremental->responses.at[i] = (struct incremental_alter_configs_response_resource){
                .error_code = KAFKA_INVALID_REQUEST,
                .error_message = message,
                .resource_type = a.type,
                .resource_name = a.name};
        }
    }
    rq->holds = 1;
    request_release(rq);
}

/* ---- inspecting a change ---- */

/* The name of a setting that would be stored without taking effect; null if there is none. */
static struct bytes first_static_setting(const struct config_alteration *a)
{
    for (int32_t i = 0; i < a->count; i++) {
        enum config_key key = config_listener_key(a->alters[i].key);

        if (a->alters[i].operation != ALTER_DELETE &&
            config_is_listener_security(a->alters[i].key) && !listener_tls_reloads(key) &&
            key != CONFIG_SSL_KEYSTORE_TYPE && key != CONFIG_SSL_TRUSTSTORE_TYPE) {
            return a->alters[i].key;
        }
    }
    return BYTES_NULL;
}

static bool names_tls_listener(const struct core *c, struct bytes name, enum config_key key)
{
    const struct endpoints *own = &c->node->endpoints;
    int count = own->count + own->count_controllers;

    for (int i = 0; i <= count; i++) {
        struct bytes listener = i < count ? own->listeners[i].name : controller_listener(c->config);

        if (listener_setting_is(name, listener, BYTES_NULL, key) &&
            security_protocol_has_tls(listener_protocol(c->config, listener))) {
            return true;
        }
    }
    return false;
}

/* The name of a setting that is meant to keep clients out, but applies to no listener of this node; null if there is none. */
static struct bytes first_unused_protection(const struct core *c, const struct config_alteration *a)
{
    for (int32_t i = 0; i < a->count; i++) {
        enum config_key key = config_listener_key(a->alters[i].key);

        if (a->alters[i].operation != ALTER_DELETE &&
            (key == CONFIG_SSL_CLIENT_AUTH || key == CONFIG_WEIR_SSL_CRL_LOCATION) &&
            !names_tls_listener(c, a->alters[i].key, key)) {
            return a->alters[i].key;
        }
    }
    return BYTES_NULL;
}

static bool changes_tls(const struct config_alteration *a)
{
    bool found = false;

    for (int32_t i = 0; i < a->count; i++) {
        found = found || listener_tls_reloads(config_listener_key(a->alters[i].key));
    }
    for (int32_t i = 0; i < a->put_count; i++) {
        found = found || listener_tls_reloads(config_listener_key(a->puts[i].key));
    }
    return found;
}

/* ---- validation ---- */

static void validated(void *owner, enum err e, const char *reason)
{
    struct change *c = owner;
    struct request *rq = &c->e->rq;

    if (e != OK) {
        refuse(rq, c->resource, arena_format(rq->arena, "Invalid TLS settings for %s.", reason));
    } else {
        dispatch_serve(c->e, c->frame);
    }
}

/* Returns why the change is rejected without reading any file, or null. Sets *is_own if this broker must validate it. */
static struct bytes refusal_of(struct request *rq, struct config_alteration *a, bool *is_own)
{
    struct bytes fixed = first_static_setting(a);
    int64_t broker;

    if (fixed.at != NULL) {
        return arena_format(
            rq->arena, "%.*s is read only at startup: change it in the configuration and restart.",
            BYTES_ARG(fixed));
    }
    alter_config_plan(a, rq->image, rq->core->config, rq->arena);
    if (a->error != KAFKA_NONE || !changes_tls(a) || bytes_to_i64(a->name, &broker) != OK) {
        return BYTES_NULL;
    }
    *is_own = broker == rq->core->node->broker_id;
    struct bytes unused = *is_own ? first_unused_protection(rq->core, a) : BYTES_NULL;
    if (unused.at != NULL) {
        return arena_format(rq->arena,
                            "%.*s would have no effect: it names no TLS listener of this broker.",
                            BYTES_ARG(unused));
    }
    return *is_own || rq->to_controller
               ? BYTES_NULL
               : BYTES("TLS settings must be sent to the broker that they are for.");
}

static bool may_alter(const struct request *rq)
{
    struct caller caller = rq->caller;

    access_classify(rq->core->config, &caller);
    return caller_allowed(&caller, rq->image, ACL_ALTER_CONFIGS, ACL_CLUSTER, ACL_CLUSTER_NAME);
}

bool tls_change_wait(struct exchange *e, struct bytes frame)
{
    struct request *rq = &e->rq;
    struct change found = {e, frame, -1};
    struct own_configs puts = {0};

    if ((rq->api_key != API_ALTER_CONFIGS && rq->api_key != API_INCREMENTAL_ALTER_CONFIGS) ||
        rq->core->node->tls == NULL || rq->image == NULL || !may_alter(rq)) {
        return false;
    }
    if (rq->handler_state != NULL) { /* second call, after validation */
        rq->handler_state = NULL;
        return false;
    }
    for (int32_t i = 0; i < resource_count(rq) && !rq->arena->exhausted; i++) {
        struct config_alteration a = alteration_at(rq, i);
        bool is_own = false;
        struct bytes why = a.type == RESOURCE_BROKER ? refusal_of(rq, &a, &is_own) : BYTES_NULL;

        if (why.at != NULL) {
            refuse(rq, i, why);
            return true;
        }
        found.resource = is_own ? i : found.resource;
        puts = is_own ? (struct own_configs){a.puts, a.put_count} : puts;
    }
    if (found.resource < 0 && !rq->arena->exhausted) {
        return false;
    }
    struct change *c = rq->handler_state = ARENA_NEW(rq->arena, struct change);
    if (c != NULL) {
        *c = found;
    }
    if (c == NULL || tls_validation_start(rq->core, puts, validated, c) != OK) {
        refuse(rq, found.resource, BYTES("The broker cannot validate TLS settings now."));
    }
    return true;
}
