/* broker/peers/peer_link.c: socket I/O of one connection between nodes, shared by the dialing and the accepting side.
 *
 * READING  One read of up to PEER_SCRATCH_BYTES returns many small frames, which are processed in place. Only an incomplete frame gets
 *          its own buffer, and the rest of it is received there.
 * MEMORY   While the core's frame memory is used up, reading is paused. A partly received frame is always completed, so frames cannot
 *          deadlock waiting for each other's memory.
 * OWNER    The core that the link is open on.
 * ERRORS   Any error closes the link, with a readable reason.
 */
#include "broker/peers/peer_link.h"

#include "base/mem.h"
#include "broker/peers/peer_guard.h"
#include "broker/peers/peers_internal.h"

#include <stdio.h>

enum {
    SLICES = 64, /* buffers per send call */
    SENDS_PER_TURN = 4,
    LOAD_BYTES_PER_EVENT = 512 << 10,
    LOAD_BYTES_MIN = 128 << 10, /* a core may hold this much even if the node has no memory left */
};

/* ---- poller registration ---- */

static bool reads(const struct peer_link *l)
{
    return l->state != PEER_LINK_CONNECTING && !list_linked(&l->paused_link);
}

static bool writes(const struct peer_link *l)
{
    return l->state == PEER_LINK_CONNECTING || l->blocked;
}

static void note_buffered(struct peer_link *l)
{
    if (transport_has_buffered(&l->transport) && !list_linked(&l->buffered_link)) {
        list_add_last(&l->core->peers->buffered, &l->buffered_link);
    }
}

static void watch(struct peer_link *l)
{
    uint32_t want = 0;

    if (l->state != PEER_LINK_CLOSED && l->state != PEER_LINK_SECURING) {
        want = (reads(l) ? (uint32_t)ENV_READABLE : 0) | (writes(l) ? (uint32_t)ENV_WRITABLE : 0);
    }
    if ((want & ENV_READABLE) != 0) {
        note_buffered(l);
    }
    if (want == l->interest) {
        return;
    }
    if (want == 0) {
        env_unwatch(l->core->env, l->core->poller, l->socket.socket);
    } else if (env_watch(l->core->env, l->core->poller, l->socket.socket, want, &l->socket) != OK) {
        peer_link_end(l, err_reason());
        return;
    }
    l->interest = want;
}

/* ---- memory for received frames ---- */

struct peer_load *peer_load_new(struct core *c, size_t size)
{
    struct peer_load *load = mem_alloc(sizeof(*load) + size);

    if (load != NULL) {
        *load = (struct peer_load){.size = size};
        c->peers->load_bytes += size;
        peers_memory(c)->bytes += size;
    }
    return load;
}

void peer_load_free(struct core *c, struct peer_load *load)
{
    struct peers *p = c->peers;
    struct list_link *link;

    ASSERT(load->away == 0 && !list_linked(&load->link));
    p->load_bytes -= load->size;
    peers_memory(c)->bytes -= load->size;
    mem_free(load->parcels);
    mem_free(load);
    while (p->load_bytes <= p->load_bytes_max && (link = list_take_first(&p->paused)) != NULL) {
        watch(CONTAINER_OF(link, struct peer_link, paused_link));
    }
}

/* Sets the link's partly received frame. A NULL `load` clears it. */
static void arriving_set(struct peer_link *l, struct peer_load *load)
{
    if (l->channel == PEER_BULK) {
        l->core->peers->arriving_bytes -= l->in.load == NULL ? 0 : l->in.load->size;
        l->core->peers->arriving_bytes += load == NULL ? 0 : load->size;
    }
    l->in.load = load;
}

/* ---- closing ---- */

void peer_link_leave(struct peer_link *l)
{
    struct peers *p = l->core->peers;

    if (l->interest != 0) {
        env_unwatch(l->core->env, l->core->poller, l->socket.socket);
        l->interest = 0;
    }
    if (list_linked(&l->dirty_link)) {
        list_remove(&p->dirty, &l->dirty_link);
    }
    if (list_linked(&l->paused_link)) {
        list_remove(&p->paused, &l->paused_link);
    }
    if (list_linked(&l->buffered_link)) {
        list_remove(&p->buffered, &l->buffered_link);
    }
}

void peer_link_end(struct peer_link *l, const char *why)
{
    char reason[PEER_REASON_BYTES];

    if (l->state == PEER_LINK_CLOSED) {
        return;
    }
    (void)snprintf(reason, sizeof(reason), "%s", why);
    peer_link_leave(l);
    if (l->handshake != NULL) {
        l->core->node->peer_guard->cancel(l->handshake);
        l->handshake = NULL;
    } else if (l->state != PEER_LINK_SECURING) {
        transport_close(&l->transport);
    }
    l->state = PEER_LINK_CLOSED;
    peer_output_drop(&l->out);
    if (l->in.load != NULL) {
        struct peer_load *load = l->in.load;

        arriving_set(l, NULL);
        peer_load_free(l->core, load);
    }
    l->in = (struct peer_input){0};
    l->user->ended(l, reason);
    l->is_disconnected = false;
}

