/* broker/tiering/store_access.c: passes core 0's decision to the other cores.
 *
 * One message visits all cores. If the decision changes meanwhile, another message follows.
 */
#include "broker/tiering/store_access.h"

#include "broker/objects/object_store.h"
#include "broker/tiering/tiering_core.h"

enum store_access store_access(const struct core *c)
{
    return store_has_heartbeats(c) ? c->tiering->access : STORE_GRANTED;
}

bool store_may_be_of_original(const struct core *c)
{
    return object_store_exists(c->node) && store_access(c) != STORE_GRANTED &&
           (store_access(c) == STORE_MOVED_COPY || c->node->has_unconfirmed_location);
}

int64_t store_process_of(const struct core *c, const struct image_broker *b)
{
    uint64_t id = 0;

    for (size_t i = 0; i < sizeof(id); i++) {
        id |= (uint64_t)b->incarnation.at[i] << (8 * i);
    }
    return (int64_t)(b->id == c->node->broker_id ? c->node->incarnation : id);
}

static bool visit(struct core *on, struct core_collect *round)
{
    if (on->index != 0) {
        on->tiering->access = CONTAINER_OF(round, struct tiering, access_round)->sent_access;
    }
    return false;
}

static void sent(struct core_collect *round)
{
    struct tiering *all = CONTAINER_OF(round, struct tiering, access_round);

    all->is_sending_access = false;
    store_access_set(all->core, all->access);
}

void store_access_set(struct core *c, enum store_access access)
{
    struct tiering *all = c->tiering;

    ASSERT(c->index == 0);
    all->access = access;
    if (!all->is_sending_access && all->sent_access != access) {
        all->is_sending_access = true;
        all->sent_access = access;
        all->access_round = (struct core_collect){.visit = visit, .done = sent};
        core_collect_start(c, &all->access_round);
    }
}

const char *store_access_failure(enum store_access access)
{
    static const char *const texts[] = {
        [STORE_UNREACHABLE] =
            "the cluster's heartbeat cannot be read or written; run 'weir remote check'",
        [STORE_WRONG] =
            "the store does not have this cluster's heartbeat; correct weir.remote.url, or if the "
            "store has lost everything, run 'weir remote reclaim --all --accept-loss'",
        [STORE_UNCONFIRMED] =
            "the brokers do not see each other's heartbeat; weir.remote.url must name the same "
            "store on all brokers, and __remote_log_state needs a leader",
        [STORE_USED_BY_OTHER] =
            REMOTE_IS_COPY ", or below that level 'weir config unset " REMOTE_COPY_SETTING "'",
        [STORE_KEEPS_MORE] =
            "the cluster had a longer default retention, so this may be a backup; apply the values "
            "in the "
            "broker's log with 'weir config set', after which you may lower them again, or run "
            "'weir remote reclaim --all'" RECLAIM_LEVEL,
        [STORE_MOVED_COPY] =
            "this cluster may be a copy, because it has started in a new location or on other "
            "disks, so it only "
            "reads; if it is the original, or that is gone, run 'weir remote reclaim --all', or "
            "stop all nodes "
            "and run 'weir "
            "cluster restore' on each",
    };

    return texts[access];
}
