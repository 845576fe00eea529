/* tests/sim/everything/acls.c: CreateAcls and DeleteAcls for one ACL.
 *
 * Each attempt goes to a random broker, so most are forwarded to the controller.
 */
#include "tests/sim/everything/acls.h"

#include "broker/security/acl_index.h"
#include "schema/create_acls.h"
#include "schema/delete_acls.h"
#include "tests/sim/everything/replicas.h"

enum { TRIES_MAX = 300, RETRY_US = 200 * MS_US, SPREAD_US = 2 * MS_US, SPREAD_TRIES_MAX = 30000 };

static bool try_create(struct world *w, const struct acl *acl, struct bytes principal)
{
    struct create_acls_request rq;
    struct create_acls_response rs;

    create_acls_request_init(&rq);
    rq.creations = create_acls_request_creations_new(&w->scratch, 1);
    struct create_acls_request_creation *to = &rq.creations.at[0];

    to->resource_type = (int8_t)acl->resource;
    to->resource_name = bytes_of(acl->name);
    to->resource_pattern_type = ACL_LITERAL;
    to->principal = principal;
    to->host = ACL_WILDCARD;
    to->operation = (int8_t)acl->operation;
    to->permission_type = (int8_t)acl->permission;
    return script_try(w->admin, world_any_broker(w), API_CREATE_ACLS, &rq, &rs) &&
           rs.results.at[0].error_code == KAFKA_NONE;
}

static bool try_delete(struct world *w, const struct acl *acl, struct bytes principal)
{
    struct delete_acls_request rq;
    struct delete_acls_response rs;

    delete_acls_request_init(&rq);
    rq.filters = delete_acls_request_filters_new(&w->scratch, 1);
    struct delete_acls_request_filter *to = &rq.filters.at[0];

    to->resource_type_filter = (int8_t)acl->resource;
    to->resource_name_filter = bytes_of(acl->name);
    to->pattern_type_filter = ACL_LITERAL;
    to->principal_filter = principal;
    to->host_filter = ACL_WILDCARD;
    to->operation = (int8_t)acl->operation;
    to->permission_type = (int8_t)acl->permission;
    return script_try(w->admin, world_any_broker(w), API_DELETE_ACLS, &rq, &rs) &&
           rs.filter_results.at[0].error_code == KAFKA_NONE;
}

bool acl_try_set(struct world *w, const struct acl *acl, bool is_present)
{
    const struct bytes principal = bytes_of(world_text(w, "User:%s", acl->user));
    bool is_confirmed = (is_present ? try_create : try_delete)(w, acl, principal);

    sim_note(w->sim, "%s %s %s on %s for %s: %s", is_present ? "add" : "remove",
             acl_permission_name((int)acl->permission), acl_operation_name((int)acl->operation),
             acl->name, acl->user, is_confirmed ? "done" : "unknown");
    w->unanswered_acl_changes += !is_confirmed;
    return is_confirmed;
}

void acl_set(struct world *w, const struct acl *acl, bool is_present)
{
    for (int i = 0; !acl_try_set(w, acl, is_present); i++) {
        SCENARIO_CHECK(i < TRIES_MAX, "an ACL cannot be changed");
        sim_run_for(w->sim, RETRY_US);
    }
    const int64_t version = image_version(replicas_image(w));

    for (int i = 0; !replicas_have_metadata(w, version); i++) {
        SCENARIO_CHECK(i < SPREAD_TRIES_MAX, "a change of ACLs does not reach every broker");
        sim_run_for(w->sim, SPREAD_US);
    }
}

static bool exists(struct world *w, const struct acl *acl)
{
    const struct acl_index *index = acl_index_of(replicas_image(w));
    const struct access_control_entry_record filter = {
        .resource_type = (int8_t)acl->resource,
        .resource_name = bytes_of(acl->name),
        .pattern_type = ACL_LITERAL,
        .principal = bytes_of(world_text(w, "User:%s", acl->user)),
        .host = ACL_WILDCARD,
        .operation = (int8_t)acl->operation,
        .permission_type = (int8_t)acl->permission};

    ASSERT(index != NULL);
    struct acl_cursor cursor = acl_cursor_of(index, &filter);

    return acl_cursor_next(&cursor) >= 0;
}

const char *acl_pending(struct world *w, const struct acl *acl, bool is_present)
{
    if (exists(w, acl) == is_present) {
        return NULL;
    }
    SCENARIO_CHECK(w->unanswered_acl_changes > 0, "an ACL on %s has changed by itself", acl->name);
    w->unanswered_acl_changes--;
    acl_set(w, acl, is_present);
    return "a change of an ACL has arrived late";
}
