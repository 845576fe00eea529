/* broker/peers/peer_monitor.c: core 0 watches the other nodes and this node's cores, so that idle cores can sleep.
 *
 * VOUCHING Core 0 vouches for a process that echoes promptly and reports no stuck core. The other cores have copies of that list.
 * DOUBT    When a process leaves the list, each core sends its own heartbeats, and counts PEER_DOUBT_BEATS as missed already. So every
 *          core notices a dead node as early as core 0 does, and a fault of core 0's connection alone closes no other connection.
 * PINGS    A ping is a message from core 0 that carries the list. A core is stuck if it has not taken a ping for a whole tick. Each
 *          tick pings the cores that are awake or have an old list. A sleeping core is pinged every ROUND_TICKS_MAX ticks.
 * OWNER    A ping belongs to core 0, except while is_pending is set.
 * ERRORS   Without memory for the pings, the other cores keep their empty lists and send their own heartbeats.
 */
#include "base/log.h"
#include "base/mem.h"
#include "broker/peers/peers_internal.h"

enum { ROUND_TICKS_MAX = 8 };

struct peer_ping {
    struct message message;
    struct peer_vouched vouched;
    _Atomic bool is_pending;
    uint64_t ticks; /* number of ticks that found the ping pending; only core 0 uses this field */
};

static bool has_process(const struct peer_vouched *v, uint64_t incarnation)
{
    for (size_t i = 0; i < v->count; i++) {
        if (v->incarnations[i] == incarnation) {
            return true;
        }
    }
    return false;
}

bool peer_is_vouched(const struct peers *p, uint64_t incarnation)
{
    return has_process(&p->vouched, incarnation);
}

bool peer_node_is_vouched(const struct peers *p, int32_t node)
{
    for (size_t i = 0; i < p->vouched.count; i++) {
        if (p->vouched.nodes[i] == node) {
            return true;
        }
    }
    return false;
}

static bool is_same(const struct peer_vouched *a, const struct peer_vouched *b)
{
    return a->count == b->count &&
           memcmp(a->incarnations, b->incarnations, a->count * sizeof(a->incarnations[0])) == 0;
}

/* ---- on the other cores ---- */

static void take_list(struct peers *p, const struct peer_vouched *now)
{
    list_for_each (&p->nodes, link) {
        struct peer_line *line = &CONTAINER_OF(link, struct peer_node, link)->lines[PEER_CONTROL];
        struct peer_link *l = &line->link;

        if (l->state == PEER_LINK_OPEN && l->has_rich_beats &&
            peer_is_vouched(p, line->incarnation) && !has_process(now, line->incarnation)) {
            l->silent = l->has_input ? l->silent : MAX(l->silent, (int)PEER_DOUBT_BEATS);
            peer_line_beat(line);
        }
    }
    p->vouched = *now;
    peers_wake(p);
}

static void ping_arrives(struct core *on, struct message *m)
{
    struct peer_ping *ping = CONTAINER_OF(m, struct peer_ping, message);

    if (on->peers == NULL) {
        ping->vouched.count = 0; /* core 0 sends the list again */
    } else if (!is_same(&on->peers->vouched, &ping->vouched)) {
        take_list(on->peers, &ping->vouched);
    }
    ping->is_pending = false;
}

/* ---- on core 0 ---- */

static void send_ping(struct peers *p, int core, bool only_news)
{
    struct peer_ping *ping = &p->pings[core];

    if (!ping->is_pending && !(only_news && is_same(&ping->vouched, &p->vouched))) {
        ping->vouched = p->vouched;
        ping->ticks = 0;
        ping->is_pending = true;
        ping->message.run = ping_arrives;
        mailbox_send(p->core, core, &ping->message);
    }
}

void peer_monitor_review(struct peers *p)
{
    struct peer_vouched *v = &p->vouched;

    if (p->core->index != 0 || p->core->node->closing) {
        return;
    }
    v->count = 0;
    list_for_each (&p->nodes, link) {
        const struct peer_node *n = CONTAINER_OF(link, struct peer_node, link);
        const struct peer_line *line = &n->lines[PEER_CONTROL];

        if (n->id >= 0 && !n->is_data && n->alive && (n->data == NULL || n->data->alive) &&
            !n->has_stuck_core && line->link.silent < PEER_DOUBT_BEATS && !peer_line_lags(line)) {
            v->nodes[v->count] = n->id;
            v->incarnations[v->count++] = line->incarnation;
        }
    }
    for (int i = 1; p->pings != NULL && i < node_core_count(p->core->node); i++) {
        send_ping(p, i, true);
    }
}

void peer_monitor_tick(struct peers *p)
{
    const struct node *n = p->core->node;
    int cores = node_core_count(n);

    if (cores > 1 && p->pings == NULL) {
        p->pings = mem_zalloc((size_t)cores, sizeof(*p->pings));
    }
    /* Without pings the state of the cores is unknown, so other nodes must check. */
    p->has_stuck_core = cores > 1 && p->pings == NULL;
    for (int i = 1; p->pings != NULL && i < cores; i++) {
        if (!p->pings[i].is_pending) {
            continue;
        }
        p->has_stuck_core = true;
        if (++p->pings[i].ticks == PEER_SILENT_BEATS) {
            log_warn("a core does not respond: other nodes may take over its partitions", "core=%d",
                     i);
        }
    }
    peer_monitor_review(p);
    int round_ticks = MAX(MIN(cores - 1, (int)ROUND_TICKS_MAX), 1);

    p->ping_turn = (p->ping_turn + 1) % round_ticks;
    for (int i = 1; p->pings != NULL && i < cores; i++) {
        if (i % round_ticks == p->ping_turn || mailbox_is_awake(node_core(n, i))) {
            send_ping(p, i, false);
        }
    }
}
