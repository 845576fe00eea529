/* broker/controller/internal_growth.c: a broker asks the controller for more replicas of the coordinators' topics.
 *
 * WHY      The factor is a setting of brokers, and a separate controller may not have it. So a broker sends the requests that an
 *          operator would send, which a controller of any version understands.
 * WHEN     Only after a broker has joined or come back, and until nothing is missing. An operator who shrinks these topics in order
 *          to remove a node is not overruled at once.
 * MIN ISR  A topic's own min.insync.replicas was limited to its replicas. It is raised just before the reassignment that reaches the
 *          factor, so that no step is left for a restart to forget. Until a partition has grown, its old replica count caps the value.
 * FAILURE  What is missing is computed from the image again RETRY_US after each request, so the answers need no reading.
 */
#include "broker/controller/internal_growth.h"

#include "base/log.h"
#include "base/mem.h"
#include "broker/controller/controller_call.h"
#include "broker/controller/placement.h"
#include "broker/controller/registration.h"
#include "broker/core/node.h"
#include "broker/image/config_view.h"
#include "broker/image/cordon.h"
#include "broker/image/internal_topics.h"
#include "broker/replica/replica_id.h"
#include "schema/alter_partition_reassignments.h"
#include "schema/apis.h"
#include "schema/incremental_alter_configs.h"

enum { RETRY_US = 1000 * 1000, ARENA_BYTES = 16 << 20 };

struct internal_growth {
    struct core *core;
    struct arena arena; /* holds the current request */
    struct controller_call call;
    struct timer timer;
    bool due, calling;
    bool has_warned[INTERNAL_TOPIC_COUNT];
};

static bool takes_replicas(const struct image *image, const struct image_broker *b)
{
    return b != NULL && b->epoch >= 0 && image_broker_is_live(b) && !cordon_is_set(image, b->id);
}

/* Has a broker joined or returned? Also true when an internal topic first appears: a broker may have joined during its creation. */
static bool has_gained(const struct image *old, const struct image *now)
{
    for (int32_t i = 0; i < image_broker_count(now); i++) {
        const struct image_broker *b = image_broker_at(now, i),
                                  *was = image_broker_find(old, b->id);

        if (takes_replicas(now, b) && (!takes_replicas(old, was) || was->epoch != b->epoch)) {
            return true;
        }
    }
    for (int i = 0; i < INTERNAL_TOPIC_COUNT; i++) {
        if (image_topic_by_name(old, internal_topics[i].name) == NULL &&
            image_topic_by_name(now, internal_topics[i].name) != NULL) {
            return true;
        }
    }
    return false;
}

/* Is this the live broker with the lowest id? It must also be registered, which proves that its image is recent. */
static bool is_in_charge(const struct core *c)
{
    for (int32_t i = 0; i < image_broker_count(c->image); i++) {
        const struct image_broker *b = image_broker_at(c->image, i);

        if (image_broker_is_live(b)) {
            return b->id == c->node->broker_id && registration_is_active(c);
        }
    }
    return false;
}

static bool is_changing(const struct image_partition *p)
{
    for (int32_t i = 0; i < p->replica_count; i++) {
        if (image_replica_joins(p, i) || image_replica_leaves(p, i)) {
            return true;
        }
    }
    return false;
}

static int32_t factor_of(const struct core *c, enum config_key key)
{
    return (int32_t)MIN(config_i64(c->config, key), (int64_t)PARTITION_REPLICA_COUNT_MAX);
}

/* Adds a row for each partition that can grow now. Sets *waits if a partition is still being reassigned. */
static void plan_topic(struct internal_growth *g, const struct image_topic *topic, int32_t factor,
                       struct alter_partition_reassignments_request_partitions *rows, bool *waits)
{
    const struct image *image = g->core->image;
    const struct int32_array *grown = placement_choose(
        &(struct placement){
            {image, g->core->config, g->core->disk_reports, NULL}, topic, 0, factor},
        &g->arena);

    *rows = alter_partition_reassignments_request_partitions_new(&g->arena, topic->partition_count);
    rows->len = 0;
    for (int32_t i = 0; i < topic->partition_count && !g->arena.exhausted; i++) {
        const struct image_partition *p = &topic->partitions[i];

        *waits = *waits || is_changing(p);
        if (is_changing(p) || p->replica_count >= factor) {
            continue;
        }
        struct int32_array to = grown[i];
        /* At feature level 0 two replicas are less available than one. */
        bool is_worse = to.len == 2 && factor > 2 && !image_allows(image, FEATURE_LEVEL_1);
        if (to.len > p->replica_count && !is_worse) {
            rows->at[rows->len].partition_index = i;
            rows->at[rows->len++].replicas = to;
        }
    }
}

/* Returns the configured min.insync.replicas if the topic has a lower value, and otherwise 0. */
static int32_t missing_min_isr(const struct core *c, const struct internal_topic *t,
                               const struct image_topic *topic)
{
    int32_t wanted =
        t->raises_min_isr ? MIN(factor_of(c, t->min_isr), factor_of(c, t->replicas)) : 0;

    return topic->settings.min_insync_replicas < wanted ? wanted : 0;
}

/* True if a partition reaches the factor by one of the planned rows. */
static bool reaches_factor(const struct alter_partition_reassignments_request_partitions *rows,
                           int32_t factor)
{
    for (int32_t i = 0; i < rows->len; i++) {
        if (rows->at[i].replicas.len >= factor) {
            return true;
        }
    }
    return false;
}