static void disconnected(struct peer_link *l, const char *why)
{
    l->is_disconnected = true;
    peer_link_end(l, why);
}

/* ---- sending ---- */

static void dirty(struct peer_link *l)
{
    if (l->state == PEER_LINK_OPEN && !l->blocked && !list_linked(&l->dirty_link)) {
        list_add_last(&l->core->peers->dirty, &l->dirty_link);
    }
}

void peer_link_flush(struct peer_link *l)
{
    struct env_slice slices[SLICES];

    for (int i = 0; i < SENDS_PER_TURN && l->state == PEER_LINK_OPEN && !l->blocked; i++) {
        size_t sent = 0;
        int count = peer_output_slices(&l->out, slices, SLICES);
        if (count == 0 && !transport_has_unsent(&l->transport)) {
            break;
        }
        enum err e = count == 0 ? transport_flush(&l->transport)
                                : transport_send(&l->transport, slices, count, &sent);
        if (e != OK && e != ERR_AGAIN) {
            disconnected(l, err_reason());
            return;
        }
        size_t wanted = 0;
        for (int s = 0; s < count; s++) {
            wanted += slices[s].len;
        }
        l->core->stats.peer_bytes_out += e == OK ? sent : 0;
        l->blocked = e == ERR_AGAIN || sent < wanted || transport_has_unsent(&l->transport);
        peer_output_sent(&l->out, e == OK ? sent : 0);
    }
    peer_output_release_chunks(&l->out);
    if (!list_empty(&l->out.frames)) {
        dirty(l); /* the rest follows in the next iteration */
    }
    watch(l);
}

enum err peer_link_put(struct peer_link *l, const struct peer_draft *d)
{
    if (l->frame_bytes_max > 0 && peer_draft_bytes(d) > l->frame_bytes_max) {
        return ERR_LIMIT;
    }
    TRY(peer_output_put(&l->out, d));
    dirty(l);
    if (!list_linked(&l->dirty_link)) {
        peer_output_release_chunks(&l->out);
    }
    return OK;
}

void peer_link_heartbeat(struct peer_link *l, enum peer_frame_kind kind, const struct peer_beat *b)
{
    uint8_t at[PEER_BEAT_BYTES];

    peer_beat_write(at, b);
    const struct bytes content = {at, l->has_rich_beats ? sizeof(at) : 0};

    if (l->state == PEER_LINK_OPEN && peer_output_heartbeat(&l->out, kind, content) == OK) {
        dirty(l);
    }
}

/* ---- the hello exchange ---- */

enum err peer_link_send_hello(struct peer_link *l, const struct peer_hello *h)
{
    uint8_t at[PEER_HELLO_BYTES_MAX];
    size_t len = peer_hello_write(at, h), done = 0, sent;

    /* These are the connection's first bytes, so the socket has room for them, but a send may still be partial. */
    while (done < len) {
        struct env_slice slice = {at + done, len - done};

        if (transport_send(&l->transport, &slice, 1, &sent) != OK || sent == 0) {
            peer_link_end(l, "cannot send the handshake");
            return ERR_CLOSED;
        }
        done += sent;
    }
    l->blocked = transport_has_unsent(&l->transport);
    return OK;
}

static void look_at_hello(struct peer_link *l)
{
    struct peer_hello h;
    enum err e = peer_hello_read((struct bytes){l->hello, l->hello_len}, &h);

    if (e == ERR_MALFORMED || (e == ERR_AGAIN && l->hello_len == sizeof(l->hello))) {
        peer_link_end(l, "the handshake is not that of a Weir node");
    } else if (e == OK) {
        l->user->greeted(l, &h);
    }
}

static void receive_hello(struct peer_link *l)
{
    size_t got;
    enum err e = transport_receive(&l->transport, l->hello + l->hello_len,
                                   sizeof(l->hello) - l->hello_len, &got);

    if (e == OK) {
        l->hello_len += got;
        note_buffered(l);
        look_at_hello(l);
    } else if (e != ERR_AGAIN) {
        disconnected(l, e == ERR_USAGE ? err_reason()
                                       : "it closed the connection during the handshake");
    }
}

/* ---- receiving frames ---- */

