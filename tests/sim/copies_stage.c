/* tests/sim/copies_stage.c: runs the nodes as broker/broker_main.c does.
 *
 * Each machine has its data in /data, and the machines of `home` keep their backup in /backup.
 */
#include "tests/sim/copies_stage.h"

#include "broker/config/config.h"
#include "broker/controller/registration.h"
#include "broker/node_life.h"
#include "broker/partition/partition.h"
#include "broker/peers/peer_identity.h"
#include "broker/replica/raft_group_restore.h"
#include "tests/sim/sim_disk_copy.h"

#include <stdio.h>

enum {
    PORT = 9092,
    STEP_US = 100 * 1000,
    PATIENCE_STEPS = 500,
    CRASH_POINTS = 20,
    COMMAND_ATTEMPTS_MAX = 20,
    TEXT_BYTES = 300
};

uint64_t copies_below(struct copies_stage *s, uint64_t below)
{
    return sim_random_below(sim_random(s->run->sim), below);
}

/* ---- processes ---- */

void site_crash(struct site *t, int node)
{
    struct site_place *p = &t->at[node];

    if (p->node != NULL) {
        (copies_below(t->stage, 2) == 0 ? sim_node_kill : sim_node_power_off)(p->machine);
        node_free(p->node);
        p->node = NULL;
    }
}

void site_start(struct site *t, int node)
{
    struct site_place *p = &t->at[node];
    struct node_options options = {.env = sim_node_restart(p->machine),
                                   .config = p->config,
                                   .data_dir = BYTES("/data"),
                                   .core_count = 1 + (int)copies_below(t->stage, 2),
                                   .memory_bytes = 64 << 20,
                                   .voters = t->addresses,
                                   .voter_count = t->stage->uses_seeds ? 0 : SITE_VOTERS,
                                   .seeds = &t->addresses[t->seed].at,
                                   .seed_count = t->stage->uses_seeds && node != t->seed,
                                   .clustered = !t->stage->uses_seeds || node != t->seed};

    SCENARIO_CHECK(node_new(&options, &p->node) == OK, "node_new: %s", err_crumb());
    p->refusal = (struct err_kept){0};
    enum err e = node_start(p->node);
    if (e != OK) {
        err_keep(&p->refusal, e);
        site_crash(t, node);
    }
}

void site_start_all(struct site *t)
{
    const int first = (int)copies_below(t->stage, SITE_NODES);

    for (int i = 0; i < SITE_NODES; i++) {
        if (t->at[(first + i) % SITE_NODES].node == NULL) {
            site_start(t, (first + i) % SITE_NODES);
            copies_run(t->stage,
                       copies_below(t->stage, 2) * copies_below(t->stage, 2 * (uint64_t)SECOND_US));
        }
    }
}

static void supervise(struct site *t, int node)
{
    struct site_place *p = &t->at[node];

    if (p->node == NULL || !node_stopped(p->node)) {
        return;
    }
    const bool restarts = p->node->rejoins || p->node->repairs;
    enum err e = node_stop(p->node);

    if (e != OK) {
        err_keep(&p->refusal, e);
    }
    site_crash(t, node);
    if (e == OK && restarts) {
        site_start(t, node);
    }
}

static void check_apart(const struct node *n, const struct site *other)
{
    for (int i = 0; n != NULL && i < n->core_count; i++) {
        struct core *c = node_core(n, i);

        for (int k = 0; k < SITE_NODES && c->peers != NULL; k++) {
            SCENARIO_CHECK(other->at[k].node == NULL ||
                               peers_incarnation(c, k) != other->at[k].node->incarnation,
                           "node %d is connected to %s", n->broker_id, other->addresses[k].at.host);
        }
        map_for_each(&c->partitions.by_key, link)
        {
            SCENARIO_CHECK(
                !replica_is_inconsistent(&CONTAINER_OF(link, struct partition, link)->replica),
                "node %d has an inconsistent replica", n->broker_id);
        }
    }
}

void copies_run(struct copies_stage *s, uint64_t us)
{
    for (uint64_t done = 0; done < us; done += STEP_US) {
        sim_run_for(s->run->sim, STEP_US);
        for (int i = 0; i < SITE_NODES; i++) {
            supervise(&s->home, i);
            supervise(&s->spare, i);
            check_apart(s->checks_apart ? s->home.at[i].node : NULL, &s->spare);
        }
    }
}

static void wait_step(struct copies_stage *s, int step, const char *otherwise)
{
    SCENARIO_CHECK(step < PATIENCE_STEPS, "%s", otherwise);
    copies_run(s, STEP_US);
}

void site_stop(struct site *t, int node)
{
    node_stop_begin(t->at[node].node);
    for (int i = 0; t->at[node].node != NULL; i++) {
        wait_step(t->stage, i, "a node does not stop");
    }
}

