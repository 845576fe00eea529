/* tests/sim/everything/standby.c: the cluster is the standby of a broker with an exactly-once application (counting_app.h).
 *
 * At some time during the faults the link is frozen and goes back to its checkpoint, while the application keeps working.
 *
 * CHECKED  The failover completes. The application's totals are then exact, and its group is not behind any offset that it had here.
 *          A second group reads the orders and never commits. With the reset policy `latest` it would skip none, however old it is.
 */
#include "broker/core/node.h"
#include "broker/image/link_checkpoints.h"
#include "schema/alter_mirrors.h"
#include "schema/create_link.h"
#include "schema/join_group.h"
#include "schema/offset_fetch.h"
#include "schema/sync_group.h"
#include "tests/sim/counting_app.h"
#include "tests/sim/everything/replicas.h"

#define LINK        BYTES("standby")
#define READERS     BYTES("never-commits")
#define SOURCE_HOST "10.0.9.11"

enum { LEVEL_TRIES = 20, REQUEST_TRIES = 240, STEPS_PER_ACT = 5, SESSION_MS = 30 * 60 * 1000 };

struct standby_model {
    bool is_active, is_ending, is_late;
    struct cluster_stage source;
    struct counting_app app;
    int64_t seen_offset;
};

/* Sends the request that the metadata calls for. Returns true if the cluster needs no more. */
static bool advance(struct world *w, const struct standby_model *s)
{
    const struct image *image = replicas_image(w);
    const struct link_record *link = image_link_by_name(image, LINK);
    const struct link_checkpoint_record *head =
        link == NULL ? NULL : image_link_checkpoint(image, link->link_id);

    if (link == NULL) {
        struct bytes skipped = BYTES("schemas"); /* they belong to the part `links` */
        struct create_link_request in;
        struct create_link_response out;

        create_link_request_init(&in);
        in.name = LINK;
        in.skipped_steps = (struct string_array){&skipped, 1};
        in.link_id = uuid_random(3, 4);
        in.bootstrap_servers = BYTES(SOURCE_HOST ":9092");
        in.replication_factor = (int16_t)w->replicas;
        (void)script_try(w->admin, world_any_broker(w), API_CREATE_LINK, &in, &out);
        return false;
    }
    if (link->ended || (head != NULL && head->stage == CHECKPOINT_REWINDING)) {
        return true;
    }
    if (head != NULL && s->is_ending) {
        const bool is_frozen = head->stage == CHECKPOINT_FROZEN, is_exact = head->flaw.len == 0;
        const struct alter_mirrors_request in = {.name = LINK,
                                                 .action = !is_exact   ? BYTES("resume")
                                                           : is_frozen ? BYTES("rewind")
                                                                       : BYTES("freeze"),
                                                 .topics.len = -1,
                                                 .checkpoint_revision = head->revision};
        struct alter_mirrors_response out;

        (void)script_try(w->admin, world_any_broker(w), API_ALTER_MIRRORS, &in, &out);
    }
    return false;
}

/* A late failover with a short interval lets many rounds pass first. */
static void draw(struct world *w, void *state)
{
    struct standby_model *s = state;

    s->is_late = world_option(w, "standby_late", 15);
    if (s->is_late) {
        world_pick_setting(w, "weir.link.sync.interval.ms", 100);
    }
}

/* The member's session outlasts the run, so it needs no heartbeats. */
static bool try_join(struct script_client *c)
{
    _Static_assert(sizeof(COUNTING_ORDERS) - 1 == 012, "the length in the subscription");
    struct join_group_request_protocol range = {
        .name = BYTES("range"), .metadata = BYTES("\0\0\0\0\0\1\0\012" COUNTING_ORDERS "\0\0\0\0")};
    const struct join_group_request join = {.group_id = READERS,
                                            .session_timeout_ms = SESSION_MS,
                                            .rebalance_timeout_ms = SESSION_MS,
                                            .member_id = BYTES(""),
                                            .group_instance_id = READERS,
                                            .protocol_type = BYTES("consumer"),
                                            .protocols = {&range, 1}};
    struct join_group_response joined;
    struct sync_group_response synced;

    if (!script_try(c, script_try_coordinator(c, 0, READERS), API_JOIN_GROUP, &join, &joined) ||
        joined.error_code != KAFKA_NONE) {
        return false;
    }
    const struct sync_group_request sync = {.group_id = READERS,
                                            .generation_id = joined.generation_id,
                                            .member_id = joined.member_id,
                                            .group_instance_id = READERS,
                                            .protocol_type = join.protocol_type,
                                            .protocol_name = range.name};

    return script_try(c, 0, API_SYNC_GROUP, &sync, &synced) && synced.error_code == KAFKA_NONE;
}

