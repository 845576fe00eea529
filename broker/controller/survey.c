/* broker/controller/survey.c: sends one request to each replica, for SURVEY_WINDOW partitions at a time.
 *
 * FAILURE  A replica is unreachable if it does not respond in time, or responds with a replica id other than the image's. A node
 *          that is not alive is not waited for, so a survey of thousands of partitions does not take thousands of timeouts.
 */
#include "broker/controller/survey.h"

#include "broker/controller/takeover.h"

enum { ANSWER_US = 2 * 1000 * 1000 };

/* ---- evaluating the responses ---- */

static bool is_more_complete(const struct replica_state *a, const struct replica_state *b)
{
    return a->last.term != b->last.term ? a->last.term > b->last.term
                                        : a->last.index > b->last.index;
}

/* Compares the completeness of the logs first, because choosing a shorter log is certain to lose acknowledged records. */
static bool is_better_survivor(const struct replica_state *a, const struct replica_state *b)
{
    return is_more_complete(a, b) || (!is_more_complete(b, a) && b->is_corrupt && !a->is_corrupt);
}

/* Returns true if a majority of the candidate's voter set number `set` would vote for the candidate. */
static bool has_majority(const struct replica_state *candidate, size_t set,
                         const struct replica_state *const states[], int32_t count)
{
    int votes = 0;

    for (int i = 0; i < candidate->voter_count[set]; i++) {
        for (int32_t k = 0; k < count; k++) {
            votes += states[k]->id == candidate->voters[set][i] &&
                     states[k]->condition == REPLICA_READY &&
                     !is_more_complete(states[k], candidate);
        }
    }
    return 2 * votes > candidate->voter_count[set];
}

static bool is_voter(const struct replica_state *s)
{
    for (int i = 0; i < s->voter_count[0]; i++) {
        if (s->voters[0][i] == s->id) {
            return true;
        }
    }
    return false;
}

static bool is_usable(const struct replica_state *s)
{
    return s->condition == REPLICA_READY || s->condition == REPLICA_DAMAGED;
}

static bool can_lead(const struct image_partition *p, const struct replica_state *s,
                     const struct replica_state *const states[])
{
    const struct takeover_request request = {s->id, (int32_t)s->term, (int32_t)s->last.term};

    if (s->condition != REPLICA_READY) {
        return s->condition == REPLICA_STARTING;
    }
    if (s->id == p->takeover.replica_id && request.term < p->takeover.forced_term) {
        return true; /* a forced recovery is under way */
    }
    return (s->is_essential && takeover_is_allowed(p, &request)) ||
           (is_voter(s) && has_majority(s, 0, states, p->replica_count) &&
            (s->voter_count[1] == 0 || has_majority(s, 1, states, p->replica_count)));
}

/* True if the replica has caught up at least once. A new replica becomes a voter before the metadata says so. */
static bool was_filled(const struct image_partition *p, int32_t at, const struct replica_state *s)
{
    const bool is_new =
        p->memberships != NULL && (p->memberships[at].joins || p->memberships[at].unfinished);

    return (s->last.term > 0 || s->end_offset > 0) && (!is_new || is_voter(s));
}

static bool is_unfilled(const struct image_partition *p, const struct replica_state *survivor,
                        const struct replica_state *const states[])
{
    bool better_may_return = false;

    for (int32_t i = 0; i < p->replica_count; i++) {
        if (is_usable(states[i]) && was_filled(p, i, states[i])) {
            return false;
        }
        better_may_return |= states[i]->condition == REPLICA_UNREACHABLE ||
                             states[i]->condition == REPLICA_FAILED ||
                             is_more_complete(states[i], survivor);
    }
    return better_may_return;
}

