/* tests/sim/replica_changes.c: picks target memberships, and drives the nodes towards them.
 *
 * HOW      Every few milliseconds, each running node compares its state with the target, as a broker does with its metadata.
 *          It opens a replica, requests a membership change if it leads, or deletes a removed replica.
 */
#include "tests/sim/replica_changes.h"

#include "tests/sim/sim_mem.h"

enum {
    LOOK_US_MAX = 100 * 1000,
    PAUSE_US_MAX = 1500 * 1000,
    FULFILLED_US = 60 * 1000 * 1000,
    CANCEL_ONE_IN = 60, /* checks, on average, until an unfinished target is replaced */
};

struct replica_changes {
    struct replica_member members[REPLICA_NODES_MAX];
    int count, fulfilled;
    bool pending, ended;
    uint64_t next_us;
};

static bool is_wished(const struct replica_changes *s, uint64_t id)
{
    for (int i = 0; i < s->count; i++) {
        if (s->members[i].id == id) {
            return true;
        }
    }
    return false;
}

/* ---- target membership ---- */

/* Restarts a machine with an empty disk. Only one at a time, and only with at least three members. */
static void lose_disk(struct replica_world *w, int node)
{
    struct replica_node_of *n = &w->nodes[node];

    sim_note(w->run->sim, "node %d loses its disk", node);
    sim_node_kill(n->machine);
    replica_world_down(w, node);
    n->disks++;
    n->durable = 0;
    n->id = 0;
    (void)sim_node_restart(n->machine);
    (void)replica_world_up(w, node);
}

static uint64_t new_id(struct replica_world *w, int node)
{
    return replica_id_make(node, (uint32_t)sim_random_next(w->random) | 1);
}

static void wish(struct replica_world *w)
{
    struct replica_changes *s = w->changes;
    int voters = 0, start = (int)sim_random_below(w->random, (uint64_t)w->count);
    int wanted = (int)sim_random_range(w->random, 1, (uint64_t)w->count);

    for (int i = 0; i < s->count; i++) {
        voters += s->members[i].voter ? 1 : 0;
    }
    if (!s->pending && voters >= 3 && sim_random_below(w->random, 3) == 0) {
        int lost = replica_node(s->members[sim_random_below(w->random, (uint64_t)s->count)].id);

        if (w->nodes[lost].node != NULL) {
            lose_disk(w, lost);
        }
    }
    s->count = 0;
    for (int i = 0; i < w->count && s->count < wanted; i++) {
        struct replica_node_of *n = &w->nodes[(start + i) % w->count];

        if (n->id == 0) {
            n->id = new_id(w, n->number);
        }
        s->members[s->count] =
            (struct replica_member){.id = n->id,
                                    .voter = s->count == 0 || sim_random_below(w->random, 4) > 0,
                                    .priority = s->count == 0 ? 2 : 1};
        sim_note(w->run->sim, "wished for: node %d%s", n->number,
                 s->members[s->count].voter ? "" : ", a learner");
        s->count++;
    }
    s->pending = true;
}

/* ---- what nodes do ---- */

static bool are_fulfilled(const struct replica_changes *s, const struct replica *r)
{
    struct replica_member members[REPLICA_COUNT_MAX];
    bool settled;
    int count = replica_members(r, members, &settled);

    for (int i = 0; i < count; i++) {
        if (!is_wished(s, members[i].id)) {
            return false;
        }
    }
    return settled && count == s->count;
}

static void ask(struct replica_node_of *n)
{
    struct replica_changes *s = n->world->changes;
    enum err e = replica_change(&n->replica, s->members, s->count);

    SCENARIO_CHECK(e == OK || e == ERR_NOT_LEADER, "node %d refuses to change members: %s",
                   n->number, err_name(e));
    if (e == OK && n->replica.role.serving && are_fulfilled(s, &n->replica) && s->pending) {
        s->pending = false;
        s->fulfilled++;
        s->next_us = sim_now(n->world->run->sim) + sim_random_below(n->world->random, PAUSE_US_MAX);
        sim_note(n->world->run->sim, "node %d: the members are as wished", n->number);
    }
}

static void look(struct replica_node_of *n)
{
    struct replica_world *w = n->world;
    struct replica_changes *s = w->changes;
    struct core *c = replica_world_enter(n);

    if (n->open && n->replica.role.serving) {
        ask(n);
    }
    if (n->open && !s->pending && !is_wished(s, n->id)) {
        replica_world_close(n, true);
        n->id = 0;
        n->durable = 0;
        n->read_to = 0;
        n->claim_count = 0;
    } else if (!n->open && n->id != 0) {
        SCENARIO_CHECK(replica_world_open(n, true) == OK, "node %d cannot open a replica",
                       n->number);
    }
    replica_world_leave(c);
}

static void look_at_all(void *context)
{
    struct replica_world *w = context;
    struct replica_changes *s = w->changes;
    bool turn_around = s->pending && sim_random_below(w->random, CANCEL_ONE_IN) == 0;

    for (int i = 0; i < w->count; i++) {
        if (w->nodes[i].node != NULL && w->nodes[i].core != NULL) {
            look(&w->nodes[i]);
        }
    }
    if (!s->ended && (turn_around || (!s->pending && sim_now(w->run->sim) >= s->next_us))) {
        wish(w);
    }
    (void)sim_after(w->run->sim, 1 + sim_random_below(w->random, LOOK_US_MAX), look_at_all, w);
}

/* ---- public functions ---- */

void replica_changes_start(struct replica_world *w)
{
    w->changes = sim_alloc(sizeof(*w->changes));
    for (int i = 0; i < w->first_count; i++) {
        w->changes->members[w->changes->count++] = (struct replica_member){
            .id = w->nodes[i].id, .voter = true, .priority = i == 0 ? 2 : 1};
    }
    look_at_all(w);
}

static bool is_fulfilled(void *context)
{
    const struct replica_world *w = context;

    return !w->changes->pending;
}

bool replica_changes_end(struct replica_world *w)
{
    w->changes->ended = true;
    w->seldom = true; /* a new member never catches up if writes exceed the network's bandwidth */
    return sim_run_until(w->run->sim, is_fulfilled, w, FULFILLED_US);
}

int replica_changes_completed(const struct replica_world *w)
{
    return w->changes->fulfilled;
}
