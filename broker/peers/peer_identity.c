/* broker/peers/peer_identity.c: the checks of a hello that need more than the two hellos.
 *
 * RESTART  After a power failure, the old process's connections look open. They block a new one until they have been silent for
 *          PEER_SILENT_BEATS, and the new process retries. It counts as a copy once the old one echoes more than can have been in flight.
 * MUTUAL   Two nodes that each lack what the other has seen belong to clusters that have both moved on. Neither is taken for the copy.
 */
#include "broker/peers/peer_identity.h"

#include "broker/peers/peers_internal.h"

enum { RIVAL_ECHOES = 3 * PEER_SILENT_BEATS };

static struct peer_origin origin_of(const struct peers *p, int32_t node)
{
    return p->origin == NULL ? (struct peer_origin){0} : p->origin(p->core, node);
}

static bool differ(struct uuid a, struct uuid b)
{
    return !uuid_is_zero(a) && !uuid_is_zero(b) && !uuid_equal(a, b);
}

/* ---- histories ---- */

/* True if `witness` has a sighting of `of`. A restored node gives up its sightings when it follows a rebuilt quorum. */
static bool has_seen(const struct peer_hello *witness, const struct peer_hello *of)
{
    const struct peer_lineage *l = &witness->lineage;

    return l->seen.step > 0 && uuid_equal(l->seen_directory, of->directory_id) &&
           !(l->is_restoring && witness->quorum_term < of->quorum_term);
}

void peer_identity_describe(const struct peers *p, struct peer_hello *mine,
                            const struct peer_hello *theirs)
{
    const struct peer_history *h = p->core->node->history;
    const int32_t node = theirs == NULL ? mine->wanted : theirs->node;
    const struct peer_origin origin = origin_of(p, node);
    const struct history_sighting *s =
        history_sighting_find(&p->sightings, node, theirs == NULL ? NULL : &theirs->directory_id);
    struct peer_lineage *l = &mine->lineage;

    if (h == NULL) {
        return;
    }
    *l = (struct peer_lineage){.identity = origin.identity,
                               .is_after_rebuild = origin.is_after_rebuild,
                               .registered_directory = origin.directory,
                               .start = p->core->node->starts,
                               .step = p->core->node->history_step,
                               .is_restoring = p->core->node->is_restoring};
    mine->restored_ms = h->restored_ms;
    if (mine->restored_ms != 0) {
        mine->flags |= PEER_HAS_RESTORE;
    }
    if (h->earlier.count > 0) {
        l->previous = h->earlier.at[h->earlier.count - 1];
    }
    if (s != NULL) {
        l->seen_directory = s->directory;
        l->seen = s->mark;
    }
    l->is_older = theirs != NULL && has_seen(theirs, mine) &&
                  theirs->lineage.seen.incarnation != mine->incarnation &&
                  history_runs_lack(&h->earlier, theirs->lineage.seen);
    if (mine->features_in_use >= FEATURE_LEVEL_5 || h->earlier.count > 0 ||
        (theirs != NULL && (theirs->flags & PEER_HAS_LINEAGE) != 0)) {
        mine->flags |= PEER_HAS_LINEAGE;
    }
}

bool peer_identity_is_proven(const struct peer_hello *mine, const struct peer_hello *theirs)
{
    const struct history_mark seen = mine->lineage.seen, previous = theirs->lineage.previous;

    return !has_seen(mine, theirs) || seen.incarnation == theirs->incarnation ||
           (seen.incarnation == previous.incarnation && seen.step <= previous.step);
}

/* A hello describes only its sender's last two runs. If the sighting is older, the sender compares it with its full history when it
 * gets this node's hello, and closes the connection itself. */
static bool is_older(const struct peer_hello *mine, const struct peer_hello *theirs)
{
    const struct peer_lineage *l = &theirs->lineage;
    const uint32_t seen = mine->lineage.seen.start;

    return l->is_older || (!peer_identity_is_proven(mine, theirs) && l->start > 0 &&
                           (l->start <= seen || l->previous.start == seen));
}