void survey_evaluate(struct survey_row *row, const struct replica_state *const states[])
{
    const struct image_partition *p = &row->topic->partitions[row->partition];
    bool has_leader = false, elects = false;

    row->survivor = -1;
    row->term_seen = 0;
    for (int32_t i = 0; i < p->replica_count; i++) {
        const struct replica_state *s = states[i];
        bool answered = s->condition != REPLICA_UNREACHABLE;

        row->replicas[i] = (struct survey_replica){
            s->condition, answered ? (int32_t)s->last.term : -1, answered ? s->end_offset : -1};
        row->term_seen = MAX(row->term_seen, MAX(s->term, s->last.term));
        has_leader = has_leader || s->condition == REPLICA_LEADING;
        elects = elects || can_lead(p, s, states);
        if (is_usable(s) && (row->survivor < 0 || is_better_survivor(s, states[row->survivor]))) {
            row->survivor = i;
        }
    }
    if (has_leader || elects) {
        row->outcome = has_leader ? SURVEY_HAS_LEADER : SURVEY_ELECTS;
        row->survivor = -1;
    } else {
        row->outcome = row->survivor >= 0 ? SURVEY_NEEDS_FORCE : SURVEY_NO_SURVIVOR;
    }
    row->is_unfilled = row->survivor >= 0 && is_unfilled(p, states[row->survivor], states);
}

/* ---- requests ---- */

static void ask_window(struct survey *s);

static int32_t window_size(const struct survey *s)
{
    return MIN(s->row_count - s->first, SURVEY_WINDOW);
}

static void evaluate_window(struct survey *s)
{
    for (int32_t i = 0; i < window_size(s); i++) {
        struct survey_row *row = &s->rows[s->first + i];
        const struct image_partition *p = &row->topic->partitions[row->partition];
        const struct replica_state *states[PARTITION_REPLICA_COUNT_MAX];

        for (int32_t k = 0; k < p->replica_count; k++) {
            struct replica_state *state = &s->queries[i][k].state;

            if (state->id != image_replica_id(p, k)) {
                *state = (struct replica_state){.condition = REPLICA_UNREACHABLE};
            }
            state->is_essential = state->is_essential && !takeover_awaits_node(s->core->image, p);
        }
        for (int32_t k = 0; k < PARTITION_REPLICA_COUNT_MAX; k++) {
            states[k] = &s->queries[i][k].state;
        }
        survey_evaluate(row, states);
    }
}

static void answered(struct core *on, struct peer_call *call, enum err e, struct bytes answer)
{
    struct survey_query *q = CONTAINER_OF(call, struct survey_query, call);
    struct survey *s = q->survey;

    (void)on;
    if (e == OK) {
        (void)replica_state_read(
            answer, &q->state); /* an empty response means that the node has no such replica */
    }
    if (--s->waiting > 0) {
        return;
    }
    evaluate_window(s);
    s->first += window_size(s);
    if (s->first < s->row_count) {
        ask_window(s);
    } else {
        s->done(s);
    }
}

static void ask_window(struct survey *s)
{
    for (int32_t i = 0; i < window_size(s); i++) {
        const struct survey_row *row = &s->rows[s->first + i];
        const struct image_partition *p = &row->topic->partitions[row->partition];

        ASSERT(p->replica_count > 0 && p->replica_count <= PARTITION_REPLICA_COUNT_MAX);
        for (int32_t k = 0; k < p->replica_count; k++) {
            struct survey_query *q = &s->queries[i][k];
            const struct peer_message message = {.node = p->replicas[k],
                                                 .kind = PEER_REPLICA_STATE,
                                                 .group = row->topic->id,
                                                 .partition = row->partition};

            *q = (struct survey_query){.call.done = answered, .survey = s};
            s->waiting++;
            peers_call(s->core, &q->call, &message,
                       peers_is_alive(s->core, message.node) ? ANSWER_US : 0);
        }
    }
}

void survey_start(struct core *c, struct survey *s)
{
    ASSERT(s->row_count > 0 && s->done != NULL);
    s->core = c;
    s->first = s->waiting = 0;
    ask_window(s);
}

void survey_cancel(struct survey *s)
{
    for (int i = 0; s->core != NULL && i < SURVEY_WINDOW; i++) {
        for (int k = 0; k < PARTITION_REPLICA_COUNT_MAX; k++) {
            peers_call_cancel(s->core, &s->queries[i][k].call);
        }
    }
}