static void check_readers(struct script_client *c)
{
    struct offset_fetch_request_group group = {
        .group_id = READERS, .member_epoch = -1, .topics.len = -1};
    const struct offset_fetch_request in = {.groups = {&group, 1}};
    struct offset_fetch_response out;

    for (int i = 0;
         !script_try(c, script_try_coordinator(c, 0, READERS), API_OFFSET_FETCH, &in, &out) ||
         out.groups.at->error_code != KAFKA_NONE;
         i++) {
        SCENARIO_CHECK(i < REQUEST_TRIES, "cannot read the offsets of the group without a commit");
        script_sleep(c, SECOND_US / 2);
    }
    SCENARIO_CHECK(out.groups.at->topics.len == 1 &&
                       out.groups.at->topics.at->partitions.at->committed_offset == 0,
                   "a running group without a commit skips orders after the failover");
}

static void set_up(struct world *w, void *state)
{
    struct standby_model *s = state;
    struct cluster_broker *b = &s->source.brokers[0];

    for (int i = 0; i < LEVEL_TRIES && !s->is_active; i++) {
        script_sleep(w->admin, 100 * (uint64_t)MS_US);
        s->is_active = image_allows(replicas_image(w), FEATURE_LEVEL_7);
    }
    if (!s->is_active) {
        return;
    }
    s->source = (struct cluster_stage){
        .run = w->run, .count = 1, .voters = cluster_stage_voters(w->run, SOURCE_HOST)};
    b->machine = sim_node_add(w->sim, SOURCE_HOST);
    SCENARIO_CHECK(config_new(&b->config) == OK, "%s", err_crumb());
    cluster_stage_configure(&s->source, 0, "listeners", "PLAINTEXT://" SOURCE_HOST ":9092");
    cluster_stage_configure(&s->source, 0, "node.id", "0");
    cluster_stage_configure(&s->source, 0, "offsets.topic.num.partitions", "1");
    cluster_stage_configure(&s->source, 0, "transaction.state.log.num.partitions", "1");
    cluster_stage_configure(&s->source, 0, "group.initial.rebalance.delay.ms", "0");
    const struct node_options options = {.env = sim_node_env(b->machine),
                                         .config = b->config,
                                         .data_dir = BYTES("/data"),
                                         .core_count = 1,
                                         .memory_bytes = 64 << 20};

    SCENARIO_CHECK(node_new(&options, &b->node) == OK && node_start(b->node) == OK,
                   "the source does not start: %s", err_crumb());
    s->app.client = script_client_new(&s->source, "10.0.9.12", NULL);
    script_client_arena_set(s->app.client, &w->scratch);
    counting_app_set_up(&s->app, "0");
    for (int i = 0; !try_join(s->app.client); i++) {
        SCENARIO_CHECK(i < REQUEST_TRIES, "cannot join a group on the source");
        script_sleep(s->app.client, 100 * (uint64_t)MS_US);
    }
    (void)advance(w, s);
}

static void act(struct world *w, void *state)
{
    struct standby_model *s = state;

    if (!s->is_active || advance(w, s)) {
        return;
    }
    for (int i = 0; i < STEPS_PER_ACT; i++) {
        counting_app_step(&s->app);
    }
    const int64_t offset = world_chance(w, 20) ? counting_app_offset(w->admin) : -1;

    s->seen_offset = MAX(s->seen_offset, offset);
    s->is_ending = s->is_ending || (!s->is_late && s->seen_offset > 0 && world_chance(w, 20));
}

static void quiet(struct world *w, void *state)
{
    struct standby_model *s = state;

    s->is_ending = true;
    for (int i = 0; s->is_active && !advance(w, s); i++) {
        SCENARIO_CHECK(i < REQUEST_TRIES, "without faults, the standby gets no exact checkpoint");
        counting_app_step(&s->app);
        script_sleep(w->admin, SECOND_US / 2);
    }
}

static const char *pending(struct world *w, void *state)
{
    const struct link_record *link = image_link_by_name(replicas_image(w), LINK);

    return ((struct standby_model *)state)->is_active && (link == NULL || !link->ended)
               ? "the consistent failover has not ended"
               : NULL;
}

static void verify(struct world *w, void *state)
{
    const struct standby_model *s = state;

    SCENARIO_CHECK(!s->is_active || counting_app_check(w->admin, true) >= s->seen_offset,
                   "the failover went back beyond a checkpoint that was applied");
    if (s->is_active) {
        check_readers(w->admin);
    }
}

static void release(struct world *w, void *state)
{
    struct standby_model *s = state;

    (void)w;
    if (s->is_active) {
        script_client_free(s->app.client);
        sim_node_power_off(s->source.brokers[0].machine);
        node_free(s->source.brokers[0].node);
        config_free(s->source.brokers[0].config);
    }
}

const struct part standby_part = {.state_bytes = sizeof(struct standby_model),
                                  .draw = draw,
                                  .set_up = set_up,
                                  .act = act,
                                  .quiet = quiet,
                                  .pending = pending,
                                  .verify = verify,
                                  .free = release};