static enum err check_history(const struct peers *p, const struct peer_hello *mine,
                              const struct peer_hello *theirs, bool dialled)
{
    const bool own = mine->lineage.is_older, other = is_older(mine, theirs);

    if (own && other) {
        return fail(ERR_USAGE,
                    "nodes %d and %d belong to two copies of the cluster: stop the copy, and see "
                    "'weir cluster fork --help'",
                    mine->node, theirs->node);
    }
    if (own && dialled && p->refused != NULL) {
        p->refused(p->core,
                   &(struct peer_refusal){.node = theirs->node, .knows_later_state = true});
    }
    return !own && !other ? OK
                          : fail(ERR_USAGE,
                                 "node %d runs on an older copy of the data directory that node %d "
                                 "knows: see 'weir cluster restore --help'",
                                 (own ? mine : theirs)->node, (own ? theirs : mine)->node);
}

/* ---- installations ---- */

static enum err check_installation(const struct peers *p, const struct peer_hello *mine,
                                   const struct peer_hello *theirs, bool dialled)
{
    const struct peer_lineage *own = &mine->lineage, *other = &theirs->lineage;
    char own_text[UUID_TEXT_BYTES + 1], other_text[UUID_TEXT_BYTES + 1];

    /* A rebuilt quorum may have chosen a second identity, because its source node had not received the first. */
    if (mine->quorum_term != theirs->quorum_term &&
        (mine->quorum_term > theirs->quorum_term ? own : other)->is_after_rebuild) {
        return OK;
    }
    uuid_text(own->identity, own_text);
    uuid_text(other->identity, other_text);
    if (differ(own->identity, other->identity)) {
        return fail(ERR_USAGE,
                    "node %d belongs to cluster installation %s, node %d to %s: give the left-over "
                    "node an empty data directory",
                    mine->node, own_text, theirs->node, other_text);
    }
    /* Metadata that contains the cluster's identity also contains all earlier registrations. */
    if (uuid_is_zero(own->identity) && !uuid_is_zero(other->identity) && !other->is_after_rebuild &&
        (dialled || theirs->wanted == mine->node) &&
        uuid_equal(origin_of(p, mine->node).directory, mine->directory_id) &&
        !uuid_equal(other->registered_directory, mine->directory_id)) {
        return fail(ERR_USAGE,
                    "node %d belongs to cluster installation %s, which does not know the old data "
                    "directory of node %d: give that node an empty one",
                    theirs->node, other_text, mine->node);
    }
    return OK;
}

bool peer_identity_is_lacking(const struct peer_hello *mine, const struct peer_hello *theirs)
{
    return uuid_is_zero(mine->lineage.identity) && theirs->cluster_id.len > 0 &&
           theirs->features_in_use > FEATURE_LEVEL_0 && theirs->features_in_use < FEATURE_LEVEL_5;
}

static bool is_stranger(const struct peers *p, const struct peer_inbound *g)
{
    return g->lacks_identities && !uuid_equal(origin_of(p, g->node).directory, g->directory_id);
}

bool peer_identity_needs_new_hello(const struct peer_inbound *g)
{
    const struct peers *p = g->link.core->peers;

    return is_stranger(p, g) && !uuid_is_zero(origin_of(p, g->node).identity);
}

bool peers_has_other_identity(const struct core *zero, int32_t node)
{
    const struct uuid own = origin_of(zero->peers, node).identity;
    const uint32_t level = zero->peers->hello.features_in_use;
    /* A cluster that is held below feature level 5 has no identity. */
    const bool will_check = level == FEATURE_LEVEL_0 || level >= FEATURE_LEVEL_5;

    list_for_each (&zero->peers->inbound, link) {
        const struct peer_inbound *g = CONTAINER_OF(link, struct peer_inbound, here_link);

        if (g->node == node &&
            (uuid_is_zero(g->link.identity) ? will_check && is_stranger(zero->peers, g)
                                            : !uuid_equal(g->link.identity, own))) {
            return true;
        }
    }
    return false;
}

static const char *cut_off(const struct peers *p)
{
    return p->core->node->is_cut_off
               ? "the node is stopping, because its data does not fit the cluster's"
               : NULL;
}

const char *peer_identity_objection(const struct peer_link *l)
{
    const struct peers *p = l->core->peers;

    if (l->state != PEER_LINK_OPEN) {
        return NULL;
    }
    return differ(l->identity, origin_of(p, PEER_ANY_NODE).identity)
               ? "it belongs to another installation of the cluster"
               : cut_off(p);
}

/* ---- two processes of one directory ---- */

static bool is_other_process(const struct peer_inbound *g, const struct peer_hello *h)
{
    return g->link.state == PEER_LINK_OPEN && g->node == h->node && !g->joining &&
           g->incarnation != h->incarnation && uuid_equal(g->directory_id, h->directory_id);
}

