/* broker/links/sync_acls.c: copies the source's ACLs unchanged, and deletes the copies of those that the source has deleted.
 *
 * The id of a copied ACL is marked with its source cluster (acl_id_has_origin()). So this cluster's own ACLs are never deleted, and a right
 * is revoked here even if another link copied it. Additions come first, so that a right that was rewritten does not lapse.
 *
 * An ACL that locks out the link's owner or a node would also stop the step that could remove it. Leaving out only that ACL could give
 * others more rights than the source does, so the step then fails, and copies only revocations.
 */
#include "broker/links/link_steps.h"

#include "broker/security/acl_change.h"
#include "broker/security/acl_lockout.h"
#include "broker/security/authorizer.h"
#include "protocol/acl_origin.h"
#include "schema/apis.h"
#include "schema/create_acls.h"
#include "schema/delete_acls.h"
#include "schema/describe_acls.h"

#include <stdlib.h>

enum { ACLS_PER_REQUEST = 1000 };

struct acl_sync {
    struct step_task step;
    struct describe_acls_request describe;
    struct describe_acls_response described;
    struct access_control_entry_record *source; /* sorted */
    int32_t source_count;
    const struct acl_index *local; /* the ACLs of context->image */
    struct uuid origin;
    bool only_revokes; /* an addition would lock out the owner or a node */
    int32_t next_source, next_local;
    struct create_acls_request create;
    struct create_acls_response created;
    struct delete_acls_response deleted;
};

static int in_order(const void *a, const void *b)
{
    return acl_compare(a, b);
}

static task_step described, create_next, created, delete_next, deleted;

/* ---- reading the source ---- */

static void start(struct task *t)
{
    struct acl_sync *s = context_of(t)->state;

    s->describe = (struct describe_acls_request){.resource_type_filter = ACL_RESOURCE_ANY,
                                                 .pattern_type_filter = ACL_PATTERN_ANY,
                                                 .operation = ACL_OPERATION_ANY,
                                                 .permission_type = ACL_PERMISSION_ANY};
    step_call_source(
        t, OUTBOUND_ANY_BROKER,
        (struct outbound_call){.api = API_DESCRIBE_ACLS, .in = &s->describe, .out = &s->described},
        described);
}

/* Returns false if out of memory. */
static bool sort_source(struct acl_sync *s)
{
    const struct describe_acls_response_resources resources = s->described.resources;

    s->source =
        ARENA_ARRAY(s->step.task.arena, struct access_control_entry_record, s->step.context->count);
    for (int32_t i = 0; s->source != NULL && i < resources.len; i++) {
        const struct describe_acls_response_resource *r = &resources.at[i];

        for (int32_t k = 0; k < r->acls.len; k++) {
            s->source[s->source_count++] = (struct access_control_entry_record){
                .resource_type = r->resource_type,
                .resource_name = r->resource_name,
                .pattern_type = r->pattern_type,
                .principal = r->acls.at[k].principal,
                .host = r->acls.at[k].host,
                .operation = r->acls.at[k].operation,
                .permission_type = r->acls.at[k].permission_type};
        }
    }
    if (s->source != NULL) {
        qsort(s->source, (size_t)s->source_count, sizeof(*s->source), in_order);
    }
    return s->source != NULL;
}

/* Fails the step if a copy would lock out the owner or a node. */
static void check_lockout(struct acl_sync *s)
{
    const struct step_context *context = s->step.context;
    struct acl_lockout lockout = {
        .local = s->local,
        .user = &context->owner,
        .origin = s->origin,
        .nodes_use_default =
            config_bool(context->core->config, CONFIG_ALLOW_EVERYONE_IF_NO_ACL_FOUND)};

    for (int32_t i = 0; i < s->source_count; i++) {
        acl_lockout_add(&lockout, &s->source[i]);
    }
    enum acl_lockout_kind kind = acl_lockout_end(&lockout);

    if (kind == ACL_LOCKOUT_DEFAULT) {
        task_fail(&s->step.task,
                  "No ACLs are copied, because the first ACL on the cluster ends what "
                  "allow.everyone.if.no.acl.found allows there. First grant ClusterAction to "
                  "the nodes and Alter to the link's owner, or skip this step.");
    } else if (kind == ACL_LOCKOUT_USER) {
        task_fail(&s->step.task,
                  "No ACLs are copied, because the source's ACL on the cluster for %.*s would "
                  "take Alter from the link's owner. Change that ACL, make a super user the "
                  "owner, or skip this step.",
                  SOURCE_TEXT(lockout.principal));
    } else if (kind == ACL_LOCKOUT_NODE) {
        task_fail(&s->step.task,
                  "No ACLs are copied, because the source's ACL on the cluster for %.*s would "
                  "take ClusterAction from %.*s, which may be a node. Change one of the two "
                  "ACLs, or skip this step.",
                  SOURCE_TEXT(lockout.principal), SOURCE_TEXT(lockout.node));
    }
}

static void copy(struct acl_sync *s)
{
    s->origin = acl_origin_of(outbound_cluster_id(s->step.context->source));
    check_lockout(s);
    s->only_revokes = task_failure(&s->step.task) != NULL;
    if (s->step.context->is_dry_run) {
        step_finish(&s->step.task);
    } else {
        (s->only_revokes ? delete_next : create_next)(&s->step.task);
    }
}