/* Builds the request that sets min.insync.replicas. */
static struct bytes min_isr_request(struct internal_growth *g, const struct image_topic *topic,
                                    int32_t wanted)
{
    struct incremental_alter_configs_request in;

    incremental_alter_configs_request_init(&in);
    in.resources = incremental_alter_configs_request_resources_new(&g->arena, 1);
    struct incremental_alter_configs_request_configs configs =
        incremental_alter_configs_request_configs_new(&g->arena, 1);
    if (g->arena.exhausted) {
        return BYTES_NULL;
    }
    configs.at[0].name = bytes_of(topic_config_info(TOPIC_CONFIG_MIN_INSYNC_REPLICAS)->name);
    configs.at[0].value = arena_format(&g->arena, "%d", wanted);
    in.resources.at[0].resource_type = RESOURCE_TOPIC;
    in.resources.at[0].resource_name = topic->name;
    in.resources.at[0].configs = configs;
    return controller_frame(&g->arena, API_INCREMENTAL_ALTER_CONFIGS, &in);
}

/* Logs a low min.insync.replicas on a topic that has all its replicas. The value is not raised, because an operator may have chosen
 * it. */
static void warn_about_min_isr(struct internal_growth *g, const struct internal_topic *t,
                               const struct image_topic *topic)
{
    int32_t wanted = missing_min_isr(g->core, t, topic);

    if (wanted > 0 && !g->has_warned[t - internal_topics] &&
        topic->partitions[0].replica_count >= factor_of(g->core, t->replicas)) {
        g->has_warned[t - internal_topics] = true;
        log_warn("an internal topic has a lower min.insync.replicas than the broker's setting",
                 "setting=%s: unless that is intended, run: weir topic alter %.*s -c "
                 "min.insync.replicas=%d",
                 config_info(t->min_isr)->name, BYTES_ARG(t->name), wanted);
    }
}

/* Builds the next request for the topic. Returns null if no partition can grow now. */
static struct bytes growth_request(struct internal_growth *g, const struct internal_topic *t,
                                   bool *waits)
{
    const struct image_topic *topic = image_topic_by_name(g->core->image, t->name);
    struct alter_partition_reassignments_request in;

    alter_partition_reassignments_request_init(&in);
    in.topics = alter_partition_reassignments_request_topics_new(&g->arena, 1);
    if (topic == NULL || !topic->internal || in.topics.len == 0) {
        return BYTES_NULL;
    }
    in.topics.at[0].name = t->name;
    plan_topic(g, topic, factor_of(g->core, t->replicas), &in.topics.at[0].partitions, waits);
    if (in.topics.at[0].partitions.len == 0) {
        warn_about_min_isr(g, t, topic);
        return BYTES_NULL;
    }
    int32_t min_isr = missing_min_isr(g->core, t, topic);
    if (min_isr > 0 &&
        reaches_factor(&in.topics.at[0].partitions, factor_of(g->core, t->replicas))) {
        return min_isr_request(g, topic, min_isr);
    }
    log_info("adding replicas to an internal topic", "topic=%.*s partitions=%d factor=%d",
             BYTES_ARG(t->name), in.topics.at[0].partitions.len, factor_of(g->core, t->replicas));
    return controller_frame(&g->arena, API_ALTER_PARTITION_REASSIGNMENTS, &in);
}

static void answered(struct controller_call *call, struct bytes answer)
{
    struct internal_growth *g = CONTAINER_OF(call, struct internal_growth, call);

    (void)answer;
    g->calling = false;
    core_timer(g->core, &g->timer, RETRY_US);
}

static void review(struct internal_growth *g)
{
    struct bytes frame = BYTES_NULL;
    bool waits = false;

    if (!g->due || g->calling || timer_pending(&g->timer) || !is_in_charge(g->core)) {
        return;
    }
    for (int i = 0; i < INTERNAL_TOPIC_COUNT && frame.at == NULL; i++) {
        frame = growth_request(g, &internal_topics[i], &waits);
    }
    if (frame.at == NULL) {
        g->due = waits || g->arena.exhausted;
        arena_reset(&g->arena);
        return;
    }
    g->calling = true;
    g->call = (struct controller_call){.frame = frame, .done = answered};
    controller_call_start(g->core, &g->call);
}

static void timer_fired(struct timer *t)
{
    struct internal_growth *g = CONTAINER_OF(t, struct internal_growth, timer);

    arena_reset(&g->arena);
    review(g);
}

void internal_growth_image_changed(struct core *c, const struct image *old)
{
    struct internal_growth *g = c->internal_growth;

    if (c->index != 0 || c->peers == NULL || !c->node->is_broker) {
        return;
    }
    if (g == NULL) {
        g = c->internal_growth = mem_zalloc(1, sizeof(*g));
        if (g == NULL) {
            return; /* out of memory: retried with the next image */
        }
        *g = (struct internal_growth){.core = c, .timer.fire = timer_fired, .due = true};
        arena_init(&g->arena, ARENA_BYTES);
    }
    g->due = g->due || (old != NULL && has_gained(old, c->image));
    review(g);
}

void internal_growth_free(struct core *c)
{
    struct internal_growth *g = c->internal_growth;

    if (g == NULL) {
        return;
    }
    if (g->calling) {
        controller_call_cancel(&g->call);
    }
    timer_wheel_cancel(&c->timers, &g->timer);
    arena_deinit(&g->arena);
    mem_free(g);
    c->internal_growth = NULL;
}
