/* tests/sim/operator/rights.c: each ACL is for a user of its own, and covers all topics. Every second one is a DENY.
 *
 * The operator, the applications and the nodes are super users.
 */
#include "tests/sim/operator/rights.h"

#include "tests/sim/operator/procedures.h"

enum { RETRY_MS = 500, SNAPSHOT_MS = 8000 };

/* Bit i is set if the cluster has ACL i. */
static uint32_t list(struct estate *e, const struct site *s)
{
    const char *out = shell_until(e, s, "acl list -o csv");
    uint32_t found = 0;

    for (int i = 0; i < RIGHTS_COUNT; i++) {
        found |= (uint32_t)(strstr(out, estate_text(e, "User:u%d", i)) != NULL) << i;
    }
    return found;
}

void rights_change(struct estate *e)
{
    if (!e->has_acls) {
        return;
    }
    const int i = estate_below(e, RIGHTS_COUNT);

    e->rights.present ^= 1U << i;
    e->rights.changed_at[i] = e->model->count;
    (void)shell_until(e, e->primary,
                      estate_text(e, "acl %s u%d --topic * --operation Read%s",
                                  (e->rights.present >> i & 1) == 0 ? "delete --yes" : "add", i,
                                  i % 2 ? " --deny" : ""));
}

void rights_destroy(struct estate *e, int32_t mark)
{
    for (int i = 0; i < RIGHTS_COUNT; i++) {
        e->rights.unknown |= (uint32_t)(e->rights.changed_at[i] >= mark) << i;
    }
}

static void await_rights(struct estate *e, const struct site *s)
{
    for (const uint64_t end_us = sim_now(e->sim) + PATIENCE_US;; estate_sleep(e, RETRY_MS)) {
        const uint32_t found = list(e, s);

        if (((found ^ e->rights.present) & ~e->rights.unknown) == 0) {
            e->rights.present = found;
            e->rights.unknown = 0;
            return;
        }
        SCENARIO_CHECK(sim_now(e->sim) < end_us, "cluster %d has the ACLs %#x instead of %#x",
                       s->options.number, found, e->rights.present);
    }
}

void rights_check(struct estate *e)
{
    if (e->has_acls) {
        await_rights(e, e->primary);
    }
    if (e->has_acls && e->standby != NULL) {
        await_rights(e, e->standby);
    }
}

void rights_await_snapshot(struct estate *e)
{
    if (e->has_acls) {
        store_outage_end(e);
        estate_sleep(e, SNAPSHOT_MS);
    }
}
