/* broker/partition/partition_op.c: runs a partition_op (partition.h) on the partition's core, and returns it to the core that submitted it.
 *
 * A running op holds a reference, so a partition that is deleted meanwhile is freed only when the op finishes.
 */
#include "broker/core/node.h"
#include "broker/partition/partition.h"

static void visit(struct core *on, struct partition_op *op)
{
    struct partition *p = partition_find(on, &op->topic_id, op->partition);

    op->owner = on;
    op->at = p;
    if (p != NULL) {
        partition_enter(p);
    }
    op->run(op, p);
}

static void op_at_owner(struct core *on, struct message *m)
{
    visit(on, CONTAINER_OF(m, struct partition_op, message));
}

static void op_back_home(struct core *on, struct message *m)
{
    struct partition_op *op = CONTAINER_OF(m, struct partition_op, message);

    ASSERT(on == op->from);
    op->done(op);
}

void partition_op_submit(struct core *from, struct partition_op *op)
{
    int owner = core_of_partition(from->node, &op->topic_id, op->partition);

    op->from = from;
    op->sent_to = owner;
    if (owner == from->index) {
        visit(from, op);
        return;
    }
    op->message.run = op_at_owner;
    mailbox_send(from, owner, &op->message);
}

void partition_op_finish(struct partition_op *op)
{
    struct core *owner = op->owner;

    ASSERT_ON_CORE(owner);
    if (op->at != NULL) {
        partition_leave(op->at);
        op->at = NULL;
    }
    if (op->from == owner) {
        op->done(op);
        return;
    }
    op->message.run = op_back_home;
    mailbox_send(owner, op->from->index, &op->message);
}
