/* broker/peers/peer_output.c: packs outgoing messages into frames.
 *
 * BATCHING Thousands of Raft groups may send in one event loop iteration. Their messages go out as a few frames in one send call.
 * MEMORY   A frame is one allocation that never grows. A message that does not fit starts a new frame, sized for it if it is large.
 *          So nothing is copied twice, and an empty queue uses no memory.
 * TAILS    A tail keeps its whole chunk in memory. The log cache is charged for the chunk, and the queue for the tail. A tail below
 *          a third of its chunk is *short*: its frame has room for it, and it is copied there unless the socket takes it at once.
 * LIMITS   The queue may exceed bytes_max only by one message, heartbeats, forced messages and, on the bulk channel, an eighth of
 *          bytes_max for messages without a body.
 */
#include "broker/peers/peer_output.h"

#include "base/crc32c.h"
#include "base/mem.h"
#include "broker/peers/peers.h"
#include "storage/chunk.h"

enum {
    TAIL_BYTES_MIN = 8 << 10, /* a smaller slice is cheaper to copy than to end a frame for */
    SHORT_TAIL_PART = 3,
};

size_t peer_draft_bytes(const struct peer_draft *d)
{
    size_t bytes = PEER_ITEM_HEAD_BYTES + d->item.head.len;

    for (int i = 0; i < d->body_count; i++) {
        bytes += d->body[i].len;
    }
    return bytes;
}

static void charge(struct peer_output *o, struct peer_out_frame *s, size_t bytes)
{
    s->charged_bytes += bytes;
    o->bytes += bytes;
    if (o->memory != NULL) {
        o->memory->bytes += bytes; /* most frames are sent before the core settles its accounts */
    }
}

static bool is_short(struct bytes tail, const struct chunk *c)
{
    return c != NULL && tail.len < c->bytes / SHORT_TAIL_PART;
}

static struct peer_out_frame *frame_new(struct peer_output *o, enum peer_frame_kind kind,
                                        size_t cap)
{
    struct peer_out_frame *s = mem_alloc(sizeof(*s) + cap);

    if (s == NULL) {
        return NULL;
    }
    *s = (struct peer_out_frame){.kind = kind, .len = PEER_FRAME_HEAD_BYTES, .cap = cap};
    charge(o, s, sizeof(*s) + cap);
    list_add_last(&o->frames, &s->link);
    return s;
}

void peer_out_frame_free(struct peer_out_frame *s)
{
    if (s->chunk != NULL) {
        chunk_unref(s->chunk);
    }
    mem_free(s);
}

/* Returns the last frame if it is open and has room for `bytes` more, otherwise NULL. */
static struct peer_out_frame *open_frame(const struct peer_output *o, size_t bytes)
{
    struct list_link *link = list_last(&o->frames);
    struct peer_out_frame *s =
        link == NULL ? NULL : CONTAINER_OF(link, struct peer_out_frame, link);

    return s != NULL && !s->closed && s->chunk == NULL && s->kind == PEER_FRAME_MESSAGES &&
                   s->cap - s->len >= bytes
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

static void add_tail(struct peer_output *o, struct peer_out_frame *s, struct bytes tail,
                     struct chunk *c)
{
    ASSERT(tail.at >= c->at && tail.at + tail.len <= c->at + c->bytes);
    chunk_ref(c);
    s->chunk = c;
    s->tail = tail;
    s->crc = crc32c(s->crc, tail);
    if (is_short(tail, c)) {
        o->short_tails++;
    } else {
        charge(o, s, tail.len);
    }
}

void peer_output_release_chunks(struct peer_output *o)
{
    for (struct list_link *link = list_last(&o->frames); link != NULL && o->short_tails > 0;
         link = link->prev) {
        struct peer_out_frame *s = CONTAINER_OF(link, struct peer_out_frame, link);

        if (is_short(s->tail, s->chunk)) {
            ASSERT(s->tail.len <= s->cap - s->len);
            memcpy(s->at + s->len, s->tail.at, s->tail.len);
            s->len += s->tail.len;
            chunk_unref(s->chunk);
            s->chunk = NULL;
            s->tail = BYTES_NULL;
            o->short_tails--;
        }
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
    const struct bytes last = d->chunk == NULL ? BYTES_NULL : d->body[d->body_count - 1];
    const bool has_tail = last.len >= TAIL_BYTES_MIN;
    const size_t room = has_tail && !is_short(last, d->chunk) ? bytes - last.len : bytes;
    /* Added to a frame with other messages, a tail beyond its capacity could exceed the receiver's limit. */
    struct peer_out_frame *s = open_frame(o, bytes);
    if (s == NULL) {
        s = frame_new(o, PEER_FRAME_MESSAGES,
                      MAX(has_tail ? 0 : o->frame_capacity, PEER_FRAME_HEAD_BYTES + room));
    }
    if (s == NULL) {
        return ERR_NOMEM;
    }
    item.body.len = bytes - PEER_ITEM_HEAD_BYTES - item.head.len;
    peer_item_write(head, &item);
    add(s, (struct bytes){head, sizeof(head)});
    add(s, item.head);
    for (int i = 0; i < d->body_count - has_tail; i++) {
        add(s, d->body[i]);
    }
    if (has_tail) {
        add_tail(o, s, last, d->chunk);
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
    const size_t length = s->len + s->tail.len - PEER_FRAME_HEAD_BYTES;
    struct peer_frame head = {.version = PEER_FRAME_VERSION,
                              .channel = o->channel,
                              .kind = (uint8_t)s->kind,
                              .sequence = o->sequence++,
                              .length = (uint32_t)length,
                              .crc = s->crc};

    ASSERT(length <= UINT32_MAX);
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
        if (skip < s->len) {
            slices[n++] = (struct env_slice){s->at + skip, s->len - skip};
        }
        if (s->tail.len > 0 && n < max) {
            skip -= MIN(skip, s->len);
            slices[n++] =
                (struct env_slice){(void *)(uintptr_t)(s->tail.at + skip), s->tail.len - skip};
        }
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
        if (o->sent < s->len + s->tail.len) {
            return;
        }
        o->sent -= s->len + s->tail.len;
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
    o->short_tails -= is_short(s->tail, s->chunk);
    o->bytes -= s->charged_bytes;
    if (o->memory != NULL) {
        o->memory->bytes -= s->charged_bytes;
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
