/* broker/peers/peer_dial.c: the outbound connections of a core.
 *
 * CHANNELS A core keeps a control connection to every node it knows, because that is how it detects which are alive. The bulk connection
 *          is opened on demand, and closed after a minute without messages.
 * LIVENESS A node is alive while it echoes heartbeats on the control connection. When that closes, the bulk connection is closed too:
 *          after a power loss or network partition it can look healthy for minutes.
 * IDLE     A connection is idle if a heartbeat that followed its last message has been echoed, and core 0 vouches for the other
 *          process (peer_monitor.c). It then sends a heartbeat only every PEER_PROBE_US, and its silence is not counted.
 * LOGGING  Core 0 logs that a node has come or gone. Another core logs only the failures that core 0 does not share.
 * BACKOFF  The delay between attempts grows from one heartbeat interval to PEER_WAIT_BEATS_MAX. Half of it is random, so that nodes do
 *          not all reconnect at once. An inbound connection from the other node cancels the delay.
 * ERRORS   Nothing is queued for an unreachable node: messages are refused until the next attempt.
 */
#include "base/backoff.h"
#include "base/log.h"
#include "broker/peers/peer_guard.h"
#include "broker/peers/peers_internal.h"

enum {
    CONTROL_BYTES_MAX = 2 << 20, /* enough for the heartbeats of 10,000 partitions at once */
    BULK_FRAME_CAPACITY = 64 << 10,
    /* This many failed attempts take long enough for core 0 to notice that the node is gone. */
    UNLOGGED_FAILURES = 2,
    REFUSALS_WRAP = 1 << 16,
};

static struct peer_line *line_of(struct peer_link *l)
{
    return CONTAINER_OF(l, struct peer_line, link);
}

void peer_line_beat(struct peer_line *line)
{
    struct peer_node *n = line->node;
    struct peer_beat b = {.number = ++line->beat};

    line->needs_beat = false;
    if (line->link.channel == PEER_CONTROL) {
        peer_extra_request(n, &b);
        /* Keep sending heartbeats until the granted window is returned. */
        line->needs_beat = b.extra_bytes > 0 || b.used_bytes > 0;
    }
    peer_link_heartbeat(&line->link, PEER_FRAME_BEAT, &b);
    peers_wake(n->peers);
}

/* ---- link callbacks ---- */

static struct peer_hello hello_for(const struct peer_node *n, const struct peer_hello *theirs)
{
    struct peer_hello h = peers_hello(n->peers);

    h.wanted = n->id < 0 ? PEER_ANY_NODE : n->id;
    h.cluster_id.len = n->id == PEER_WITHOUT_CLUSTER ? 0 : h.cluster_id.len;
    peer_identity_describe(n->peers, &h, theirs);
    return h;
}

static void connected(struct peer_link *l)
{
    struct peer_node *n = line_of(l)->node;

    peer_link_secure(l, &n->at, n->refusals);
}

static void secured(struct peer_link *l)
{
    struct peer_hello h = hello_for(line_of(l)->node, NULL);

    h.channel = (uint8_t)l->channel;
    if (peer_link_send_hello(l, &h) == OK) {
        peer_link_greet(l->core, l);
    }
}

static void greeted(struct peer_link *l, const struct peer_hello *theirs)
{
    struct peer_node *n = line_of(l)->node;
    struct peer_hello h = hello_for(n, theirs);

    if (peer_identity_check(n->peers, &h, theirs, true) != OK) {
        peer_link_end(l, err_reason());
        return;
    }
    if (peer_hello_check(&h, theirs, true) != OK) {
        bool is_expected = n->id == theirs->node || (n->id < 0 && n->id != PEER_WITHOUT_CLUSTER);

        peers_report_refusal(n->peers, theirs, is_expected ? &n->at : NULL);
        peer_link_end(l, err_reason());
        return;
    }
    if (l->core->index == 0 && l->core->node->peer_guard != NULL) {
        l->core->node->peer_guard->reached(l->core, theirs->metadata_version);
    }
    if (theirs->refusal.len > 0) {
        char why[PEER_REFUSAL_BYTES_MAX + 1] = "";
        (void)bytes_to_cstr(theirs->refusal, why, sizeof(why));
        peer_link_end(l, why);
        return;
    }
    l->frame_bytes_max = theirs->frame_bytes_max;
    l->feature_level = theirs->feature_level;
    n->core_count = theirs->core_count;
    l->identity = theirs->lineage.identity;
    peer_identity_reached(n, theirs);
    l->has_rich_beats = (h.flags & theirs->flags & PEER_RICH_BEATS) != 0;
    line_of(l)->incarnation = theirs->incarnation;
    peer_link_open(l->core, l);
    peer_line_beat(line_of(l));
    bool makes_offers =
        (h.flags & PEER_MAKES_OFFERS) != 0 && (theirs->flags & PEER_WANTS_OFFERS) != 0;
    bool is_member = n->id >= 0 && h.cluster_id.len > 0;
    n->offer_cores = makes_offers && is_member ? theirs->core_count : 0;
    n->takes_catch_up = is_member && !n->is_data && l->core->index == 0 &&
                        (h.flags & theirs->flags & PEER_HAS_VERSION) != 0;
    peer_offers_make(n);
}

