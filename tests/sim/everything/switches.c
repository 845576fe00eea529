/* tests/sim/everything/switches.c: an operator turns group.version, share.version and streams.version off and on during the faults.
 *
 * After the faults, all brokers must agree on each feature, and serve its API only if it is on. Its state must be that of the last
 * acknowledged change, or of one with an unknown result. Then everything is turned on, and the other parts check that nothing was lost.
 */
#include "broker/image/features.h"
#include "schema/api_versions.h"
#include "schema/consumer_group_heartbeat.h"
#include "schema/share_group_heartbeat.h"
#include "schema/streams_group_heartbeat.h"
#include "schema/update_features.h"
#include "tests/sim/everything/world.h"

enum { CHANGE_PERCENT = 25, AGREE_SECONDS = 60, UPGRADE = 1, SAFE_DOWNGRADE = 2 };
enum { SWITCH_COUNT = STREAMS_VERSION_FEATURE + 1 };
enum position { ON, OFF, NO_RESPONSE };

struct switch_model {
    bool is_used; /* changes begin at feature level 4, which some seeds never reach */
    enum position acknowledged;
    bool is_in_doubt[OFF + 1]; /* an unconfirmed change may take effect at any time */
};

static void change(struct world *w, struct switch_model *m, enum kafka_feature f, enum position to)
{
    const struct feature *feature = feature_find(kafka_feature_name(f));
    struct update_features_request_feature_update update = {
        .feature = feature->name,
        .max_version_level = to == ON ? feature->highest : 0,
        .upgrade_type = to == ON ? UPGRADE : SAFE_DOWNGRADE};
    struct update_features_request rq = {.timeout_ms = SCRIPT_TRY_US / MS_US,
                                         .feature_updates = {&update, 1}};
    struct update_features_response rs;
    int broker = world_any_broker(w);

    if (!world_is_up(w, broker)) {
        return;
    }
    enum kafka_error error = script_try(w->admin, broker, API_UPDATE_FEATURES, &rq, &rs)
                                 ? rs.error_code
                                 : KAFKA_NETWORK_EXCEPTION;

    sim_note(w->sim, "set %.*s=%d at broker %d: %s", BYTES_ARG(feature->name),
             update.max_version_level, broker, kafka_error_info(error)->name);
    if (error == KAFKA_NONE) {
        m->acknowledged = to;
    } else if (error != KAFKA_INVALID_UPDATE_VERSION) {
        m->is_in_doubt[to] = true;
    }
}

/* Returns the level that the broker advertises, or -1 without a response. */
static int advertised_level(struct world *w, int broker, struct bytes name)
{
    struct api_versions_request rq;
    struct api_versions_response rs;

    api_versions_request_init(&rq);
    rq.client_software_name = rq.client_software_version = BYTES("sim");
    if (!script_try(w->admin, broker, API_API_VERSIONS, &rq, &rs) ||
        rs.finalized_features_epoch < 0) {
        return -1;
    }
    for (int32_t i = 0; i < rs.finalized_features.len; i++) {
        if (bytes_equal(rs.finalized_features.at[i].name, name)) {
            return rs.finalized_features.at[i].max_version_level;
        }
    }
    return 0;
}

/* Defines a function that sends a heartbeat without a member, which changes nothing. */
#define DEFINE_PROBE(schema)                                                         \
    static enum position probe_##schema(struct world *w, int broker)                 \
    {                                                                                \
        struct schema##_request rq;                                                  \
        struct schema##_response rs;                                                 \
        schema##_request_init(&rq);                                                  \
        rq.group_id = BYTES("probe");                                                \
        if (!script_try(w->admin, broker, schema##_request_message.key, &rq, &rs)) { \
            return NO_RESPONSE;                                                      \
        }                                                                            \
        return rs.error_code == KAFKA_UNSUPPORTED_VERSION ? OFF : ON;                \
    }

DEFINE_PROBE(consumer_group_heartbeat)
DEFINE_PROBE(share_group_heartbeat)
DEFINE_PROBE(streams_group_heartbeat)

static bool is_everywhere(struct world *w, enum kafka_feature f, enum position position)
{
    static enum position (*const probes[SWITCH_COUNT])(struct world * w, int broker) = {
        [GROUP_VERSION_FEATURE] = probe_consumer_group_heartbeat,
        [SHARE_VERSION_FEATURE] = probe_share_group_heartbeat,
        [STREAMS_VERSION_FEATURE] = probe_streams_group_heartbeat};

    for (int broker = 0; broker < w->cluster.count; broker++) {
        int level = advertised_level(w, broker, kafka_feature_name(f));

        if (level < 0 || (level == 0 ? OFF : ON) != position || probes[f](w, broker) != position) {
            return false;
        }
    }
    return true;
}

static void act(struct world *w, void *state)
{
    enum kafka_feature f = (enum kafka_feature)world_below(w, SWITCH_COUNT);
    struct switch_model *m = (struct switch_model *)state + f;

    if (world_chance(w, CHANGE_PERCENT) &&
        advertised_level(w, world_any_broker(w), WEIR_FEATURE_LEVEL) >= FEATURE_LEVEL_4) {
        m->is_used = true;
        change(w, m, f, m->acknowledged == ON ? OFF : ON);
    }
}

static bool matches_model(struct world *w, const struct switch_model *m, enum kafka_feature f)
{
    enum position other = m->acknowledged == ON ? OFF : ON;

    return is_everywhere(w, f, m->acknowledged) ||
           (m->is_in_doubt[other] && is_everywhere(w, f, other));
}

static void quiet(struct world *w, void *state)
{
    struct switch_model *m = state;

    for (enum kafka_feature f = 0; (int)f < SWITCH_COUNT; f++) {
        for (int seconds = 0; m[f].is_used && !matches_model(w, &m[f], f); seconds++) {
            SCENARIO_CHECK(seconds < AGREE_SECONDS, "%.*s is not %s on all brokers",
                           BYTES_ARG(kafka_feature_name(f)),
                           m[f].acknowledged == ON ? "on" : "off");
            sim_run_for(w->sim, SECOND_US);
        }
    }
}

static const char *pending(struct world *w, void *state)
{
    struct switch_model *m = state;
    const char *missing = NULL;

    for (enum kafka_feature f = 0; (int)f < SWITCH_COUNT; f++) {
        if (m[f].is_used && !is_everywhere(w, f, ON)) {
            if (m[f].acknowledged == OFF || m[f].is_in_doubt[OFF]) {
                change(w, &m[f], f, ON);
            }
            missing = world_text(w, "%.*s is not on everywhere", BYTES_ARG(kafka_feature_name(f)));
        }
    }
    return missing;
}

const struct part switches_part = {.state_bytes = SWITCH_COUNT * sizeof(struct switch_model),
                                   .act = act,
                                   .quiet = quiet,
                                   .pending = pending};
