/* tests/sim/operator/store_outage.c: the object store is down, for longer than the local retention or during another procedure.
 *
 * Producers must keep working, also after a restart, and no record may be deleted before it is uploaded.
 */
#include "tests/sim/operator/procedures.h"

#include "broker/core/node.h"
#include "broker/peers/peer_identity.h"

enum { DELAY_US_MAX = 10 * SECOND_US, OUTAGE_US_MAX = 10 * SECOND_US, SETTLED_SECONDS = 5 };

static void come_back(void *estate)
{
    struct estate *e = estate;

    sim_note(e->sim, "the store is up");
    e->store_event = NULL;
    bucket_faults_set(e->bucket, e->store_faults);
}

static void go_down(struct estate *e)
{
    struct bucket_faults faults = e->store_faults;

    sim_note(e->sim, "the store is down");
    faults.is_down = true;
    bucket_faults_set(e->bucket, faults);
}

static void go_down_briefly(void *estate)
{
    struct estate *e = estate;

    go_down(e);
    e->store_event = sim_after(e->sim, (uint64_t)estate_below(e, OUTAGE_US_MAX), come_back, e);
}

void store_outage_end(struct estate *e)
{
    if (e->store_event != NULL) {
        sim_cancel(e->sim, e->store_event);
        come_back(e);
    }
}

void store_outage_soon(struct estate *e)
{
    ASSERT(e->store_event == NULL);
    e->store_event = sim_after(e->sim, (uint64_t)estate_below(e, DELAY_US_MAX), go_down_briefly, e);
}

void store_outage_settle(struct estate *e)
{
    const uint64_t end_us = sim_now(e->sim) + PATIENCE_US;
    int healthy_seconds = 0;

    for (; e->has_flaky_store; estate_sleep(e, 1000)) {
        const struct command_result health = shell_try(e, e->primary, "cluster health");

        if (e->has_unmarked_backup && strstr(health.out, "two histories") != NULL) {
            e->model->has_two_histories = false;
            (void)run_upgrade(e); /* the remedy needs feature level 5 */
            (void)shell_try(e, e->primary, "remote reclaim tiered --accept-loss");
        }
        const bool is_fine = health.status == 0 && !e->model->has_two_histories;

        healthy_seconds = is_fine && e->store_event == NULL ? healthy_seconds + 1 : 0;
        if (healthy_seconds == SETTLED_SECONDS) {
            return;
        }
        SCENARIO_CHECK(is_fine || sim_now(e->sim) < end_us,
                       "health fails, or hides reused offsets:\n%s", health.out);
    }
}

void store_outage_with_elections(struct estate *e)
{
    store_outage_end(e);
    go_down(e);
    shell_await_voters(e, e->primary);
    estate_sleep(e, 4 * WINDOW_MS);
    for (int i = 0; i < 2 * e->primary->stage.count; i++) {
        site_power_cycle(e->primary, i % e->primary->stage.count, 3 * SECOND_US);
        estate_sleep(e, 2 * WINDOW_MS);
        apps_work(e, 0);
    }
    come_back(e);
}

/* Below feature level 5, only a later manifest tells the next leader that a restored log was compared with the store. Until then the
 * leader rightly waits for the store, and uploads pause after the restore. */
static void await_manifests_after_restore(struct estate *e)
{
    enum { UPLOAD_PAUSE_MS = 30 * 1000 };

    for (int i = 0; e->is_level_4 && i < e->primary->stage.count; i++) {
        const struct node *n = e->primary->stage.brokers[i].node;

        if (n != NULL && n->history != NULL && n->history->restored_ms > 0) {
            estate_sleep(e, UPLOAD_PAUSE_MS);
            return;
        }
    }
}

bool run_store_outage(struct estate *e)
{
    if (!estate_is_tiered(e->primary)) {
        return false;
    }
    store_outage_end(e);
    await_manifests_after_restore(e);
    go_down(e);
    apps_work(e, WINDOW_MS);
    site_power_cycle(e->primary, estate_below(e, e->primary->stage.count), SECOND_US);
    apps_must_write(e);
    come_back(e);
    return true;
}