static bool messages(struct peer_link *l, struct bytes items, struct peer_load *load)
{
    struct peer_node *n = line_of(l)->node;
    struct core *c = l->core;
    bool good = peer_responses_arrived(n->peers, n->id, items);

    if (load != NULL) {
        peer_load_free(c, load);
    }
    return good;
}

static void heartbeat(struct peer_link *l, enum peer_frame_kind kind, const struct peer_beat *b)
{
    struct peer_line *line = line_of(l);
    struct peer_node *n = line->node;

    if (kind != PEER_FRAME_ECHO) {
        return;
    }
    line->failures = 0;
    line->echo = b->number;
    if ((b->flags & PEER_WANTS_BEAT) != 0) {
        line->needs_beat = true;
        peers_wake(n->peers);
    }
    if (l->channel != PEER_CONTROL) {
        return;
    }
    n->rival.echoes++;
    n->extra.granted_bytes = b->extra_bytes;
    n->has_stuck_core = (b->flags & PEER_HAS_STUCK_CORE) != 0;
    if (n->has_stuck_core) {
        peer_monitor_review(n->peers);
    }
    if (!n->alive && (l->core->index == 0 || line->log_limit.why[0] != '\0')) {
        line->log_limit = (struct peer_log_limit){0};
        log_info("connected to a node", "node=%d address=%s:%u core=%d", n->id, n->at.host,
                 (unsigned)n->at.port, l->core->index);
    }
    n->alive = true;
}

static void log_failure(struct peer_line *line, const char *why)
{
    struct peer_node *n = line->node;
    struct core *c = n->peers->core;
    bool is_own = peer_node_is_vouched(n->peers, n->id) && (n->alive || line->began_vouched) &&
                  (!line->link.is_disconnected || line->failures >= UNLOGGED_FAILURES);

    if ((c->index == 0 || is_own) && peer_log_limit_allows(&line->log_limit, c->now_us, why)) {
        log_warn("cannot connect to a node", "node=%d address=%s:%u core=%d why=\"%s\"", n->id,
                 n->at.host, (unsigned)n->at.port, c->index, why);
    }
}

static void ended(struct peer_link *l, const char *why)
{
    struct peer_line *line = line_of(l);
    struct peer_node *n = line->node;
    int most = (int)backoff(1, PEER_WAIT_BEATS_MAX, line->failures);

    line->is_offered = false;
    peers_wake(n->peers);
    if (line->wanted) {
        log_failure(line, why);
        line->failures++;
        line->wait = (most + 1) / 2 + (int)(env_random(l->core->env) % (uint64_t)(most / 2 + 1));
    }
    if (l->channel == PEER_BULK) {
        line->wanted = false; /* reconnect only when there is something to send */
        peer_calls_fail(n);
    } else {
        struct peer_line *bulk = &n->lines[PEER_BULK];
        n->peers->lost_us = n->alive && !n->is_data ? l->core->now_us : n->peers->lost_us;
        n->refusals = (n->refusals + !n->alive) % REFUSALS_WRAP;
        n->alive = false;
        n->extra = (struct peer_extra){0};
        peer_monitor_review(n->peers);
        bulk->wanted = false; /* avoids logging the same failure twice */
        bulk->wait = line->wait;
        peer_link_end(&bulk->link, why);
    }
}

