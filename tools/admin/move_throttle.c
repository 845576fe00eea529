/* tools/admin/move_throttle.c: sets and removes Kafka's four replication throttle settings.
 *
 * FORMAT   A topic's throttled replicas are set to "*", which means all. Brokers throttle only the replicas that are catching up.
 * LIMITS   A broker has one rate, so concurrent reassignments share the rate that was set last.
 */
#include "tools/admin/move_throttle.h"

#include "broker/config/config_value.h"
#include "tools/admin/cluster.h"
#include "tools/admin/configs.h"
#include "tools/admin/moves.h"

int move_throttle_rate(const struct cli *c, int64_t *out)
{
    struct bytes given = cli_value(c, CLI_OPT_THROTTLE), text = given;

    *out = 0;
    if (given.at == NULL) {
        return CLI_OK;
    }
    if (text.len > 2 && bytes_equal(bytes_slice(text, text.len - 2, 2), BYTES("/s"))) {
        text.len -= 2;
    }
    text =
        config_without_units(config_info(CONFIG_LEADER_REPLICATION_THROTTLED_RATE), text, c->arena);
    if (bytes_to_i64(text, out) != OK || *out <= 0) {
        return cli_fail(c, CLI_USAGE, "--throttle %.*s: expected bytes per second, such as 50MiB",
                        BYTES_ARG(given));
    }
    return CLI_OK;
}

/* Sets the leader's and the follower's setting of a topic or broker; a null value removes them. */
static int alter(struct cli *c, struct configs_target target, struct bytes value)
{
    const char *suffix = target.resource == CONFIGS_TOPIC ? "replicas" : "rate";
    struct incremental_alter_configs_request_configs changes =
        incremental_alter_configs_request_configs_new(c->arena, 2);

    for (int32_t i = 0; i < changes.len; i++) {
        changes.at[i].name = arena_format(c->arena, "%s.replication.throttled.%s",
                                          i == 0 ? "leader" : "follower", suffix);
        changes.at[i].value = value;
        changes.at[i].config_operation = value.at == NULL ? CONFIGS_DELETE : CONFIGS_SET;
    }
    return configs_alter(c, &target, changes);
}

static int alter_brokers(struct cli *c, struct bytes rate)
{
    struct metadata_response m = {0};

    CLI_TRY(cluster_topics(c, c->arena, &BYTES_NULL, 0, &m));
    for (int32_t i = 0; i < m.brokers.len; i++) {
        CLI_TRY(alter(c, configs_of_broker(c, CONFIGS_BROKER, m.brokers.at[i].node_id), rate));
    }
    return CLI_OK;
}

static bool is_first_of_topic(const struct move_plan *plan, int32_t i)
{
    return i == 0 || !bytes_equal(plan->at[i].topic, plan->at[i - 1].topic);
}

static int alter_topic(struct cli *c, struct bytes topic, struct bytes replicas)
{
    return alter(c, (struct configs_target){CONFIGS_TOPIC, topic, CLIENT_ANY_BROKER}, replicas);
}

int move_throttle_set(struct cli *c, const struct move_plan *plan, int64_t rate)
{
    CLI_TRY(alter_brokers(c, arena_format(c->arena, "%" PRId64, rate)));
    for (int32_t i = 0; i < plan->count; i++) {
        if (is_first_of_topic(plan, i)) {
            CLI_TRY(alter_topic(c, plan->at[i].topic, BYTES("*")));
        }
    }
    return CLI_OK;
}

int move_throttle_clear(struct cli *c, const struct move_plan *plan)
{
    struct list_partition_reassignments_response_topics now;
    enum err e = moves_list(c, &now);
    int exit = cli_check(c, e, "cannot remove the throttle");

    for (int32_t i = 0; e == OK && i < plan->count; i++) {
        bool finished = is_first_of_topic(plan, i);
        for (int32_t k = 0; finished && k < now.len; k++) {
            finished = !bytes_equal(now.at[k].name, plan->at[i].topic);
        }
        int one = finished ? alter_topic(c, plan->at[i].topic, BYTES_NULL) : CLI_OK;
        exit = one == CLI_OK || one == CLI_NOT_FOUND ? exit : one;
    }
    return exit == CLI_OK && now.len == 0 ? alter_brokers(c, BYTES_NULL) : exit;
}
