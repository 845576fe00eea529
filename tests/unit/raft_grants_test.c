/* tests/unit/raft_grants_test.c: random histories of takeovers, tie-breaks and membership changes keep the committed log.
 *
 * The grants are worse than a broker's: any replica requests one at any time, and requests, grants and messages arrive late or twice.
 * Only the controller's rule (broker/controller/takeover.h) holds. In half of the histories some replicas have no tie-break, like those
 * of an older version.
 */
#include "broker/controller/takeover.h"
#include "tests/harness/test.h"
#include "tests/raft/host.h"
#include "tests/sim/sim_random.h"

enum { SEEDS = 150, STEPS = 12000, REPLICAS = 5, MESSAGES_MAX = 48, TERMS_MAX = STEPS };
enum { ENTRIES_MAX = STEPS, ELECTION_MS = 100 };

struct totals {
    int takeovers, tie_breaks, removed_leaders;
};

struct member {
    struct host *host;
    struct takeover_request request; /* the replica's latest request */
    uint32_t order;                  /* the term of the last grant that it saw */
    uint32_t tie_break_term;
    bool is_old, is_cut_off, disk_hangs;
};

struct history {
    uint64_t seed, now_ms, values;
    struct sim_random random;
    struct host_store store;
    struct member members[REPLICAS];
    int count;
    int split_odds, takeover_odds; /* each event has a chance of one in this number */
    struct host_message *messages[MESSAGES_MAX];
    int message_count;
    struct image_takeover grant;
    uint8_t leaders[TERMS_MAX];
    uint32_t committed[ENTRIES_MAX]; /* the term of each committed entry */
    struct totals *totals;
};

static int below(struct history *y, int limit)
{
    return (int)sim_random_below(&y->random, (uint64_t)limit);
}

static struct raft_view view_of(const struct host *h)
{
    struct raft_view v;

    raft_view(h->raft, &v);
    return v;
}

static void step(struct history *y, struct host *h, struct raft_in in)
{
    in.now_ms = y->now_ms;
    host_step(h, &in);
}

/* ---- the network ---- */

static struct host_message *take_message(struct history *y, int at)
{
    struct host_message *m = y->messages[at];

    y->message_count--;
    for (int i = at; i < y->message_count; i++) {
        y->messages[i] = y->messages[i + 1];
    }
    return m;
}

static void leaves(void *context, struct host *h, struct host_message *m)
{
    struct history *y = context;

    (void)h;
    if (y->message_count == MESSAGES_MAX) {
        host_message_free(&y->store, take_message(y, below(y, MESSAGES_MAX / 2)));
    }
    y->messages[y->message_count++] = m;
}

/* Delivers a message within one side of the split. The others stay in flight. */
static void deliver(struct history *y)
{
    for (int i = below(y, 10) == 0 ? below(y, MESSAGES_MAX) : 0; i < y->message_count; i++) {
        const struct member *from = &y->members[y->messages[i]->message.from - 1];
        const struct member *to = &y->members[y->messages[i]->message.to - 1];

        if (from->is_cut_off == to->is_cut_off) {
            struct host_message *m = below(y, 50) == 0
                                         ? host_message_copy(&y->store, y->messages[i])
                                         : take_message(y, i);

            host_receive(to->host, m, false, y->now_ms);
            host_message_free(&y->store, m);
            return;
        }
    }
}

static void split(struct history *y)
{
    int alone = below(y, y->count + 1);

    for (int i = 0; i < y->count; i++) {
        y->members[i].is_cut_off = i == alone || below(y, y->split_odds) == 0;
        y->members[i].disk_hangs = below(y, 20) == 0;
    }
}

/* ---- what must hold ---- */

static void check_leader(struct history *y, const struct host *h)
{
    const struct raft_view v = view_of(h);

    CHECK_SAYS(y->leaders[v.term] == 0, "seed %" PRIu64 ": two leaders in a term", y->seed);
    y->leaders[v.term] = (uint8_t)v.replica_id;
    if (v.term == y->members[v.replica_id - 1].tie_break_term) {
        y->totals->tie_breaks += v.joint;
        y->totals->removed_leaders += !v.joint;
    }
}

static void check_commit(struct history *y, const struct host *h)
{
    for (uint64_t i = h->applied + 1; i <= h->commit; i++) {
        uint32_t term = host_log_term_at(&h->log, i);

        CHECK_SAYS(y->committed[i] == 0 || y->committed[i] == term,
                   "seed %" PRIu64 ": two entries are committed at %" PRIu64, y->seed, i);
        y->committed[i] = term;
    }
}

static void acted(void *context, struct host *h, const struct raft_out *out,
                  const struct check_done *done)
{
    struct history *y = context;

    (void)done;
    CHECK_SAYS(out->kind != RAFT_OUT_FATAL, "seed %" PRIu64 ": %s", y->seed, out->fatal.why);
    if (out->kind == RAFT_OUT_ROLE && out->role.role == RAFT_LEADER) {
        check_leader(y, h);
    } else if (out->kind == RAFT_OUT_COMMIT) {
        check_commit(y, h);
    } else if (out->kind == RAFT_OUT_CONFIGURATION && below(y, view_of(h).joint ? 4 : 16) == 0) {
        split(y);
    }
}

/* ---- events ---- */

static void request_grant(struct member *m)
{
    const struct raft_view v = view_of(m->host);

    m->request = (struct takeover_request){v.replica_id, (int32_t)v.term,
                                           (int32_t)host_log_term_at(&m->host->log, v.durable)};
}