static const struct peer_link_user dialled = {.connected = connected,
                                              .secured = secured,
                                              .greeted = greeted,
                                              .messages = messages,
                                              .heartbeat = heartbeat,
                                              .ended = ended};

/* ---- dialing ---- */

void peer_node_init(struct peers *p, struct peer_node *n, int32_t id, const struct env_endpoint *at)
{
    n->peers = p;
    n->id = id;
    n->at = *at;
    for (int i = 0; i < PEER_CHANNELS; i++) {
        struct peer_line *line = &n->lines[i];
        bool bulk = i == PEER_BULK;
        line->node = n;
        line->link.user = &dialled;
        line->link.core = p->core;
        line->link.channel = (enum peer_channel)i;
        line->link.out =
            (struct peer_output){.channel = (uint8_t)i,
                                 .bytes_max = bulk ? p->bulk_bytes_max : (size_t)CONTROL_BYTES_MAX,
                                 .frame_capacity = bulk ? (size_t)BULK_FRAME_CAPACITY
                                                        : (size_t)PEER_CONTROL_FRAME_CAPACITY,
                                 .memory = peers_memory(p->core)};
    }
}

/* Drops the messages and fails the calls that were queued for a connection which could not be made. */
static void forget_messages(struct peer_line *line)
{
    peer_output_drop(&line->link.out);
    if (line->link.channel == PEER_BULK) {
        peer_calls_fail(line->node);
    }
}

static enum err line_dial(struct peer_line *line, const struct env_endpoint *at)
{
    if (peer_link_dial(line->node->peers->core, &line->link, at) != OK) {
        line->wait = PEER_WAIT_BEATS_MAX;
        log_failure(line, err_reason());
        forget_messages(line);
    }
    return line->link.state == PEER_LINK_CLOSED ? ERR_CLOSED : OK;
}

/* Dials a resolved host name. The bulk connection uses the same address as the control connection. */
static enum err line_dial_resolved(struct peer_line *line)
{
    struct peer_node *n = line->node;
    struct env_endpoint at = {.port = n->at.port};

    if (line->link.channel == PEER_CONTROL ||
        n->lines[PEER_CONTROL].link.state == PEER_LINK_CLOSED) {
        n->dialled = n->resolved;
    }
    memcpy(at.host, n->dialled.host, sizeof(n->dialled.host));
    return line_dial(line, &at);
}

enum err peer_line_want(struct peer_line *line)
{
    struct peer_node *n = line->node;

    line->wanted = line->needs_beat = true;
    line->used_us = n->peers->core->now_us;
    peers_wake(n->peers);
    if (line->link.state != PEER_LINK_CLOSED) {
        return OK;
    }
    if (line->wait > 0 || peer_awaits_offer(n)) {
        return ERR_CLOSED;
    }
    line->began_vouched = peer_node_is_vouched(n->peers, n->id);
    if (!peer_is_name(n->at.host)) {
        return line_dial(line, &n->at);
    }
    if (n->resolved.host[0] == '\0') {
        return n->naming.busy ? OK : peer_name_look_up(n);
    }
    if (line->link.channel == PEER_CONTROL && !n->naming.busy) {
        (void)peer_name_look_up(n); /* on failure the next attempt repeats the lookup */
    }
    return line_dial_resolved(line);
}

void peer_line_take_offer(struct peer_line *line, const struct transport *t)
{
    line->wanted = false; /* so that closing this node's own attempt is not logged */
    peer_link_end(&line->link, "the node has offered a new connection");
    line->wanted = line->is_offered = true;
    line->wait = 0;
    peers_wake(line->node->peers);
    peer_link_take(line->node->peers->core, &line->link, t);
    secured(&line->link);
}

