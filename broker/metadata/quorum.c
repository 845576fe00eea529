/* broker/metadata/quorum.c: sends a quorum query to core 0 and back.
 *
 * WHY      It bypasses metadata_submit() so that it never waits for a pending change: operators need it most when one is stuck.
 */
#include "broker/metadata/quorum.h"

#include "broker/metadata/metadata_internal.h"

static void query_returned(struct core *on, struct message *message)
{
    struct quorum_query *q = CONTAINER_OF(message, struct quorum_query, message);

    ASSERT(on == q->from);
    q->done(q);
}

static void serve_query(struct core *zero, struct message *message)
{
    struct quorum_query *q = CONTAINER_OF(message, struct quorum_query, message);

    if (metadata_decides(zero)) {
        const struct replica *r = &zero->metadata->replica;

        q->count = replica_progress(r, q->replicas);
        q->leader = r->role.leader;
        q->epoch = r->role.epoch;
        q->high_watermark = replica_committed(r);
    }
    q->message.run = query_returned;
    mailbox_send(zero, q->from->index, &q->message);
}

void quorum_query_submit(struct core *from, struct quorum_query *q)
{
    q->from = from;
    q->count = 0;
    q->message.run = serve_query;
    mailbox_send(from, 0, &q->message);
}
