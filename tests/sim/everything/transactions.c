/* tests/sim/everything/transactions.c: the transactional producers and the consumers of ledger_stage.h, with its checks.
 *
 * They also commit offsets, so this part exercises the group coordinator too.
 */
#include "tests/sim/everything/world.h"
#include "tests/sim/kafka_link.h"
#include "tests/sim/ledger_stage.h"

enum { PAUSE_US_MAX = 200 * MS_US };

static_assert((int)LEDGER_SERVERS_MAX >= (int)CLUSTER_BROKERS_MAX, "the ledger knows every broker");

static void start(struct world *w, void *state)
{
    struct ledger_stage *l = state;
    struct ledger_stage_options options = {.sim = w->sim,
                                           .seed = w->run->seed,
                                           .port = w->cluster.voters[0].at.port,
                                           .server_count = w->cluster.count,
                                           .pause_us_max = PAUSE_US_MAX};

    for (int i = 0; i < w->cluster.count; i++) {
        options.nodes[i] = &w->cluster.brokers[i].node;
    }
    ledger_stage_set(l, &options);
    l->ledger->moves = world_has(w, "reassignments") || world_has(w, "new_disks") ||
                       world_has(w, "bit_flips") || world_has(w, "metadata_disk");
    if (world_has(w, "logins")) {
        kafka_link_user_set(l->clients, WORLD_APP);
    }
}

static void act(struct world *w, void *state)
{
    (void)w;
    ledger_stage_check_clients(state);
}

static void quiet(struct world *w, void *state)
{
    (void)w;
    ledger_stage_finish(state);
}

static void verify(struct world *w, void *state)
{
    (void)w;
    ledger_stage_check(state);
}

static void release(struct world *w, void *state)
{
    (void)w;
    ledger_stage_teardown(state);
}

const struct part transactions_part = {.state_bytes = sizeof(struct ledger_stage),
                                       .start = start,
                                       .act = act,
                                       .quiet = quiet,
                                       .verify = verify,
                                       .free = release};
