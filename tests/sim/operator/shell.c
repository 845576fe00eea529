/* tests/sim/operator/shell.c: retries and interruptions around command_run().
 *
 * The faults of a step end after a few attempts, so that it can be expected to succeed.
 */
#include "tests/sim/operator/shell.h"

#include "tools/cli/cli.h"

#define SNAPSHOTS_OF "has snapshots of cluster "

enum {
    RETRY_MS = 500,
    INTERRUPTIONS_MAX = 3,
    REQUEST_BITS_MAX = 7, /* commands send between 3 and about 100 requests */
    DISK_OPERATIONS_MAX = 12,
    DOWN_US_MAX = 2 * SECOND_US,
};

struct crash {
    struct estate *estate;
    struct site *site;
    uint32_t request;
};

static int occurrences(const char *text, const char *word)
{
    int count = 0;

    for (const char *at = strstr(text, word); at != NULL; at = strstr(at + 1, word)) {
        count++;
    }
    return count;
}

/* `weir remote restore` has done all that it can if it only names what the store never had. model_check() finds a topic
 * that was uploaded and is missing. */
static bool has_succeeded(struct command_result r)
{
    const int lost = occurrences(r.out, "which was not tiered") +
                     occurrences(r.out, "whose folder is not in the store") +
                     occurrences(r.out, "\ncluster link ");

    return r.status == CLI_OK ||
           (r.status == CLI_PARTLY && lost > 0 && lost == occurrences(r.out, "refused") &&
            strstr(r.err, "cannot be read yet") == NULL);
}

static struct command_result run(struct estate *e, const struct site *s, const char *line,
                                 struct command how)
{
    how.machine = e->desk;
    how.arena = &e->scratch;
    const struct command_result r = command_run(&how, "%s -b %s --timeout 3", line, s->addresses);

    sim_node_power_off(e->desk);
    SCENARIO_CHECK(r.status == 0 || r.status == COMMAND_KILLED || r.err[0] != 0 || r.out[0] != 0,
                   "weir %s exits with status %d and gives no reason", line, r.status);
    return r;
}

struct command_result shell_try(struct estate *e, const struct site *s, const char *line)
{
    return run(e, s, line, (struct command){0});
}

/* The manual's remedy for an unused group that is behind a trim on the standby. The applications' groups stay. */
static void delete_unused_groups(struct estate *e)
{
    struct bytes names = bytes_of(shell_try(e, e->primary, "group list -o name").out);

    while (names.len > 0) {
        const struct bytes name = bytes_take_until(&names, '\n');

        if (bytes_starts_with(name, BYTES(NEWCOMER_PREFIX))) {
            (void)shell_try(e, e->primary,
                            estate_text(e, "group delete %.*s --yes", BYTES_ARG(name)));
        }
    }
}

static const char *repeat(struct estate *e, const struct site *s, const char *line,
                          shell_remedy *remedy)
{
    for (const uint64_t end_us = sim_now(e->sim) + PATIENCE_US;; estate_sleep(e, RETRY_MS)) {
        const struct command_result r = shell_try(e, s, line);

        if (has_succeeded(r)) {
            return r.out;
        }
        /* The manual's remedy for a link that has restarted at an old feature level. */
        if (e->is_level_4 && strstr(r.err, "cannot tell which groups lack a commit") != NULL) {
            line = estate_text(e, "%s --force", line);
        }
        if (e->has_unrecorded_restore && strstr(r.err, "do without them with --from=") != NULL) {
            const char *last = strrchr(r.err, '=') + 1;

            line = estate_text(e, "%s --from=%.*s", line, (int)strcspn(last, "\n"), last);
        }
        /* The cluster was lost before its first upload, so only its snapshots can be restored. */
        if (strstr(r.err, "no topic to restore") != NULL && strstr(r.err, SNAPSHOTS_OF) != NULL) {
            const char *name = strstr(r.err, SNAPSHOTS_OF) + strlen(SNAPSHOTS_OF);

            line = estate_text(e, "%s --from=%.*s", line, (int)strcspn(name, ";"), name);
        }
        /* The source of a drill is running, and may save a new ACL between two attempts. A repeated restore adds that only on request. */
        if (strstr(line, "--read-only") != NULL && strstr(r.err, "--again adds them") != NULL) {
            line = estate_text(e, "%s --again", line);
        }
        if (strstr(r.out, "a group had not finished at the checkpoint") != NULL) {
            delete_unused_groups(e);
        }
        SCENARIO_CHECK(sim_now(e->sim) < end_us,
                       "weir %s keeps failing on cluster %d with status %d:\n%s%s%s", line,
                       s->options.number, r.status, r.out, r.err, s->refusal);
        if (remedy != NULL) {
            remedy(e, r.err);
        }
    }
}

