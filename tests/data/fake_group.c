/* tests/data/fake_group.c: stubs for the replication code.
 *
 * WHY      These tests use unreplicated partitions, and link the data path without Raft or peers. Reaching a Raft stub
 *          is a bug.
 */
#include "broker/controller/controller_call.h"
#include "broker/controller/registration.h"
#include "broker/coordinators/transactions/transaction_check.h"
#include "broker/partition/leader_updates.h"
#include "broker/partition/leadership.h"
#include "broker/partition/lost_end.h"
#include "broker/partition/near_replica.h"
#include "broker/partition/new_producer_id.h"
#include "broker/partition/produce_forward.h"
#include "broker/partition/reassignment_apply.h"
#include "broker/partition/throttle.h"
#include "broker/peers/peer_identity.h"
#include "broker/peers/peers.h"
#include "broker/replica/raft_group_full_disk.h"
#include "broker/replica/replica_internal.h"
#include "broker/replica/replica_takeover.h"
#include "broker/replica/replica_truncation.h"
#include "storage/plog_raft.h"

struct bytes plog_note(const struct plog *l)
{
    (void)l;
    return BYTES("");
}

enum err raft_group_new(const struct raft_group_config *config, struct raft_group **out)
{
    (void)config;
    (void)out;
    UNREACHABLE();
}

bool replica_was_never_shared(const struct replica *r)
{
    (void)r;
    UNREACHABLE();
}

void raft_group_free(struct raft_group *g)
{
    ASSERT(g == NULL);
}

struct raft_group_role raft_group_role(const struct raft_group *g)
{
    (void)g;
    UNREACHABLE();
}

int64_t raft_group_committed(const struct raft_group *g)
{
    (void)g;
    UNREACHABLE();
}

enum err raft_group_found(struct raft_group *g, const uint64_t *members, int count)
{
    (void)g;
    (void)members;
    (void)count;
    UNREACHABLE();
}

enum err raft_group_append(struct raft_group *g, struct bytes batches, struct plog_appended *out)
{
    (void)g;
    (void)batches;
    (void)out;
    UNREACHABLE();
}

enum err raft_group_start_set(struct raft_group *g, int64_t offset, uint64_t *mark)
{
    (void)g;
    (void)offset;
    (void)mark;
    UNREACHABLE();
}

bool raft_group_start_holds(const struct raft_group *g, int64_t offset, uint64_t mark)
{
    (void)g;
    (void)offset;
    (void)mark;
    UNREACHABLE();
}

enum err raft_group_start_confirm(struct raft_group *g, int64_t offset, uint64_t *mark)
{
    return raft_group_start_set(g, offset, mark);
}

void raft_group_start_replicate(struct raft_group *g)
{
    (void)g;
    UNREACHABLE();
}

void raft_group_in_sync(const struct raft_group *g, const struct replica_lag *lag,
                        struct replica_sync *out)
{
    (void)g;
    (void)lag;
    (void)out;
    UNREACHABLE();
}

bool replica_has_voter(const struct replica *r, uint64_t id)
{
    (void)r;
    (void)id;
    UNREACHABLE();
}

void raft_group_confirm_cancel(struct raft_group *g, struct replica_confirmation *c)
{
    (void)g;
    (void)c;
    UNREACHABLE();
}

void raft_group_confirm(struct raft_group *g, struct replica_confirmation *c)
{
    (void)g;
    (void)c;
    UNREACHABLE();
}

void raft_group_log_moved(struct raft_group *g, enum err e)
{
    (void)g;
    (void)e;
    UNREACHABLE();
}

void raft_group_log_damaged(struct raft_group *g, enum err e)
{
    (void)g;
    (void)e;
    UNREACHABLE();
}

enum err replica_found_group(struct replica *r)
{
    (void)r;
    UNREACHABLE();
}

/* A log in memory loses nothing. */
void lost_end_save(struct partition *p, const struct image_topic *topic)
{
    (void)topic;
    (void)p;
}

void lost_end_check(struct partition *p, const struct image_topic *topic)
{
    (void)p;
    (void)topic;
}