void site_await_refusal(struct site *t, int node, const char *reason)
{
    for (int i = 0; t->at[node].node != NULL; i++) {
        wait_step(t->stage, i, "a node is not refused");
    }
    SCENARIO_CHECK(strstr(t->at[node].refusal.why, reason) != NULL, "node %d stopped with '%s'",
                   node, t->at[node].refusal.why);
}

/* ---- the operator ---- */

struct command_result copies_command(struct copies_stage *s, const char *line, uint32_t dies_at)
{
    const struct command how = {.machine = s->shell, .arena = s->run->arena, .dies_at = dies_at};

    return command_run(&how, "%s -b 10.0.0.1,10.0.0.2", line);
}

void copies_expect(struct copies_stage *s, const char *line, int status, const char *message)
{
    for (int i = 0;; i++) {
        const struct command_result r = copies_command(s, line, 0);

        if (r.status == status && strstr(r.err, message) != NULL) {
            return;
        }
        SCENARIO_CHECK(i < COMMAND_ATTEMPTS_MAX, "%s exits with status %d: %s", line, r.status,
                       r.err);
        copies_run(s, SECOND_US);
    }
}

static bool all_have_joined(const struct site *t)
{
    for (int i = 0; i < SITE_NODES; i++) {
        const struct site_place *p = &t->at[i];

        SCENARIO_CHECK(p->refusal.err == OK, "node %d has stopped: %s", i, p->refusal.why);
        if (p->node != NULL && !registration_is_active(node_core(p->node, 0))) {
            return false;
        }
    }
    return true;
}

const char *site_await_health(struct site *t, const char *finding)
{
    const struct command how = {.machine = t->stage->shell, .arena = t->stage->run->arena};

    for (int i = 0; finding == NULL && !all_have_joined(t); i++) {
        wait_step(t->stage, i, "a node does not join");
    }
    for (int i = 0;; i += SECOND_US / STEP_US) {
        struct command_result r = command_run(&how, "cluster health -o jsonl -b %s,%s",
                                              t->addresses[0].at.host, t->addresses[1].at.host);

        if (finding == NULL ? r.status == 0 : strstr(r.out, finding) != NULL) {
            return r.out;
        }
        SCENARIO_CHECK(i < PATIENCE_STEPS, "health says: %s%s", r.out, r.err);
        copies_run(t->stage, SECOND_US);
    }
}

void site_offline(struct site *t, int node, const char *command)
{
    const struct command how = {.machine = t->at[node].machine, .arena = t->stage->run->arena};

    if (copies_below(t->stage, 2) == 0) {
        sim_disk_crash_in(sim_node_disk(how.machine), copies_below(t->stage, CRASH_POINTS));
        (void)command_run(&how, "%s -d /data --yes", command);
        sim_disk_crash_in(sim_node_disk(how.machine), 0);
    }
    struct command_result r = command_run(&how, "%s -d /data --yes", command);

    SCENARIO_CHECK(r.status == 0, "%s: %s", command, r.err);
    sim_node_power_off(how.machine);
}

void copies_back_up(struct copies_stage *s, int node, bool is_snapshot)
{
    const struct node *n = s->home.at[node].node;
    struct sim_disk *disk = sim_node_disk(s->home.at[node].machine);

    for (int i = 0; n != NULL && i < n->core_count; i++) {
        map_for_each(&node_core(n, i)->partitions.by_key, link)
        {
            const struct partition *p = CONTAINER_OF(link, struct partition, link);

            if (bytes_equal(p->topic, BYTES(NODE_TOPIC))) {
                int64_t *end = &s->backed_up[p->key.partition];

                *end = MAX(*end, MIN(replica_committed(&p->replica), plog_durable_end(p->log)));
            }
        }
    }
    if (n != NULL && !is_snapshot) {
        site_stop(&s->home, node);
    }
    sim_disk_copy(disk, "/data", disk, "/backup");
}

void site_put_back(struct site *t, int node)
{
    site_crash(t, node);
    sim_disk_copy(sim_node_disk(t->stage->home.at[node].machine), "/backup",
                  sim_node_disk(t->at[node].machine), "/data");
}

void site_wipe(struct site *t, int node)
{
    site_crash(t, node);
    sim_disk_remove(sim_node_disk(t->at[node].machine), "/data");
}

/* ---- records ---- */