const char *shell_until(struct estate *e, const struct site *s, const char *line)
{
    return repeat(e, s, line, NULL);
}

static uint32_t any_request(struct estate *e)
{
    return 2 + (uint32_t)estate_below(e, 2 << estate_below(e, REQUEST_BITS_MAX));
}

static void crash_a_node(void *context, uint32_t request)
{
    const struct crash *c = context;

    if (request == c->request) {
        const int broker = estate_below(c->estate, c->site->stage.count);

        site_power_cycle(c->site, broker, (uint64_t)estate_below(c->estate, DOWN_US_MAX));
    }
}

void shell_step(struct estate *e, struct site *s, const char *line)
{
    shell_step_with_remedy(e, s, line, NULL);
}

void shell_step_with_remedy(struct estate *e, struct site *s, const char *line,
                            shell_remedy *remedy)
{
    bool is_done = false;

    for (int i = 0; i < INTERRUPTIONS_MAX && !is_done; i++) {
        struct crash crash = {e, estate_chance(e, 75) || e->primary == NULL ? s : e->primary, 0};
        struct command how = {.on_request = crash_a_node, .context = &crash};

        crash.request = e->crashes && i == 0 ? any_request(e) : 0;
        how.dies_at = e->interrupts ? any_request(e) : 0;
        is_done = has_succeeded(run(e, s, line, how));
        estate_sleep(e, is_done || estate_chance(e, 50) ? 0 : RETRY_MS);
    }
    if (!is_done) {
        (void)repeat(e, s, line, remedy);
    }
    if (e->repeats) {
        (void)shell_try(e, s, line);
    }
}

void shell_offline_step(struct estate *e, const struct site *s, int broker, const char *line)
{
    const struct command how = {.machine = s->stage.brokers[broker].machine, .arena = &e->scratch};
    struct command_result r = {.status = COMMAND_KILLED};

    for (int i = 0; r.status == COMMAND_KILLED; i++) {
        if (e->interrupts && i < INTERRUPTIONS_MAX) {
            sim_disk_crash_in(site_disk(s, broker),
                              1 + (uint64_t)estate_below(e, DISK_OPERATIONS_MAX));
        }
        r = command_run(&how, "%s -d " SITE_DATA, line);
    }
    SCENARIO_CHECK(r.status == 0, "weir %s exits with status %d: %s", line, r.status, r.err);
    if (e->repeats) {
        (void)command_run(&how, "%s -d " SITE_DATA, line);
    }
    sim_node_power_off(how.machine);
}

void shell_await_voters(struct estate *e, const struct site *s)
{
    for (const uint64_t end_us = sim_now(e->sim) + PATIENCE_US; s->stage.count > 1;
         estate_sleep(e, RETRY_MS)) {
        const char *out = shell_until(e, s, "raft status -o csv");

        /* The voter of a lost disk is listed for a while, without an end offset. */
        if (occurrences(out, ",leader,") + occurrences(out, ",voter,") == s->stage.count &&
            strstr(out, ",,") == NULL) {
            return;
        }
        SCENARIO_CHECK(sim_now(e->sim) < end_us, "cluster %d lacks voters:\n%s%s",
                       s->options.number, out, s->refusal);
    }
}

void shell_await_health(struct estate *e, const struct site *s)
{
    shell_await_voters(e, s);
    (void)shell_until(e, s, "cluster health");
}

void shell_confirm_copy(struct estate *e)
{
    enum { WATCH_MS = 10000 }; /* until the copy is recorded */

    if (!e->is_level_4) {
        shell_step(e, e->primary, "remote reclaim --all");
        return;
    }
    estate_sleep(e, WATCH_MS);
    (void)shell_try(e, e->primary, "config unset weir.remote.detected.copy");
}
