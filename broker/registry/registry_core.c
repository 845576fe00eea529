/* broker/registry/registry_core.c: connects the registry to a core: its lifecycle, limits, access checks and gauges.
 *
 * MEMORY   Every node holds the whole store, and twice while it loads a snapshot from another node. So the store is limited to a part
 *          of the memory limit, whatever the setting says. A write is checked on the node that receives it and on the controller.
 *          Jobs run on every core, so each gets little working memory. Only two jobs of a node get more: the writer's, and the one
 *          whose task holds the node's large allowance.
 */
#include "broker/registry/registry_core.h"

#include "base/mem.h"
#include "broker/core/node.h"
#include "broker/image/image_records.h"
#include "broker/registry/registry_service.h"
#include "broker/registry/registry_writer.h"
#include "broker/security/audit.h"
#include "broker/security/authorizer.h"

enum {
    STORE_MEMORY_PART = 5,
    SCHEMA_MEMORY_PART = 128, /* a parsed schema takes up to 25 times its text */
    LARGE_WORK_MEMORY_PART = 5,
    SMALL_WORK_MEMORY_PART = 32, /* of a core's share */
    QUEUE_MEMORY_PART = 32,
    QUEUE_BYTES_MAX = 32 << 20,
};

/* ---- access ---- */

static enum acl_operation operation_of(enum registry_right right)
{
    static const enum acl_operation operations[] = {
        [REGISTRY_MAY_DESCRIBE] = ACL_DESCRIBE,
        [REGISTRY_MAY_WRITE] = ACL_WRITE,
        [REGISTRY_MAY_DELETE] = ACL_DELETE,
        [REGISTRY_MAY_DESCRIBE_CONFIGS] = ACL_DESCRIBE_CONFIGS,
        [REGISTRY_MAY_ALTER_CONFIGS] = ACL_ALTER_CONFIGS,
    };

    return operations[right];
}

static bool allows(void *arg, enum registry_right right, struct bytes topic)
{
    const struct registry_user *user = arg;

    return caller_allowed(user->caller, user->image, operation_of(right),
                          topic.at == NULL ? ACL_CLUSTER : ACL_TOPIC,
                          topic.at == NULL ? ACL_CLUSTER_NAME : topic);
}

void registry_audit_denial(struct core *c, const struct caller *caller, struct bytes client_id,
                           const struct registry_api_response *response)
{
    const bool is_cluster = response->denied_topic.at == NULL;

    if (response->status != 403) {
        return;
    }
    audit_record(
        c, &(struct audit_event){
               .kind = AUDIT_DENIED,
               .principal = caller_principal(caller),
               .listener = caller->listener,
               .peer = &caller->peer,
               .client_id = client_id,
               .api = BYTES("RegistryRequest"),
               .operation = bytes_of(acl_operation_name((int)operation_of(response->denied_right))),
               .resource_type = bytes_of(acl_resource_name(is_cluster ? ACL_CLUSTER : ACL_TOPIC)),
               .resource = is_cluster ? ACL_CLUSTER_NAME : response->denied_topic});
}

/* ---- limits ---- */

/* A setting of 0 leaves only the limit that memory sets. */
static int64_t within_memory(const struct core *c, enum config_key key, uint64_t part)
{
    const int64_t setting = config_i64(c->config, key);
    const int64_t room = (int64_t)MAX(c->node->options.memory_bytes / part, (uint64_t)1);

    return setting == 0 ? room : MIN(setting, room);
}

size_t registry_stored_bytes_max(const struct core *c)
{
    return MIN((size_t)within_memory(c, CONFIG_WEIR_REGISTRY_MAX_BYTES, STORE_MEMORY_PART),
               memory_budget_limit(&c->node->memory, MEMORY_SCHEMAS));
}

/* Has the cluster been linked, restored or rebuilt? Older releases did not record these events in the schema store. */
static bool shares_records(const struct core *c, const struct image *image)
{
    return image_record_count(image, RECORDS_LINK) > 0 ||
           image_record_count(image, RECORDS_RESTORED_TOPIC) > 0 || c->node->quorum_term > 0;
}

