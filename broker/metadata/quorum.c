/* broker/metadata/quorum.c: sends a quorum query to core 0 and back.
 *
 * WHY      It bypasses metadata_submit() so that it never waits for a pending change: operators need it most when one is stuck.
 */
#include "broker/metadata/quorum.h"

#include "broker/metadata/metadata_internal.h"

static void came_home(struct core *on, struct message *message)
{
    struct quorum_question *q = CONTAINER_OF(message, struct quorum_question, message);

    ASSERT(on == q->from);
    q->done(q);
}

static void look(struct core *zero, struct message *message)
{
    struct quorum_question *q = CONTAINER_OF(message, struct quorum_question, message);

    if (metadata_decides(zero)) {
        const struct replica *r = &zero->metadata->replica;

        q->count = replica_progress(r, q->replicas);
        q->leader = r->role.leader;
        q->epoch = r->role.epoch;
        q->high_watermark = replica_committed(r);
    }
    q->message.run = came_home;
    mailbox_send(zero, q->from->index, &q->message);
}

void quorum_ask(struct core *from, struct quorum_question *q)
{
    q->from = from;
    q->count = 0;
    q->message.run = look;
    mailbox_send(from, 0, &q->message);
}
