/* broker/peers/peer_capacity.c: how many bytes of records a core may have in flight to another node.
 *
 * BACKLOG  Each core sets memory aside for records that it has received and cannot store yet. Its size follows from the largest frame
 *          and the core count. Both are in the hello, so the other nodes know it without a further message.
 * SHARES   The other nodes divide it equally. If the core counts differ, every core of a sender may send to the same core.
 */
#include "broker/peers/peers_internal.h"

enum {
    BACKLOG_PART = 4, /* the backlog gets 1/BACKLOG_PART of a core's memory for requests */
    BACKLOG_BYTES_MIN = 2 << 20,
    WINDOW_BYTES_MIN = 128 << 10,
    CONTROL_QUEUE_BYTES =
        128
        << 10, /* a heartbeat waits behind at most this many queued bytes, plus the socket buffer */
};

static size_t backlog_bytes(size_t frame_bytes_max, size_t core_count)
{
    return MAX(frame_bytes_max / MAX(core_count, (size_t)1) / BACKLOG_PART,
               (size_t)BACKLOG_BYTES_MIN);
}

size_t peers_backlog_bytes_max(const struct core *c)
{
    return c->peers == NULL ? 0
                            : backlog_bytes(c->peers->frame_bytes_max, c->peers->hello.core_count);
}

bool peers_capacity(const struct core *c, int32_t node, struct peer_capacity *out)
{
    const struct peer_node *n = c->peers == NULL ? NULL : peers_find(c->peers, node);
    size_t senders = 0;

    if (n == NULL || !n->alive) {
        return false;
    }
    list_for_each (&c->peers->nodes, link) {
        const struct peer_node *other = CONTAINER_OF(link, struct peer_node, link);

        senders += other->id >= 0 && !other->is_data;
    }
    size_t own_cores = c->peers->hello.core_count;
    size_t backlog = backlog_bytes(n->lines[PEER_CONTROL].link.frame_bytes_max, n->core_count);
    const struct peer_line *lines = n->data != NULL ? n->data->lines : n->lines;
    const struct peer_output *bulk = &lines[PEER_BULK].link.out;

    senders = MAX(senders, (size_t)1) * (n->core_count == own_cores ? 1 : own_cores);
    out->window_bytes = MAX(backlog / senders, (size_t)WINDOW_BYTES_MIN);
    out->is_congested =
        lines[PEER_CONTROL].link.out.bytes >= CONTROL_QUEUE_BYTES || bulk->bytes >= bulk->bytes_max;
    return true;
}
