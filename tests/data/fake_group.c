/* tests/data/fake_group.c: what a replica among others would need.
 *
 * WHY      The replicas of these tests are alone: the data path is linked without Raft and without other nodes. A call that
 *          comes here is a bug.
 */
#include "broker/coordinators/transaction_check.h"
#include "broker/core/idle_disk.h"
#include "broker/metadata/controller_call.h"
#include "broker/partition/leader_news.h"
#include "broker/partition/near_replica.h"
#include "broker/partition/pace.h"
#include "broker/partition/pass_on.h"
#include "broker/partition/reassign.h"
#include "broker/peers/peers.h"
#include "broker/replica/replica_internal.h"
#include "storage/plog_raft.h"

struct bytes plog_note(const struct plog *l)
{
    (void)l;
    return BYTES("");
}

enum err group_new(const struct group_config *config, struct group **out)
{
    (void)config;
    (void)out;
    UNREACHABLE();
}

void group_free(struct group *g)
{
    ASSERT(g == NULL);
}

struct group_role group_role(const struct group *g)
{
    (void)g;
    UNREACHABLE();
}

int64_t group_committed(const struct group *g)
{
    (void)g;
    UNREACHABLE();
}

enum err group_found(struct group *g, const uint64_t *members, int count)
{
    (void)g;
    (void)members;
    (void)count;
    UNREACHABLE();
}

enum err group_append(struct group *g, struct bytes batches, struct plog_appended *out)
{
    (void)g;
    (void)batches;
    (void)out;
    UNREACHABLE();
}

enum err group_start_set(struct group *g, int64_t offset, uint64_t *mark)
{
    (void)g;
    (void)offset;
    (void)mark;
    UNREACHABLE();
}

bool group_start_holds(const struct group *g, int64_t offset, uint64_t mark)
{
    (void)g;
    (void)offset;
    (void)mark;
    UNREACHABLE();
}

void group_start_tell(struct group *g)
{
    (void)g;
    UNREACHABLE();
}

void group_in_sync(const struct group *g, uint64_t lag_ms, struct replica_sync *out)
{
    (void)g;
    (void)lag_ms;
    (void)out;
    UNREACHABLE();
}

uint64_t group_confirm_mark(struct group *g)
{
    (void)g;
    UNREACHABLE();
}

bool group_is_confirmed(const struct group *g, uint64_t mark)
{
    (void)g;
    (void)mark;
    UNREACHABLE();
}

void group_confirm(struct group *g, struct replica_confirmation *c)
{
    (void)g;
    (void)c;
    UNREACHABLE();
}

void group_log_moved(struct group *g, enum err e)
{
    (void)g;
    (void)e;
    UNREACHABLE();
}

void group_log_damaged(struct group *g, enum err e)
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

/* Nothing is to change about them. */
void reassign_follow(struct partition *p, const struct image_partition *now)
{
    ASSERT(now->memberships == NULL);
    p->image_epoch = now->epoch;
}

void reassign_role_changed(struct partition *p)
{
    (void)p;
}

void reassign_go_on(struct partition *p)
{
    (void)p;
    UNREACHABLE();
}

void leader_news_tell(const struct partition *p)
{
    (void)p;
    UNREACHABLE();
}

void pace_follow(struct partition *p, const struct image_topic *topic)
{
    (void)p;
    (void)topic;
}

bool pace_asked(const struct partition *p, struct replica_pace *r)
{
    (void)p;
    (void)r;
    UNREACHABLE();
}

bool replica_lead_is_open(const struct replica *r)
{
    ASSERT(r->group == NULL);
    return false;
}

bool pass_on_start(struct request *rq, struct pass_on *p)
{
    (void)rq;
    (void)p;
    return false;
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

bool controller_is_elsewhere(const struct core *c)
{
    (void)c;
    return false;
}

void peers_call(struct core *c, struct peer_call *call, const struct peer_message *question,
                uint64_t timeout_us)
{
    (void)c;
    (void)call;
    (void)question;
    (void)timeout_us;
    UNREACHABLE();
}

void peers_answer(struct core *on, struct peer_question *q, struct bytes bytes)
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
    one->look.stand = (struct producer_stand){.last_end = -1};
}

void transaction_checks_start(struct transaction_checks *all)
{
    all->done(all);
}

void idle_disk_look(struct core *c)
{
    (void)c;
}