void copies_write(struct copies_stage *s)
{
    int32_t before[NODE_TOPIC_PARTITIONS];

    for (int i = 0; i < NODE_TOPIC_PARTITIONS; i++) {
        const struct node_writer_options options = {.server = s->home.addresses[0].at.host,
                                                    .port = PORT,
                                                    .server_count = SITE_NODES,
                                                    .replicas =
                                                        s->replicas > 0 ? s->replicas : SITE_VOTERS,
                                                    .id = i,
                                                    .partition = i,
                                                    .value_count = NODE_READER_VALUES_MAX,
                                                    .pause_us_max = SECOND_US,
                                                    .seed = s->run->seed + (uint64_t)i};

        if (s->writers[i] == NULL) {
            s->writers[i] = node_writer_new(sim_node_env(s->clients), &options);
        }
        before[i] = node_writer_acked(s->writers[i]);
    }
    for (int i = 0; i < NODE_TOPIC_PARTITIONS; i++) {
        for (int k = 0; node_writer_acked(s->writers[i]) == before[i]; k++) {
            SCENARIO_CHECK(node_writer_wrong(s->writers[i]) == NULL, "%s",
                           node_writer_wrong(s->writers[i]));
            wait_step(s, k, "a writer makes no progress");
        }
    }
}

void copies_stop_writers(struct copies_stage *s)
{
    sim_node_kill(s->clients);
    (void)sim_node_restart(s->clients);
}

void copies_check_records(struct site *t, const int64_t *ends)
{
    struct copies_stage *s = t->stage;
    const struct command how = {.machine = s->shell, .arena = s->run->arena};

    copies_stop_writers(s);
    for (int i = 0; i < NODE_TOPIC_PARTITIONS; i++) {
        const int64_t end = ends != NULL ? ends[i] : node_writer_acked(s->writers[i]);
        struct command_result r =
            command_run(&how, "consume " NODE_TOPIC " -p %d -e -b %s", i, t->addresses[0].at.host);
        const char *line = r.out;

        for (int64_t n = 0; n < end; n++) {
            char value[TEXT_BYTES];
            size_t len = (size_t)snprintf(value, sizeof(value), "%d:%" PRId64, i, n);

            SCENARIO_CHECK(strncmp(line, value, len) == 0, "record %s is missing: %s", value,
                           r.err);
            line += strcspn(line, "\n") + 1;
        }
    }
}

/* ---- the world ---- */

static void set(struct config *c, const char *key, const char *value)
{
    SCENARIO_CHECK(config_set(c, bytes_of(key), bytes_of(value), CONFIG_FROM_SET) == OK, "%s: %s",
                   key, err_crumb());
}

void site_set_node(struct site *t, int node, const char *key, const char *value)
{
    set(t->at[node].config, key, value);
}

void site_set(struct site *t, const char *key, const char *value)
{
    for (int i = 0; i < SITE_NODES; i++) {
        set(t->at[i].config, key, value);
    }
}

static void site_init(struct copies_stage *s, struct site *t, int network)
{
    t->stage = s;
    for (int i = 0; i < SITE_NODES; i++) {
        struct site_place *p = &t->at[i];
        struct env_endpoint *at = &t->addresses[i].at;
        char text[TEXT_BYTES];

        t->addresses[i] = (struct node_voter){.node = i, .at.port = PORT};
        (void)snprintf(at->host, sizeof(at->host), "10.0.%d.%d", network, i + 1);
        p->machine = sim_node_add(s->run->sim, at->host);
        sim_node_kill(p->machine);
        sim_disk_touch(sim_node_disk(p->machine));
        SCENARIO_CHECK(config_new(&p->config) == OK, "config");
        (void)snprintf(text, sizeof(text), "PLAINTEXT://%s:%d", at->host, PORT);
        set(p->config, "listeners", text);
        (void)snprintf(text, sizeof(text), "%d", i);
        set(p->config, "node.id", text);
        if (s->level_max != NULL) {
            set(p->config, "weir.feature.level.max", s->level_max);
        }
    }
}

void copies_begin(struct copies_stage *s)
{
    struct sim_profile profile = *sim_profile_of(s->run->sim);

    /* no long delays: a node can act only on evidence that has reached it */
    profile.tail_ppm = profile.slow_ppm = 0;
    sim_profile_set(s->run->sim, &profile);
    s->clients = sim_node_add(s->run->sim, "10.0.8.1");
    s->shell = sim_node_add(s->run->sim, "10.0.9.1");
    site_init(s, &s->home, 0);
    site_init(s, &s->spare, 1);
    site_set(&s->home, "cluster.id", "simulated");
    site_start_all(&s->home);
    (void)site_await_health(&s->home, NULL);
    copies_run(s, SECOND_US);
}

void copies_end(struct copies_stage *s)
{
    sim_node_kill(s->clients);
    for (int i = 0; i < NODE_TOPIC_PARTITIONS && s->writers[i] != NULL; i++) {
        node_writer_free(s->writers[i]);
    }
    for (int i = 0; i < SITE_NODES; i++) {
        site_crash(&s->home, i);
        site_crash(&s->spare, i);
        config_free(s->home.at[i].config);
        config_free(s->spare.at[i].config);
    }
}
