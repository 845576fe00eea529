/* tests/sim/promises.c: intercepts Raft messages, and compares them with the sender's state.
 *
 * HOW      It wraps the broker's Raft message handler. A replica's messages are compared with its Raft state and its log on
 *          arrival, and again before that replica receives anything. So a restart that has lost a promise is detected before
 *          it can do harm. An extra core_module checks all replicas of a core after each event loop iteration.
 */
#include "tests/sim/promises.h"

#include "broker/core/directories.h"
#include "broker/core/module.h"
#include "broker/peers/peers.h"
#include "broker/replica/raft_group_internal.h"
#include "broker/replica/replica_id.h"
#include "storage/storage_internal.h"
#include "tests/sim/agreement.h"
#include "tests/sim/invariants.h"
#include "tests/sim/redundancy.h"
#include "tests/sim/scenario.h"
#include "tests/sim/sim_mem.h"

enum { NODES_MAX = 16, TAKERS_MAX = 32, PARTS_MAX = 96, TERMS_KEPT = 64 };

/* The promises that one replica has sent. */
struct speaker {
    struct map_link link;
    struct plog_key key;
    uint64_t id;
    uint32_t term;
    uint32_t vote_term, durable_term; /* the terms in which the replica sent the next two fields */
    uint64_t vote, durable;
};

/* The vote that a replica had at the end of its core's last turn. */
struct ballot {
    uint64_t replica_id, vote;
    uint32_t lives, term;
    uint64_t ticket_last; /* the store's newest ticket at that time */
    uint64_t
        ticket_before; /* the newest ticket before the vote was written; 0: the vote was read from disk */
};

/* The leaders of a Raft group's most recent terms. */
struct reign {
    struct map_link link;
    struct plog_key key;
    struct {
        uint32_t term;
        uint64_t leader;
    } terms[TERMS_KEPT];
    uint32_t forced_term;     /* the term of the newest forced recovery that any replica knows */
    uint32_t truncation_term; /* the term of the newest truncation that any replica knows */
    struct agreement agreement;
    struct shown shown;
    struct ballot ballots[NODES_MAX];
};

struct promises {
    struct promised_node {
        struct node *node;
        struct peer_handler takers[TAKERS_MAX];
        struct core_module parts[PARTS_MAX];
    } nodes[NODES_MAX];
    struct map speakers, reigns;
};

static struct promises *listening;

static bool key_equal(const struct plog_key *a, const struct plog_key *b)
{
    return a->partition == b->partition && uuid_equal(a->topic_id, b->topic_id);
}

static bool is_speaker(const struct map_link *link, const void *wanted)
{
    const struct speaker *s = CONTAINER_OF(link, const struct speaker, link), *w = wanted;

    return s->id == w->id && key_equal(&s->key, &w->key);
}

static struct speaker *speaker_of(struct promises *p, const struct plog_key *key, uint64_t id)
{
    const struct speaker wanted = {.key = *key, .id = id};
    uint64_t hash = map_hash_u64(id, raft_group_hash(key));
    struct map_link *link = map_find(&p->speakers, hash, is_speaker, &wanted);

    if (link == NULL) {
        struct speaker *s = sim_copy(&wanted, sizeof(wanted));

        map_add(&p->speakers, hash, &s->link);
        return s;
    }
    return CONTAINER_OF(link, struct speaker, link);
}

static bool is_reign(const struct map_link *link, const void *key)
{
    return key_equal(&CONTAINER_OF(link, const struct reign, link)->key, key);
}

static struct reign *reign_of(struct promises *p, const struct plog_key *key)
{
    struct map_link *link = map_find(&p->reigns, raft_group_hash(key), is_reign, key);

    if (link == NULL) {
        struct reign *r = sim_alloc(sizeof(*r));

        r->key = *key;
        map_add(&p->reigns, raft_group_hash(key), &r->link);
        return r;
    }
    return CONTAINER_OF(link, struct reign, link);
}

void promises_forget(struct promises *p, const struct plog_key *key)
{
    struct reign *r = reign_of(p, key);

    agreement_deinit(&r->agreement);
    *r = (struct reign){.link = r->link, .key = *key};
    map_for_each(&p->speakers, link)
    {
        struct speaker *s = CONTAINER_OF(link, struct speaker, link);

        if (key_equal(&s->key, key)) {
            *s = (struct speaker){.link = s->link, .key = *key, .id = s->id};
        }
    }
}

static bool is_group(const struct map_link *link, const void *key)
{
    return key_equal(&CONTAINER_OF(link, const struct raft_group, link)->config.key, key);
}

static const struct raft_group *group_on(const struct core *c, const struct plog_key *key)
{
    struct map_link *link = map_find(&c->raft.groups, raft_group_hash(key), is_group, key);

    return link == NULL ? NULL : CONTAINER_OF(link, const struct raft_group, link);
}

