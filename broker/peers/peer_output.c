/* broker/peers/peer_output.c: packs outgoing messages into frames.
 *
 * BATCHING Thousands of Raft groups may send in one event loop iteration. Their messages go out as a few frames in one send call.
 * MEMORY   A frame is one allocation that never grows. A message that does not fit starts a new frame, sized for it if it is large.
 *          So nothing is copied twice, and an empty queue uses no memory.
 * LIMITS   The queue may exceed bytes_max only by one message, heartbeats, forced messages and, on the bulk channel, an eighth of
 *          bytes_max for messages without a body.
 */
#include "broker/peers/peer_output.h"

#include "base/crc32c.h"
#include "base/mem.h"
#include "broker/peers/peers.h"

size_t peer_draft_bytes(const struct peer_draft *d)
{
    size_t bytes = PEER_ITEM_HEAD_BYTES + d->item.head.len;

    for (int i = 0; i < d->body_count; i++) {
        bytes += d->body[i].len;
    }
    return bytes;
}

static struct peer_out_frame *frame_new(struct peer_output *o, enum peer_frame_kind kind,
                                        size_t cap)
{
    struct peer_out_frame *s = mem_alloc(sizeof(*s) + cap);

    if (s == NULL) {
        return NULL;
    }
    *s = (struct peer_out_frame){.kind = kind, .len = PEER_FRAME_HEAD_BYTES, .cap = cap};
    o->bytes += sizeof(*s) + cap;
    if (o->memory != NULL) {
        o->memory->bytes +=
            sizeof(*s) + cap; /* most frames are sent before the core settles its accounts */
    }
    list_add_last(&o->frames, &s->link);
    return s;
}

void peer_out_frame_free(struct peer_out_frame *s)
{
    mem_free(s);
}

/* Returns the last frame if it is open and has room for `bytes` more, otherwise NULL. */
static struct peer_out_frame *open_frame(const struct peer_output *o, size_t bytes)
{
    struct list_link *link = list_last(&o->frames);
    struct peer_out_frame *s =
        link == NULL ? NULL : CONTAINER_OF(link, struct peer_out_frame, link);

    return s != NULL && !s->closed && s->kind == PEER_FRAME_MESSAGES && s->cap - s->len >= bytes
               ? s
               : NULL;
}

static void add(struct peer_out_frame *s, struct bytes b)
{
    if (b.len > 0) {
        s->crc = crc32c_copy(s->crc, s->at + s->len, b);
        s->len += b.len;
    }
}

/* Returns true if the queue accepts the message. Messages without a body get some room beyond the limit. The reason is that a Raft group
 * that sends large appends also sends its heartbeats on the bulk channel. If an overloaded leader dropped those heartbeats, its
 * followers would start elections. */
static bool admit(struct peer_output *o, const struct peer_draft *d, size_t bytes)
{
    enum { EXCESS_PART = 8 };

    if (o->bytes < o->bytes_max) {
        o->excess = 0;
        return true;
    }
    if (o->channel != PEER_BULK || d->body_count > 0 ||
        o->excess + bytes > o->bytes_max / EXCESS_PART) {
        return d->forced;
    }
    o->excess += bytes;
    return true;
}

enum err peer_output_put(struct peer_output *o, const struct peer_draft *d)
{
    size_t bytes = peer_draft_bytes(d);
    uint8_t head[PEER_ITEM_HEAD_BYTES];
    struct peer_item item = d->item;

    if (!admit(o, d, bytes)) {
        return ERR_LIMIT;
    }
    struct peer_out_frame *s = open_frame(o, bytes);
    if (s == NULL) {
        s = frame_new(o, PEER_FRAME_MESSAGES,
                      MAX(o->frame_capacity, PEER_FRAME_HEAD_BYTES + bytes));
    }
    if (s == NULL) {
        return ERR_NOMEM;
    }
    item.body.len = bytes - PEER_ITEM_HEAD_BYTES - item.head.len;
    peer_item_write(head, &item);
    add(s, (struct bytes){head, sizeof(head)});
    add(s, item.head);
    for (int i = 0; i < d->body_count; i++) {
        add(s, d->body[i]);
    }
    return OK;
}

enum err peer_output_heartbeat(struct peer_output *o, enum peer_frame_kind kind,
                               struct bytes content)
{
    struct peer_out_frame *s = frame_new(o, kind, PEER_FRAME_HEAD_BYTES + content.len);

    if (s == NULL) {
        return ERR_NOMEM;
    }
    add(s, content);
    return OK;
}

static void frame_close(struct peer_output *o, struct peer_out_frame *s)
{
    struct peer_frame head = {.version = PEER_FRAME_VERSION,
                              .channel = o->channel,
                              .kind = (uint8_t)s->kind,
                              .sequence = o->sequence++,
                              .length = (uint32_t)(s->len - PEER_FRAME_HEAD_BYTES),
                              .crc = s->crc};

    ASSERT(s->len - PEER_FRAME_HEAD_BYTES <= UINT32_MAX);
    peer_frame_write(s->at, &head);
    s->closed = true;
}

int peer_output_slices(struct peer_output *o, struct env_slice *slices, int max)
{
    size_t skip = o->sent;
    int n = 0;

    list_for_each (&o->frames, link) {
        struct peer_out_frame *s = CONTAINER_OF(link, struct peer_out_frame, link);
        if (n == max) {
            break;
        }
        if (!s->closed) {
            frame_close(o, s);
        }
        slices[n++] = (struct env_slice){s->at + skip, s->len - skip};
        skip = 0;
    }
    return n;
}

void peer_output_sent(struct peer_output *o, size_t bytes)
{
    o->sent += bytes;
    while (!list_empty(&o->frames)) {
        struct peer_out_frame *s =
            CONTAINER_OF(list_first(&o->frames), struct peer_out_frame, link);
        if (o->sent < s->len) {
            return;
        }
        o->sent -= s->len;
        peer_out_frame_free(peer_output_take(o));
    }
    ASSERT(o->sent == 0);
}

struct peer_out_frame *peer_output_take(struct peer_output *o)
{
    struct list_link *link = list_take_first(&o->frames);

    if (link == NULL) {
        return NULL;
    }
    struct peer_out_frame *s = CONTAINER_OF(link, struct peer_out_frame, link);
    o->bytes -= sizeof(*s) + s->cap;
    if (o->memory != NULL) {
        o->memory->bytes -= sizeof(*s) + s->cap;
    }
    return s;
}

void peer_output_drop(struct peer_output *o)
{
    struct peer_out_frame *s;

    while ((s = peer_output_take(o)) != NULL) {
        peer_out_frame_free(s);
    }
    o->sent = 0;
    o->sequence = 0;
}
