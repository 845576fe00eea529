/* broker/handlers/list_groups.c: ListGroups (KIP-518, KIP-848): every group of this node, from core to core.
 *
 * FILTERS  States are compared without case and without blanks around them, types without case. An empty filter
 *          lets all through, a word that means nothing lets none.
 * MEMORY   A node that is full of groups must still list them. So a listing of all states first counts them, and allocates once.
 * FAILURE  While a coordinator loads its log, its groups are not known: COORDINATOR_LOAD_IN_PROGRESS and no group at
 *          all, so that no client takes a part for the whole. If coordinators only wait for memory, the error comes with the groups of
 *          the others, because deleting some of those is the remedy.
 */
#include "schema/list_groups.h"
#include "base/array.h"
#include "broker/coordinators/group_machine.h"
#include "broker/core/collect.h"
#include "broker/handlers/handler.h"
#include "broker/handlers/listing_memory.h"

enum { LISTED_PART = 3 }; /* an entry of the response takes less than this part of its group */

struct groups_listing {
    struct core_collect collect;
    struct request *rq;
    struct memory_account loan;
    const struct list_groups_request *in;
    struct list_groups_response *out;
    int32_t room; /* in out->groups */
    bool is_loading;
    bool sees_all; /* the caller may describe the cluster */
};

/* Kafka's broker expects "not_ready" in a filter, but its clients send the state's name. */
static struct bytes state_named(struct bytes text)
{
    return bytes_equal_ignoring_case(bytes_trim(text), BYTES("not_ready")) ? BYTES("NotReady")
                                                                           : bytes_trim(text);
}

static bool passes(const struct string_array *filter, struct bytes word, bool is_state)
{
    for (int32_t i = 0; i < filter->len; i++) {
        if (bytes_equal_ignoring_case(is_state ? state_named(filter->at[i]) : filter->at[i],
                                      word)) {
            return true;
        }
    }
    return filter->len <= 0;
}

static struct bytes copy_or_share(struct arena *a, struct bytes text, struct bytes earlier)
{
    return earlier.at != NULL && bytes_equal(text, earlier) ? earlier : arena_copy(a, text);
}

static void each(void *context, const struct group_listing *in)
{
    struct groups_listing *l = context;
    struct arena *a = l->rq->arena;

    if (!l->sees_all &&
        !caller_allowed(&l->rq->caller, l->rq->image, ACL_DESCRIBE, ACL_GROUP, in->id)) {
        return;
    }
    if (!passes(&l->in->states_filter, in->state, true) ||
        !passes(&l->in->types_filter, in->type, false) ||
        !ARRAY_RESERVE(a, l->out->groups.at, l->room, l->out->groups.len + 1, INT32_MAX)) {
        return;
    }
    struct list_groups_response_group *out = &l->out->groups.at[l->out->groups.len++];
    const struct list_groups_response_group last =
        l->out->groups.len > 1 ? out[-1] : (struct list_groups_response_group){0};

    out->group_id = arena_copy(a, in->id);
    out->protocol_type = copy_or_share(a, in->protocol_type, last.protocol_type);
    out->group_state = copy_or_share(a, in->state, last.group_state);
    out->group_type = copy_or_share(a, in->type, last.group_type);
}

static bool visit(struct core *on, struct core_collect *collect)
{
    struct groups_listing *l = CONTAINER_OF(collect, struct groups_listing, collect);

    for (const struct machine *at = machine_next(on, &group_machine, NULL); at != NULL;
         at = machine_next(on, &group_machine, at)) {
        if (group_machine_groups(at) != NULL) {
            groups_list(group_machine_groups(at), each, l);
        } else if (!machine_is_elsewhere(at)) {
            l->out->error_code = KAFKA_COORDINATOR_LOAD_IN_PROGRESS;
            l->is_loading = l->is_loading || !machine_waits_for_memory(at);
        }
    }
    return false;
}

static void done(struct core_collect *collect)
{
    struct groups_listing *l = CONTAINER_OF(collect, struct groups_listing, collect);

    if (l->is_loading) {
        l->out->groups.len = 0;
    }
    memory_account_close(&l->loan);
    request_release(l->rq);
}

static bool count(struct core *on, struct core_collect *collect)
{
    CONTAINER_OF(collect, struct groups_listing, collect)->room += (int32_t)on->stats.groups;
    return false;
}

static void counted(struct core_collect *collect)
{
    struct groups_listing *l = CONTAINER_OF(collect, struct groups_listing, collect);

    l->out->groups = list_groups_response_groups_new(l->rq->arena, l->room);
    l->room = l->out->groups.len;
    l->out->groups.len = 0;
    l->collect = (struct core_collect){.visit = visit, .done = done};
    core_collect_start(l->rq->core, &l->collect);
}

void handle_list_groups(struct request *rq, const struct list_groups_request *in,
                        struct list_groups_response *out)
{
    struct groups_listing *l = ARENA_NEW(rq->arena, struct groups_listing);

    if (l == NULL) {
        return;
    }
    *l = (struct groups_listing){.collect = {.visit = visit, .done = done},
                                 .rq = rq,
                                 .in = in,
                                 .out = out,
                                 .sees_all = access_whole_cluster(rq, ACL_DESCRIBE)};
    if (l->sees_all && in->states_filter.len <= 0) {
        l->collect = (struct core_collect){.visit = count, .done = counted};
    }
    listing_memory_borrow(rq, &l->loan, MEMORY_GROUPS, LISTED_PART);
    request_hold(rq);
    core_collect_start(rq->core, &l->collect);
}