enum err lost_end_discard_hidden(struct partition *p)
{
    (void)p;
    UNREACHABLE();
}

void lost_end_follow(struct partition *p, const struct image_partition *now)
{
    (void)p;
    (void)now;
    UNREACHABLE();
}

/* These tests never reassign replicas. */
void reassignment_apply_follow(struct partition *p, const struct image_partition *now)
{
    ASSERT(now->memberships == NULL);
    p->image_epoch = now->epoch;
}

void reassignment_apply_role_changed(struct partition *p)
{
    (void)p;
}

void leadership_role_changed(struct partition *p, const struct image_topic *topic)
{
    (void)p;
    (void)topic;
}

void reassignment_apply_continue(struct partition *p)
{
    (void)p;
    UNREACHABLE();
}

void leader_updates_announce(const struct partition *p)
{
    (void)p;
    UNREACHABLE();
}

void throttle_follow(struct partition *p, const struct image_topic *topic)
{
    (void)p;
    (void)topic;
}

bool throttle_submit(const struct partition *p, struct replica_throttle *r)
{
    (void)p;
    (void)r;
    UNREACHABLE();
}

uint64_t peers_incarnation(const struct core *c, int32_t node)
{
    (void)c;
    (void)node;
    UNREACHABLE();
}

void replica_raise_term(struct replica *r, uint32_t term)
{
    (void)r;
    (void)term;
    UNREACHABLE();
}

void replica_truncation_free(struct replica *r)
{
    ASSERT(r->truncation == NULL);
}

bool replica_leadership_is_pending(const struct replica *r)
{
    ASSERT(r->group == NULL);
    return false;
}

bool produce_forward_start(struct request *rq, struct produce_forward *p)
{
    (void)rq;
    (void)p;
    return false;
}

void new_producer_id_request(struct partition *p)
{
    (void)p;
}

bool near_replica_wanted(const struct config *config)
{
    (void)config;
    return false;
}

int32_t near_replica(const struct partition *p, struct bytes rack, int64_t offset)
{
    (void)p;
    (void)rack;
    (void)offset;
    UNREACHABLE();
}

bool registration_is_awaited(const struct core *c)
{
    (void)c;
    return false;
}

bool controller_is_elsewhere(const struct core *c)
{
    (void)c;
    return false;
}

void peers_call(struct core *c, struct peer_call *call, const struct peer_message *request,
                uint64_t timeout_us)
{
    (void)c;
    (void)call;
    (void)request;
    (void)timeout_us;
    UNREACHABLE();
}

void peers_respond(struct core *on, struct peer_request *q, struct bytes bytes)
{
    (void)on;
    (void)q;
    (void)bytes;
    UNREACHABLE();
}

/* Every partition is part of the transaction "open", and of no other. */
void transaction_check_add(struct transaction_checks *all, struct transaction_check *one)
{
    one->error = bytes_equal(all->transactional_id, BYTES("open"))
                     ? KAFKA_NONE
                     : KAFKA_INVALID_PRODUCER_ID_MAPPING;
    one->look.stand = (struct producer_fence){.last_end = -1};
}

void transaction_checks_start(struct transaction_checks *all)
{
    all->done(all);
}

int64_t raft_group_copied_end(struct raft_group *g, int copies)
{
    (void)g;
    (void)copies;
    UNREACHABLE();
}

void leader_updates_role_changed(struct partition *p)
{
    ASSERT(p->replica.role.leader >= 0);
}

bool peers_is_alive(const struct core *c, int32_t node)
{
    (void)c;
    (void)node;
    UNREACHABLE();
}

bool peers_knows(const struct core *c, int32_t node)
{
    (void)c;
    (void)node;
    UNREACHABLE();
}

uint64_t peers_lost_us(const struct core *c)
{
    (void)c;
    UNREACHABLE();
}

void raft_group_request_retention(const struct raft_group *g)
{
    (void)g;
    UNREACHABLE();
}

int64_t raft_groups_full_disk_take(struct core *on, const struct peer_message *m)
{
    (void)on;
    (void)m;
    UNREACHABLE();
}