static const char *why_not(const struct peer_link *l, const struct peer_frame *f)
{
    size_t max = l->channel == PEER_CONTROL ? (size_t)PEER_CONTROL_FRAME_BYTES_MAX
                                            : l->core->peers->frame_bytes_max;

    if (f->version != PEER_FRAME_VERSION || f->channel != l->channel || f->kind == 0 ||
        f->kind > PEER_FRAME_ECHO ||
        (f->kind != PEER_FRAME_MESSAGES && f->length > 0 && !l->has_rich_beats)) {
        return "received a frame of a type that this version does not support";
    }
    if (f->length > max) {
        return "received a frame that is too large for this node";
    }
    return f->sequence != l->in.sequence ? "received a frame out of order" : NULL;
}

/* Processes a complete frame. Takes ownership of its buffer `load`, which may be NULL. */
static void take_frame(struct peer_link *l, const uint8_t *head, struct bytes items,
                       struct peer_load *load)
{
    struct peer_frame f = peer_frame_read(head);
    bool good = peer_frame_intact(head, items);

    if (!good && load != NULL) {
        peer_load_free(l->core, load);
    }
    if (!good) {
        peer_link_end(l, "received a damaged frame");
        return;
    }
    l->in.sequence++;
    if (f.kind != PEER_FRAME_MESSAGES) {
        const struct peer_beat b = peer_beat_read(items);

        if (load != NULL) {
            peer_load_free(l->core, load);
        }
        l->user->heartbeat(l, (enum peer_frame_kind)f.kind, &b);
    } else if (!l->user->messages(l, items, load)) {
        peer_link_end(l, "received a malformed message");
    }
}

/* Returns false if nothing was received or the link has closed. */
static bool receive(struct peer_link *l, uint8_t *to, size_t len, size_t *got)
{
    enum err e = transport_receive(&l->transport, to, len, got);

    if (e == OK) {
        note_buffered(l);
        l->has_input = true;
        l->core->stats.peer_bytes_in += *got;
        return true;
    }
    if (e != ERR_AGAIN) {
        disconnected(l, e == ERR_CLOSED ? "it closed the connection" : err_reason());
    }
    return false;
}

static void receive_load(struct peer_link *l)
{
    struct peer_load *load = l->in.load;
    size_t left = LOAD_BYTES_PER_EVENT, got;

    while (load->have < load->size && left > 0) {
        if (!receive(l, load->at + load->have, MIN(load->size - load->have, left), &got)) {
            return;
        }
        load->have += got;
        left -= got;
    }
    if (load->have == load->size) {
        arriving_set(l, NULL);
        take_frame(l, l->in.head, (struct bytes){load->at, load->size}, load);
    }
}

/* Moves an incomplete frame to its own buffer. `in` has the header and part of the content. */
static void begin_load(struct peer_link *l, struct bytes in, size_t length)
{
    struct peer_load *load = peer_load_new(l->core, length);

    if (load == NULL) {
        peer_link_end(l, "out of memory for a frame");
        return;
    }
    load->have = in.len - PEER_FRAME_HEAD_BYTES;
    memcpy(l->in.head, in.at, PEER_FRAME_HEAD_BYTES);
    memcpy(load->at, in.at + PEER_FRAME_HEAD_BYTES, load->have);
    arriving_set(l, load);
}

/* Processes the complete frames in `in`, and copies any remainder out of it. */
static void take_frames(struct peer_link *l, struct bytes in)
{
    while (in.len >= PEER_FRAME_HEAD_BYTES) {
        struct peer_frame f = peer_frame_read(in.at);
        const char *why = why_not(l, &f);
        if (why != NULL) {
            peer_link_end(l, why);
            return;
        }
        struct bytes items = bytes_slice(in, PEER_FRAME_HEAD_BYTES, f.length);
        if (items.len < f.length) {
            begin_load(l, in, f.length);
            return;
        }
        take_frame(l, in.at, items, NULL);
        if (l->state != PEER_LINK_OPEN) {
            return;
        }
        in = bytes_slice(in, PEER_FRAME_HEAD_BYTES + items.len, in.len);
    }
    memcpy(l->in.head, in.at, in.len);
    l->in.head_len = in.len;
}

/* The control channel may use twice the memory limit. It still needs a limit, in case a local core stops consuming frames.
 * Incomplete bulk frames do not count for it: one large batch would stop all heartbeats until it has arrived. */
static bool has_room(const struct peer_link *l)
{
    const struct peers *p = l->core->peers;
    bool is_control = l->channel == PEER_CONTROL;
    size_t bytes = p->load_bytes - (is_control ? p->arriving_bytes : 0);

    return bytes <= (is_control ? 2 : 1) * p->load_bytes_max &&
           (bytes <= LOAD_BYTES_MIN || memory_room(peers_memory(l->core)) > 0);
}