static void described(struct task *t)
{
    struct acl_sync *s = context_of(t)->state;
    struct step_context *context = context_of(t);
    enum kafka_error error = s->described.error_code;

    for (int32_t i = 0; error == KAFKA_NONE && i < s->described.resources.len; i++) {
        context->count += s->described.resources.at[i].acls.len;
    }
    if (step_was_unsupported(t) || error == KAFKA_SECURITY_DISABLED) {
        /* The source has no authorizer now. ACLs that were copied earlier stay. */
    } else if (error != KAFKA_NONE) {
        step_error(t, error, BYTES_NULL,
                   "Cannot read the source's ACLs, which needs Describe on its cluster");
    } else if (context->count > ACL_COUNT_MAX) {
        step_note(context, "The source's ACLs are not copied, because there are more than %d.",
                  ACL_COUNT_MAX);
    } else if (!access_is_enabled(context->core->config) && context->count > 0) {
        step_note(context,
                  "The source's ACLs are not copied, because this cluster has no authorizer "
                  "and allows everything. Set authorizer.class.name.");
    } else if (access_is_enabled(context->core->config)) {
        s->local = acl_index_of(context->image);
        if (s->local != NULL && sort_source(s)) {
            copy(s);
            return;
        }
        task_fail(t, "The broker has too little memory for the ACLs.");
    }
    step_finish(t);
}

/* ---- additions ---- */

static void create_next(struct task *t)
{
    struct acl_sync *s = context_of(t)->state;
    struct create_acls_request_creations *to = &s->create.creations;

    create_acls_request_init(&s->create);
    s->create.weir_origin = s->origin;
    *to = create_acls_request_creations_new(t->arena, ACLS_PER_REQUEST);
    int32_t room = to->len;
    for (to->len = 0; to->len < room && s->next_source < s->source_count;) {
        const struct access_control_entry_record *acl = &s->source[s->next_source++];

        if (!acl_index_contains(s->local, acl)) {
            to->at[to->len++] =
                (struct create_acls_request_creation){.resource_type = acl->resource_type,
                                                      .resource_name = acl->resource_name,
                                                      .resource_pattern_type = acl->pattern_type,
                                                      .principal = acl->principal,
                                                      .host = acl->host,
                                                      .operation = acl->operation,
                                                      .permission_type = acl->permission_type};
        }
    }
    if (to->len == 0) {
        delete_next(t);
        return;
    }
    task_call(
        t,
        (struct task_call){
            .to = task_controller(), .api = API_CREATE_ACLS, .in = &s->create, .out = &s->created},
        created);
}

static void created(struct task *t)
{
    const struct acl_sync *s = context_of(t)->state;

    for (int32_t i = 0; i < MIN(s->created.results.len, s->create.creations.len); i++) {
        const struct create_acls_request_creation *acl = &s->create.creations.at[i];

        if (s->created.results.at[i].error_code != KAFKA_NONE) {
            step_error(t, s->created.results.at[i].error_code,
                       s->created.results.at[i].error_message,
                       "Cannot copy an ACL for %.*s on %s %.*s", SOURCE_TEXT(acl->principal),
                       acl_resource_name(acl->resource_type), SOURCE_TEXT(acl->resource_name));
        }
    }
    (task_failure(t) == NULL ? create_next : step_finish)(t);
}

/* ---- deletions ---- */

static bool source_has(const struct acl_sync *s, const struct access_control_entry_record *acl)
{
    return bsearch(acl, s->source, (size_t)s->source_count, sizeof(*acl), in_order) != NULL;
}

static void delete_next(struct task *t)
{
    struct acl_sync *s = context_of(t)->state;
    struct delete_acls_request in;

    delete_acls_request_init(&in);
    in.filters = delete_acls_request_filters_new(t->arena, ACLS_PER_REQUEST);
    int32_t room = in.filters.len;
    for (in.filters.len = 0; in.filters.len < room && s->next_local < acl_index_count(s->local);) {
        const struct access_control_entry_record *acl = acl_index_at(s->local, s->next_local++);

        if (acl_id_has_origin(acl->id, acl_origin_watched(s->origin)) && !source_has(s, acl)) {
            task_fail(t,
                      "The source has revoked %s on the cluster from %.*s, which may be a node "
                      "here. Delete that ACL here too, or add it to the source again.",
                      acl_operation_name(acl->operation), SOURCE_TEXT(acl->principal));
        }
        if (acl_id_has_origin(acl->id, s->origin) &&
            (!s->only_revokes || acl->permission_type == ACL_ALLOW) && !source_has(s, acl)) {
            in.filters.at[in.filters.len++] =
                (struct delete_acls_request_filter){.resource_type_filter = acl->resource_type,
                                                    .resource_name_filter = acl->resource_name,
                                                    .pattern_type_filter = acl->pattern_type,
                                                    .principal_filter = acl->principal,
                                                    .host_filter = acl->host,
                                                    .operation = acl->operation,
                                                    .permission_type = acl->permission_type};
        }
    }
    if (in.filters.len == 0) {
        step_finish(t);
        return;
    }
    task_call(t,
              (struct task_call){
                  .to = task_controller(), .api = API_DELETE_ACLS, .in = &in, .out = &s->deleted},
              deleted);
}

static void deleted(struct task *t)
{
    const struct acl_sync *s = context_of(t)->state;

    for (int32_t i = 0; i < s->deleted.filter_results.len; i++) {
        const struct delete_acls_response_filter_result *r = &s->deleted.filter_results.at[i];

        if (r->error_code != KAFKA_NONE) {
            step_error(t, r->error_code, r->error_message, "Cannot delete a copied ACL");
        }
    }
    delete_next(t);
}

const struct link_step link_sync_acls = {.name = "acls",
                                         .every = 2,
                                         .is_cluster_wide = true,
                                         .state_bytes = sizeof(struct acl_sync),
                                         .start = start};