/* True if another process with this directory id still sends heartbeats. If `only` is not NULL, only that incarnation is considered. */
static bool other_process_beats(const struct peers *p, const struct peer_hello *h,
                                const uint64_t *only)
{
    list_for_each (&p->inbound, link) {
        const struct peer_inbound *g = CONTAINER_OF(link, struct peer_inbound, here_link);

        if (is_other_process(g, h) && g->channel == PEER_CONTROL &&
            g->link.silent < PEER_SILENT_BEATS && (only == NULL || *only == g->incarnation)) {
            return true;
        }
    }
    return false;
}

/* The process at the node's known address has precedence over one that has only dialed in. */
static enum err check_process(struct peers *p, const struct peer_hello *theirs, bool dialled)
{
    struct peer_node *n = peers_find(p, theirs->node);
    bool is_second = !dialled && other_process_beats(p, theirs, NULL);

    if (n != NULL && n->incarnation != theirs->incarnation &&
        uuid_equal(n->directory_id, theirs->directory_id)) {
        bool is_known = n->rival.incarnation == theirs->incarnation;
        bool answers = n->alive || other_process_beats(p, theirs, &n->incarnation);

        if (answers && !is_known) {
            n->rival = (struct peer_rival){.incarnation = theirs->incarnation, .is_new = true};
        }
        is_second = is_second || answers || (is_known && n->rival.echoes >= RIVAL_ECHOES);
    }
    return !is_second ? OK
                      : fail(ERR_USAGE,
                             "another process already runs as node %d with the same data: if this "
                             "is a copy, stop it and see 'weir cluster fork --help'",
                             theirs->node);
}

enum err peer_identity_check(struct peers *p, const struct peer_hello *mine,
                             const struct peer_hello *theirs, bool dialled)
{
    if (cut_off(p) != NULL) {
        return fail(ERR_USAGE, "%s", cut_off(p));
    }
    if (theirs->cluster_id.len == 0 || !bytes_equal(mine->cluster_id, theirs->cluster_id)) {
        return OK;
    }
    TRY(check_installation(p, mine, theirs, dialled));
    TRY(check_history(p, mine, theirs, dialled));
    return check_process(p, theirs, dialled);
}

void peer_identity_reached(struct peer_node *n, const struct peer_hello *theirs)
{
    struct peers *p = n->peers;
    struct peer_history *history = p->core->node->history;

    if (p->core->index == 0 && history != NULL && theirs->restored_ms > history->restored_ms) {
        history->restored_ms = theirs->restored_ms;
    }
    if (n->id < 0 || n->is_data) {
        return;
    }
    n->incarnation = theirs->incarnation;
    n->directory_id = theirs->directory_id;
    if (n->rival.incarnation ==
        n->incarnation) { /* the refused process was the node itself, after a restart */
        n->rival = (struct peer_rival){0};
    }
    list_for_each (&p->inbound, link) {
        struct peer_inbound *g = CONTAINER_OF(link, struct peer_inbound, here_link);

        if (is_other_process(g, theirs)) {
            peer_link_end(&g->link, "another process answers at the node's address");
        }
    }
    if (p->core->index == 0) {
        peers_note_mark(
            p->core, n->id,
            (struct history_mark){n->incarnation, theirs->lineage.start, theirs->lineage.step});
    }
}

/* ---- for other modules ---- */

struct history_sightings *peers_sightings(const struct core *c)
{
    return &c->peers->sightings;
}

void peers_note_mark(struct core *zero, int32_t node, struct history_mark mark)
{
    struct peers *p = zero->peers;
    const struct peer_node *n = peers_find(p, node);

    if (n != NULL && n->incarnation == mark.incarnation &&
        history_sightings_note(&p->sightings, &(struct history_sighting){node, p->hello.quorum_term,
                                                                         n->directory_id, mark})) {
        p->has_news = true;
    }
}

bool peers_take_news(struct core *zero)
{
    bool has_news = zero->peers->has_news;

    zero->peers->has_news = false;
    return has_news;
}

bool peers_take_rival(struct core *zero, int32_t node)
{
    struct peer_node *n = peers_find(zero->peers, node);

    if (n == NULL || !n->rival.is_new) {
        return false;
    }
    n->rival.is_new = false;
    return true;
}

uint64_t peers_incarnation(const struct core *c, int32_t node)
{
    const struct peer_node *n = peers_find(c->peers, node);

    return n == NULL ? 0 : n->incarnation;
}