struct registry_api_request registry_request_for(const struct core *c, struct registry_user *user,
                                                 enum registry_place place)
{
    const int64_t schema_max =
        within_memory(c, CONFIG_WEIR_REGISTRY_SCHEMA_MAX_BYTES, SCHEMA_MEMORY_PART);
    const int64_t stored_max = (int64_t)registry_stored_bytes_max(c);

    return (struct registry_api_request){
        .place = place,
        .imports_without_mode = image_allows(user->image, FEATURE_LEVEL_5),
        .shares_records = place == REGISTRY_ON_CONTROLLER && shares_records(c, user->image),
        .image = user->image,
        .rights = {user->caller->checks == CALLER_UNCHECKED ? NULL : allows, user},
        .cluster_id = image_cluster_id(user->image),
        .default_level = config_text(c->config, CONFIG_WEIR_REGISTRY_COMPATIBILITY),
        .schema_bytes_max = schema_max,
        .stored_bytes_max = stored_max,
        .memory_limits_schema =
            schema_max != config_i64(c->config, CONFIG_WEIR_REGISTRY_SCHEMA_MAX_BYTES),
        .memory_limits_store = stored_max != config_i64(c->config, CONFIG_WEIR_REGISTRY_MAX_BYTES),
        .work_bytes_max = (size_t)(c->node->options.memory_bytes / LARGE_WORK_MEMORY_PART),
    };
}

size_t registry_small_work_bytes(const struct core *c)
{
    return (size_t)(c->node->options.memory_bytes / (uint64_t)node_core_count(c->node) /
                    SMALL_WORK_MEMORY_PART);
}

size_t registry_queue_bytes_max(const struct core *c)
{
    const uint64_t share = c->node->options.memory_bytes / (uint64_t)node_core_count(c->node);

    return (size_t)MIN(share / QUEUE_MEMORY_PART, (uint64_t)QUEUE_BYTES_MAX);
}

bool registry_job_submit(struct registry_core *r, struct core_job *job)
{
    struct core *c = r->core;
    const int width = REGISTRY_JOBS_MAX + (c->index == 0);

    if (r->lane == NULL && env_lane_new(c->env, "registry", width, &r->lane) != OK) {
        return false;
    }
    job->job.home = c->poller;
    env_job_submit(c->env, r->lane, &job->job);
    return true;
}

/* ---- lifecycle ---- */

/* Gauges are added up over the cores. Each core reports its share of the bytes, which the memory budget counts too. */
static void update_gauges(struct core *c)
{
    const struct schema_store *s = image_schemas(c->image);
    const uint64_t bytes = schema_store_bytes(s), cores = (uint64_t)node_core_count(c->node);

    c->stats.registry_bytes = bytes / cores + (c->index == 0 ? bytes % cores : 0);
    if (c->index == 0) {
        c->stats.registry_schemas = (uint64_t)schema_store_schema_count(s);
        c->stats.registry_subjects = (uint64_t)schema_store_subject_count(s);
    }
}

enum err registry_open(struct core *c)
{
    struct registry_core *r = c->registry = mem_zalloc(1, sizeof(*r));

    if (r == NULL) {
        return fail(ERR_NOMEM, "no memory for the schema registry");
    }
    r->core = c;
    registry_api_response_init(&r->response);
    update_gauges(c);
    return OK;
}

void registry_image_changed(struct core *c, const struct image *old)
{
    (void)old;
    update_gauges(c);
}

void registry_stop(struct core *c)
{
    if (c->registry != NULL) {
        c->registry->is_stopping = true;
        registry_tasks_stop(c->registry);
    }
}

/* The writer's job reads requests of other cores, so this must run before those are freed. */
void registry_release(struct core *c)
{
    struct registry_core *r = c->registry;

    if (r == NULL) {
        return;
    }
    if (r->lane != NULL) {
        env_lane_free(c->env, r->lane);
        r->lane = NULL;
    }
    registry_tasks_release(r);
}

/* Finished jobs may be dropped only now: until storage was closed, the poller also held the jobs of storage. */
void registry_free(struct core *c)
{
    if (c->registry != NULL) {
        core_jobs_drop(c);
        registry_tasks_free(c->registry);
        registry_writer_free(c->registry->writer);
        registry_api_response_deinit(&c->registry->response);
        mem_free(c->registry);
        c->registry = NULL;
    }
}