static void receive_frames(struct peer_link *l)
{
    struct peers *p = l->core->peers;
    size_t had = l->in.head_len, got;

    if (!has_room(l)) {
        list_add_last(&p->paused, &l->paused_link);
        watch(l);
        return;
    }
    if (p->scratch == NULL && (p->scratch = mem_alloc(PEER_SCRATCH_BYTES)) == NULL) {
        peer_link_end(l, "out of memory for receiving");
        return;
    }
    memcpy(p->scratch, l->in.head, had);
    if (receive(l, p->scratch + had, PEER_SCRATCH_BYTES - had, &got)) {
        l->in.head_len = 0;
        take_frames(l, (struct bytes){p->scratch, had + got});
    }
}

/* ---- lifecycle ---- */

static void ready(struct core *c, struct core_socket *s, uint32_t bits)
{
    struct peer_link *l = CONTAINER_OF(s, struct peer_link, socket);

    ASSERT_ON_CORE(c);
    switch (l->state) {
    case PEER_LINK_CLOSED:
    case PEER_LINK_SECURING:
        break;
    case PEER_LINK_CONNECTING:
        if (env_connect_result(c->env, s->socket) != OK) {
            disconnected(l, err_reason());
        } else {
            l->user->connected(l);
        }
        break;
    case PEER_LINK_GREETING:
        if (l->blocked && transport_flush(&l->transport) != ERR_AGAIN) {
            l->blocked = false;
            watch(l);
        }
        if (l->state == PEER_LINK_GREETING) {
            receive_hello(l);
        }
        break;
    case PEER_LINK_OPEN:
        if (l->channel == PEER_BULK) {
            peers_wake(c->peers); /* the tick sends this channel's echoes */
        }
        if ((bits & ENV_WRITABLE) != 0 && l->blocked) {
            l->blocked = false;
            dirty(l);
        }
        if ((bits & ENV_READABLE) == 0 || !reads(l)) {
            watch(l);
        } else if (l->in.load != NULL) {
            receive_load(l);
        } else {
            receive_frames(l);
        }
        break;
    }
}

void peer_link_receive_buffered(struct peer_link *l)
{
    if (transport_has_buffered(&l->transport)) {
        ready(l->core, &l->socket, ENV_READABLE);
    }
}

void peer_link_take(struct core *c, struct peer_link *l, const struct transport *t)
{
    ASSERT(l->state == PEER_LINK_CLOSED);
    l->transport = *t;
    l->core = c;
    l->socket = (struct core_socket){ready, t->socket};
    l->state = PEER_LINK_CONNECTING;
    l->blocked = false;
    l->silent = 0;
    l->hello_len = 0;
    l->frame_bytes_max = 0;
}

enum err peer_link_dial(struct core *c, struct peer_link *l, const struct env_endpoint *to)
{
    struct transport t;
    int socket;

    TRY(env_connect(c->env, to, &socket));
    transport_open(c->env, socket, &t);
    peer_link_take(c, l, &t);
    watch(l);
    return OK;
}

void peer_link_secure(struct peer_link *l, const struct env_endpoint *at, int failures)
{
    const struct peer_guard *guard = l->core->node->peer_guard;

    if (guard != NULL) {
        peer_link_leave(l);
        if (guard->secure(l, at, failures) != OK) {
            peer_link_end(l, err_reason());
            return;
        }
    }
    if (l->handshake != NULL) {
        l->state = PEER_LINK_SECURING;
    } else {
        l->user->secured(l);
    }
}

void peer_link_secured(struct peer_link *l, const struct transport *transport, const char *why)
{
    ASSERT(l->state == PEER_LINK_SECURING);
    l->handshake = NULL;
    if (transport == NULL) {
        peer_link_end(l, why);
        return;
    }
    l->transport = *transport;
    l->state = PEER_LINK_GREETING;
    l->user->secured(l);
}

void peer_link_greet(struct core *c, struct peer_link *l)
{
    l->core = c;
    l->socket.ready = ready;
    l->state = PEER_LINK_GREETING;
    l->silent = 0;
    watch(l);
    if (l->state == PEER_LINK_GREETING && l->hello_len > 0) {
        look_at_hello(l);
    }
}

void peer_link_open(struct core *c, struct peer_link *l)
{
    l->core = c;
    l->state = PEER_LINK_OPEN;
    l->silent = 0;
    l->has_input = l->blocked = false;
    watch(l);
    if (!list_empty(&l->out.frames) || transport_has_unsent(&l->transport)) {
        dirty(l);
    }
}

int peer_link_tick(struct peer_link *l)
{
    l->silent = l->has_input || list_linked(&l->paused_link) ? 0 : l->silent + 1;
    l->has_input = false;
    return l->silent;
}