/* Checks that the replica's state still matches what it has sent. */
static void compare(struct speaker *s, const struct raft_group *g)
{
    int node = replica_node(s->id);
    uint64_t durable = plog_durable_index(g->log);

    if (g->config.replica_id != s->id || (g->lives == 0 && plog_note(g->log).len == 0)) {
        return; /* a replica without a stored term and vote is checked if it ever starts */
    }
    SCENARIO_CHECK(g->term >= s->term,
                   "node %d has forgotten term %u of partition %d: it is in term %u", node, s->term,
                   s->key.partition, g->term);
    SCENARIO_CHECK(g->term != s->vote_term || g->vote == s->vote,
                   "node %d has forgotten its vote in term %u of partition %d", node, g->term,
                   s->key.partition);
    if (durable < plog_bound_first(g->log).index) {
        return; /* a snapshot that replaces the whole log is being written */
    }
    if (g->damaged || plog_end_is_hidden(g->log) || (g->lives == 0 && plog_end_was_lost(g->log))) {
        struct raft_view v = {.fenced = true};

        if (g->raft != NULL) {
            raft_view(g->raft, &v);
        }
        SCENARIO_CHECK(v.fenced, "node %d has lost entries of partition %d, and would vote", node,
                       s->key.partition);
        s->durable = 0; /* leaders reset their progress for this replica */
    }
    SCENARIO_CHECK(g->term != s->durable_term || durable >= s->durable,
                   "node %d called %llu of partition %d durable and has %llu", node,
                   (unsigned long long)s->durable, s->key.partition, (unsigned long long)durable);
}

static void led(struct reign *r, uint32_t term, uint64_t leader)
{
    uint32_t at = term % TERMS_KEPT;

    if (r->terms[at].term < term) {
        r->terms[at].term = term;
        r->terms[at].leader = leader;
    }
    SCENARIO_CHECK(r->terms[at].term != term || r->terms[at].leader == leader,
                   "nodes %d and %d lead partition %d in term %u",
                   replica_node(r->terms[at].leader), replica_node(leader), r->key.partition, term);
}

static void voted(struct speaker *s, uint32_t term, uint64_t vote)
{
    SCENARIO_CHECK(s->vote_term != term || s->vote == vote,
                   "node %d votes for nodes %d and %d in term %u of partition %d",
                   replica_node(s->id), replica_node(s->vote), replica_node(vote), term,
                   s->key.partition);
    if (s->vote_term < term) {
        s->vote_term = term;
        s->vote = vote;
    }
}

static struct ballot *ballot_of(struct reign *r, const struct node *n)
{
    return &r->ballots[n->broker_id % NODES_MAX];
}

static bool is_of_this_life(const struct ballot *b, const struct raft_group *g)
{
    return b->replica_id == g->config.replica_id && b->lives == g->lives;
}

static void ballot_follow(struct ballot *b, const struct raft_group *g)
{
    bool same_life = is_of_this_life(b, g);

    if (!same_life || b->term != g->term || b->vote != g->vote) {
        *b = (struct ballot){.replica_id = g->config.replica_id,
                             .vote = g->vote,
                             .lives = g->lives,
                             .term = g->term,
                             .ticket_before = same_life ? b->ticket_last : 0};
    }
    b->ticket_last = plog_store(g->log)->ticket_next;
}

/* Checks that a vote is durable before it is sent. Otherwise only a power loss in the same millisecond would reveal the bug. */
static void ballot_check(const struct ballot *b, const struct raft_group *g,
                         const struct raft_message *m)
{
    bool is_that_vote = m->kind == RAFT_VOTE_REPLY && m->vote_reply.granted &&
                        m->from == b->replica_id && m->term == b->term && m->to == b->vote;

    SCENARIO_CHECK(!is_that_vote || b->ticket_before == 0 || !is_of_this_life(b, g) ||
                       plog_is_durable(g->log, b->ticket_before + 1),
                   "node %d votes in term %u of partition %d before its disk has the vote",
                   replica_node(m->from), m->term, g->config.key.partition);
}

static void called_durable(struct speaker *s, uint32_t term, uint64_t durable)
{
    if (s->durable_term < term) {
        s->durable_term = term;
        s->durable = durable;
    } else if (s->durable_term == term) {
        s->durable = MAX(s->durable, durable);
    }
}

static void hear(struct promises *p, const struct plog_key *key, const struct raft_message *m)
{
    struct speaker *s = speaker_of(p, key, m->from);

    switch (m->kind) {
    case RAFT_PRE_VOTE:
    case RAFT_PRE_VOTE_REPLY:
        return; /* pre-votes promise nothing, and their term may never start */
    case RAFT_VOTE:
        voted(s, m->term, m->from);
        break;
    case RAFT_VOTE_REPLY:
        if (m->vote_reply.granted) {
            voted(s, m->term, m->to);
        }
        break;
    case RAFT_APPEND_REPLY:
        called_durable(s, m->term, m->reply.status == RAFT_ACCEPTED ? m->reply.durable : 0);
        break;
    case RAFT_APPEND:
    case RAFT_SNAPSHOT:
    case RAFT_TIMEOUT_NOW:
        led(reign_of(p, key), m->term, m->from);
        break;
    }
    s->term = MAX(s->term, m->term);
}

