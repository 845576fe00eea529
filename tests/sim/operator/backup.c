/* tests/sim/operator/backup.c: the operator's machine keeps one directory for each node.
 *
 * A backup is kept until another cluster becomes the primary, so other procedures may run before it is used.
 */
#include "tests/sim/operator/backup.h"
#include "broker/restore/directory_location.h"

#include "tests/sim/operator/procedures.h"
#include "tests/sim/sim_disk_copy.h"

/* A directory names its old location until it has had access to the store in the new one. */
static bool has_just_moved(const struct site *s)
{
    for (int i = 0; i < s->stage.count; i++) {
        const struct node *n = s->stage.brokers[i].node;

        if (n != NULL && n->has_unconfirmed_location &&
            directory_location(node_core(n, 0)) >= LOCATION_MOVED) {
            return true;
        }
    }
    return false;
}

void backup_take(struct estate *e)
{
    struct site *s = e->primary;

    if (e->backup.of == s) {
        return;
    }
    const bool is_rolling = s->stage.count > 1 && draw_option(e->run, "rolling_backup", 30);
    const bool stops = !draw_option(e->run, "snapshots", 50);

    e->backup = (struct backup){.of = s,
                                .mark = model_mark(e),
                                .is_rolling = is_rolling,
                                .has_old_addresses = has_just_moved(s)};
    for (int i = 0; i < s->stage.count; i++) {
        if (stops) {
            site_shut_down(s, is_rolling ? i : SITE_ALL);
        }
        sim_disk_copy(site_disk(s, i), SITE_DATA, sim_node_disk(e->desk),
                      estate_text(e, "/backup/%d", i));
        if (is_rolling) {
            site_power_on(s, i);
            apps_work(e, 500);
            shell_await_health(e, s);
        }
    }
    site_power_on(s, SITE_ALL);
    apps_must_work(e);
}

void backup_unpack(struct estate *e, const struct site *to)
{
    const bool has_new_times = draw_option(e->run, "new_file_times", 40);

    for (int i = 0; i < to->stage.count; i++) {
        sim_disk_copy(sim_node_disk(e->desk), estate_text(e, "/backup/%d", i), site_disk(to, i),
                      SITE_DATA);
        if (has_new_times) {
            sim_disk_touch(site_disk(to, i));
        }
    }
}

static int newest_copy(struct estate *e, const struct site *s)
{
    int64_t best_term = -1, best_offset = -1;
    int best = 0;

    for (int i = 0; i < s->stage.count; i++) {
        const struct command how = {.machine = s->stage.brokers[i].machine, .arena = &e->scratch};
        const struct command_result r =
            command_run(&how, "raft recover -d " SITE_DATA " --dry-run -o jsonl");
        const int64_t term = command_number(bytes_of(r.out), "term");
        const int64_t offset = command_number(bytes_of(r.out), "offset");

        SCENARIO_CHECK(r.status == 0, "the copy of node %d cannot be read: %s", i, r.err);
        if (term > best_term || (term == best_term && offset > best_offset)) {
            best = i;
            best_term = term;
            best_offset = offset;
        }
    }
    return best;
}

void backup_start_with(struct estate *e, struct site *s, const char *command)
{
    for (int i = 0; i < s->stage.count; i++) {
        shell_offline_step(e, s, i, command);
    }
    if (s->stage.count > 1 &&
        (e->backup.is_rolling || draw_option(e->run, "rebuilds_quorum", 40))) {
        s->seed = newest_copy(e, s);
        shell_offline_step(e, s, s->seed, "raft recover --yes");
        site_power_on(s, s->seed);
        estate_sleep(e, estate_below(e, 1000));
    }
    site_power_on(s, SITE_ALL);
}