static void grant(struct history *y, const struct takeover_request *r)
{
    bool is_holder = y->grant.replica_id == r->replica_id;

    if (r->replica_id != 0 && (is_holder ? r->term : r->log_term) >= y->grant.term) {
        y->grant.replica_id = r->replica_id;
        y->grant.term = MAX(y->grant.term, r->term) + 1;
        y->members[r->replica_id - 1].order = (uint32_t)y->grant.term;
    }
}

static void use_grant(struct history *y, struct member *m)
{
    const struct raft_view v = view_of(m->host);

    if (v.term < m->order) {
        y->totals->takeovers += v.essential;
        m->tie_break_term = v.essential ? 0 : m->order;
        step(y, m->host,
             (struct raft_in){
                 .kind = RAFT_IN_TAKE_OVER,
                 .takeover = {.term = m->order, .is_foreign = m->is_old && !v.essential}});
    }
}

static void draw_voters(struct history *y, struct raft_configuration *out)
{
    int first = below(y, y->count), count = below(y, 2) == 0 ? 2 : 1 + below(y, y->count);

    out->count = 0;
    for (int i = 0; i < count; i++) {
        out->members[out->count++] = (struct raft_member){
            .replica_id = (uint64_t)((first + i) % y->count + 1), .roles = RAFT_VOTER};
    }
}

static void lead(struct history *y, struct host *h)
{
    struct host_entry entry = {
        .bound.index = host_log_last(&h->log).index + 1, .value = ++y->values, .bytes = 1};
    struct raft_configuration target;
    int choice = below(y, 16);

    if (h->role != RAFT_LEADER) {
        return;
    }
    draw_voters(y, &target);
    if (choice == 0) {
        step(y, h, (struct raft_in){.kind = RAFT_IN_CANCEL});
    } else if (choice == 1) {
        step(y, h,
             (struct raft_in){.kind = RAFT_IN_TRANSFER,
                              .transfer.to = target.members[0].replica_id});
    } else if (choice < 5) {
        (void)host_propose(h, &entry, 1, h->term, y->now_ms);
    } else {
        step(y, h, (struct raft_in){.kind = RAFT_IN_CHANGE, .change.target = &target});
    }
}

static void start(struct history *y, struct host *h)
{
    host_start(h, y->now_ms);
    h->log.cold = 0;
}

static void play_one(struct history *y)
{
    struct member *m = &y->members[below(y, y->count)];
    struct host *h = m->host;
    int choice = below(y, 1000);

    y->now_ms++;
    deliver(y);
    if (choice < 400) {
        host_synced(h, m->disk_hangs ? 0 : host_sync_begins(h), y->now_ms);
        host_apply(h, h->commit, y->now_ms);
    } else if (choice < 650) {
        step(y, h, (struct raft_in){.kind = RAFT_IN_TIME});
    } else if (choice < 780) {
        lead(y, h);
    } else if (choice < 860) {
        const struct raft_view v = view_of(h);

        if (v.leader == 0 ? v.wins_tie_break || below(y, v.essential ? y->takeover_odds : 40) == 0
                          : below(y, 20 * y->takeover_odds) == 0) {
            request_grant(m);
        }
    } else if (choice < 930) {
        grant(y, &m->request);
    } else if (choice < 996) {
        use_grant(y, m);
    } else if (choice < 999) {
        split(y);
    } else {
        host_note_commit(h);
        host_crash(h, (uint32_t)below(y, (int)h->write_count + 1), 0);
        start(y, h);
    }
}

static void play(struct history *y)
{
    static const struct host_hooks hooks = {.out = acted, .leaves = leaves};
    const struct raft_options raft = {.election_ms = ELECTION_MS,
                                      .beat_ms = ELECTION_MS / 3,
                                      .append_bytes_max = y->seed % 5 == 0 ? 1 : 1000,
                                      .window_bytes = 10000,
                                      .window_messages = 4};
    struct host_snapshot base = {.raft.delta = 0};

    y->random = sim_random_of(y->seed, 0);
    y->count = 3 + below(y, REPLICAS - 2);
    y->split_odds = 2 + below(y, 8);
    y->takeover_odds = 1 << below(y, 8);
    host_store_init(&y->store);
    draw_voters(y, &base.raft.configuration);
    for (int i = 0; i < y->count; i++) {
        y->members[i].is_old = y->seed % 2 == 0 && below(y, 2) == 0;
        y->members[i].host = host_new(&(struct host_options){.raft = &raft,
                                                             .hooks = &hooks,
                                                             .context = y,
                                                             .store = &y->store,
                                                             .replica_id = (uint64_t)i + 1,
                                                             .base = &base,
                                                             .seed = sim_random_next(&y->random),
                                                             .hot_count = ENTRIES_MAX});
        start(y, y->members[i].host);
    }
    for (int i = 0; i < STEPS; i++) {
        play_one(y);
    }
    while (y->message_count > 0) {
        host_message_free(&y->store, take_message(y, 0));
    }
    for (int i = 0; i < y->count; i++) {
        host_free(y->members[i].host);
    }
    host_store_deinit(&y->store);
}

TEST(no_order_of_grants_and_changes_loses_a_committed_entry)
{
    struct history *y = ARENA_NEW(arena, struct history);
    struct totals totals = {0};

    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        memset(y, 0, sizeof(*y));
        y->seed = seed;
        y->totals = &totals;
        play(y);
    }
    CHECK(totals.takeovers > SEEDS / 10 && totals.tie_breaks > SEEDS / 10 &&
          totals.removed_leaders > 0);
}