static const struct raft_group *group_of(const struct plog_key *key, int32_t node)
{
    for (int i = 0; i < NODES_MAX; i++) {
        const struct node *n = listening->nodes[i].node;

        if (n != NULL && n->broker_id == node) {
            return group_on(n->cores[core_of_partition(n, &key->topic_id, key->partition)], key);
        }
    }
    return NULL;
}

/* A forced recovery or a truncation discards committed entries. Returns false for a replica that has not followed it yet. */
static bool is_current(struct reign *r, const struct raft_group *g)
{
    if (g->orders.forced_term > r->forced_term) {
        r->forced_term = g->orders.forced_term;
        r->shown = (struct shown){0};
        agreement_deinit(&r->agreement);
    }
    if (g->orders.forced_term == r->forced_term && g->truncation.term > r->truncation_term) {
        r->truncation_term = g->truncation.term;
        r->shown = (struct shown){0};
        agreement_deinit(&r->agreement);
    }
    return g->orders.forced_term == r->forced_term && g->truncation.term == r->truncation_term &&
           g->truncation_duty == TRUNCATION_DONE;
}

static void look_at(struct reign *r, const struct raft_group *g)
{
    if (is_current(r, g)) {
        agreement_check(&r->agreement, g, group_of);
    }
}

static void take(struct core *on, const struct peer_message *m)
{
    const struct plog_key key = {m->group, m->partition};
    const struct raft_group *to = group_on(on, &key), *from = group_of(&key, m->node);
    struct raft_message message;
    struct raft_snapshot snapshot;
    struct raft_wire_note note;

    SCENARIO_CHECK(raft_wire_read(m->head, &message, &note, &snapshot) == OK,
                   "node %d says what makes no sense: %s", m->node, err_crumb());
    hear(listening, &key, &message);
    struct reign *reign = reign_of(listening, &key);
    if (from != NULL) {
        ballot_check(ballot_of(reign, from->core->node), from, &message);
        compare(speaker_of(listening, &key, message.from), from);
        look_at(reign, from);
    }
    if (to != NULL) {
        compare(speaker_of(listening, &key, message.to), to);
    }
    raft_groups_take(on, m);
    if (to != NULL) {
        look_at(reign, to);
    }
}

static bool turn_ended(struct core *c)
{
    map_for_each(&c->raft.groups, link)
    {
        const struct raft_group *g = CONTAINER_OF(link, const struct raft_group, link);
        struct reign *r = reign_of(listening, &g->config.key);

        if (g->serving) {
            led(r, g->term, g->config.replica_id);
        }
        ballot_follow(ballot_of(r, c->node), g);
        look_at(r, g);
        if (is_current(r, g)) {
            invariants_of_replica(g, &r->shown);
        }
        if (g->serving && is_current(r, g)) {
            redundancy_check(g, group_of);
        }
    }
    core_for_each_store (c, s) {
        invariants_of_store(s);
    }
    invariants_of_share_leaders(c);
    return false;
}

struct promises *promises_new(void)
{
    listening = sim_alloc(sizeof(*listening));
    return listening;
}

void promises_follow(struct promises *p, struct node *n)
{
    int at = 0;

    ASSERT(n->peer_handler_count <= TAKERS_MAX);
    while (p->nodes[at].node != NULL) {
        at++;
        ASSERT(at < NODES_MAX);
    }
    struct promised_node *followed = &p->nodes[at];

    followed->node = n;
    memcpy(followed->takers, n->peer_takers,
           (size_t)n->peer_handler_count * sizeof(followed->takers[0]));
    for (int i = 0; i < n->peer_handler_count; i++) {
        if (followed->takers[i].kind == PEER_RAFT) {
            followed->takers[i].take = take;
        }
    }
    n->peer_takers = followed->takers;
    ASSERT(n->part_count < PARTS_MAX);
    memcpy(followed->parts, n->parts, (size_t)n->part_count * sizeof(followed->parts[0]));
    followed->parts[n->part_count++] = (struct core_module){.turn_end = turn_ended};
    n->parts = followed->parts;
}

/* Tickets restart with the node's next process. */
static void forget_ballots(struct promises *p, const struct node *n)
{
    map_for_each(&p->reigns, link)
    {
        *ballot_of(CONTAINER_OF(link, struct reign, link), n) = (struct ballot){0};
    }
}

void promises_leave(struct promises *p, const struct node *n)
{
    for (int i = 0; i < NODES_MAX && n != NULL; i++) {
        if (p->nodes[i].node == n) {
            p->nodes[i].node = NULL;
            forget_ballots(p, n);
        }
    }
}

void promises_free(struct promises *p)
{
    map_for_each(&p->speakers, link)
    {
        sim_release(CONTAINER_OF(link, struct speaker, link));
    }
    map_for_each(&p->reigns, link)
    {
        agreement_deinit(&CONTAINER_OF(link, struct reign, link)->agreement);
        sim_release(CONTAINER_OF(link, struct reign, link));
    }
    map_deinit(&p->speakers);
    map_deinit(&p->reigns);
    sim_release(p);
    listening = NULL;
}