void peer_node_named(struct peer_node *n)
{
    struct peer_line *control = &n->lines[PEER_CONTROL];
    bool is_current = strcmp(n->naming.host, n->at.host) ==
                      0; /* false if the host name changed during the lookup */
    bool is_first = n->resolved.host[0] == '\0';

    if (is_current && n->naming.err != OK) {
        if (is_first) { /* there is no earlier address to fall back on */
            forget_messages(control);
            forget_messages(&n->lines[PEER_BULK]);
            ended(&control->link, n->naming.why);
        } else if (n->peers->core->index == 0 &&
                   peer_log_limit_allows(&n->lookup_log_limit, n->peers->core->now_us,
                                         n->naming.why)) {
            log_warn("host name lookup failed, using the last known address",
                     "node=%d address=%s why=\"%s\"", n->id, n->resolved.host, n->naming.why);
        }
        return;
    }
    if (is_current) {
        bool has_moved = !is_first && strcmp(n->resolved.host, n->naming.found.host) != 0;

        n->resolved = n->naming.found;
        if (has_moved && control->wanted && control->link.state != PEER_LINK_OPEN) {
            peer_node_end(n, "its host name has a new address");
        }
    }
    for (int i = 0; i < PEER_CHANNELS; i++) {
        struct peer_line *line = &n->lines[i];
        if (line->wanted && line->wait == 0 && line->link.state == PEER_LINK_CLOSED) {
            (void)(is_current ? line_dial_resolved(line) : peer_line_want(line));
        }
    }
}

void peer_node_end(struct peer_node *n, const char *why)
{
    for (int i = 0; i < PEER_CHANNELS; i++) {
        n->lines[i].wanted = false;
        peer_link_end(&n->lines[i].link, why);
        n->lines[i].wanted = i == PEER_CONTROL;
        n->lines[i].wait = n->lines[i].failures = 0;
        forget_messages(&n->lines[i]);
    }
}

void peer_node_seen(struct peer_node *n)
{
    for (int i = 0; i < PEER_CHANNELS; i++) {
        n->lines[i].wait = 0;
    }
    if (n->data != NULL) {
        peer_node_seen(n->data);
    }
}

bool peer_line_lags(const struct peer_line *line)
{
    return line->link.has_rich_beats && line->beat - line->echo > PEER_DOUBT_BEATS;
}

/* True if the connection needs no heartbeats while it carries no messages. */
static bool may_idle(const struct peer_line *line)
{
    const struct peer_link *l = &line->link;

    return l->state == PEER_LINK_OPEN && l->has_rich_beats && !peer_line_lags(line) &&
           (l->core->index != 0 || l->channel == PEER_BULK) &&
           peer_is_vouched(line->node->peers, line->incarnation);
}

static bool line_tick(struct peer_line *line, bool is_probe)
{
    struct peer_link *l = &line->link;
    bool bulk = l->channel == PEER_BULK;

    if (l->state == PEER_LINK_CLOSED) {
        line->wait -= line->wait > 0;
        if (line->wanted && line->wait == 0) {
            (void)peer_line_want(line);
        }
        return line->wanted || line->wait > 0;
    }
    line->needs_beat = line->needs_beat || is_probe || !may_idle(line);
    bool is_idle = !line->needs_beat && line->echo == line->beat;

    l->has_input = l->has_input || is_idle;
    int silent = peer_link_tick(l);
    int most = bulk ? PEER_BULK_SILENT_BEATS : PEER_SILENT_BEATS;
    int most_opening = l->state == PEER_LINK_SECURING ? PEER_SECURING_BEATS : PEER_GREETING_BEATS;
    if (silent >= (l->state == PEER_LINK_OPEN ? most : most_opening)) {
        peer_link_end(l, l->state == PEER_LINK_OPEN ? "it does not answer"
                                                    : "connection or handshake timed out");
    } else if (peer_identity_objection(l) != NULL) {
        peer_link_end(l, peer_identity_objection(l));
    } else if (bulk && !line->is_offered && l->core->now_us - line->used_us >= PEER_BULK_IDLE_US) {
        line->wanted = false;
        peer_link_end(l, "idle");
    } else if (l->state == PEER_LINK_OPEN && line->needs_beat &&
               (list_empty(&l->out.frames) || !bulk)) {
        peer_line_beat(line);
    }
    return !is_idle;
}

bool peer_node_tick(struct peer_node *n, bool is_probe)
{
    bool is_busy = false;

    for (int i = 0; i < PEER_CHANNELS; i++) {
        is_busy = line_tick(&n->lines[i], is_probe) || is_busy;
    }
    peer_offers_make(n);
    return is_busy;
}
