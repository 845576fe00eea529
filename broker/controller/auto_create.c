/* broker/controller/auto_create.c: creating topics on first use.
 *
 * WHY      A client that asks for metadata of a new topic gets an error and asks again a moment later: each
 *          time would be a new creation if what is on its way were not remembered. A client that names a
 *          thousand new topics gets them by one change, not by a thousand.
 * FLOW     Names collect in the open change until the core comes to its local messages; then it travels to
 *          core 0 and back. Where another node is the controller, it gets them as a CreateTopics request.
 * OWNER    The core that was asked; the change has memory of its own.
 * LIMITS   AUTO_CREATE_PENDING_MAX names per core; TOPIC_PARTITIONS_MAX partitions in one change, but at least one
 *          topic. What does not fit is made when its client asks again.
 */
#include "broker/controller/auto_create.h"

#include "base/limits.h"
#include "base/log.h"
#include "base/mem.h"
#include "broker/controller/controller_call.h"
#include "broker/controller/topic_plan.h"
#include "schema/apis.h"

struct auto_topic {
    struct map_link link; /* core->auto_topics, by name */
    struct bytes name;
    struct auto_topic *next;
    enum kafka_error error;
    struct bytes message;
};

struct auto_creation {
    struct metadata_change change;
    struct controller_call call; /* in its place */
    struct list_link link;       /* core->auto_creations */
    struct arena arena;
    struct auto_topic *first, *last;
    bool gone; /* no name is added any more */
};

enum { AUTO_CREATE_ARENA_BYTES = 16 << 20 };

static void auto_creation_free(struct core *c, struct auto_creation *a)
{
    for (struct auto_topic *t = a->first; t != NULL; t = t->next) {
        map_remove(&c->auto_topics, &t->link);
    }
    if (a->call.done != NULL) {
        controller_call_cancel(&a->call);
    }
    list_remove(&c->auto_creations, &a->link);
    arena_deinit(&a->arena);
    mem_free(a);
}

/* ---- on core 0 ---- */

/* -1 lets the controller use its own default. */
static int64_t explicit_value(const struct config *config, enum config_key key)
{
    return config_is_set(config, key) ? config_i64(config, key) : -1;
}

/* By the settings of the broker that was asked. */
static struct create_topics_request_topic wish_of(const struct image *image,
                                                  const struct config *config, struct bytes name,
                                                  struct arena *arena)
{
    const struct internal_topic *internal = internal_topic_named(name);

    if (internal != NULL && internal->partitions != CONFIG_KEY_COUNT) {
        return topic_plan_internal(internal, image, config, arena);
    }
    return (struct create_topics_request_topic){
        .name = name,
        .num_partitions = (int32_t)explicit_value(config, CONFIG_NUM_PARTITIONS),
        .replication_factor = (int16_t)MIN(
            explicit_value(config, CONFIG_DEFAULT_REPLICATION_FACTOR), (int64_t)INT16_MAX)};
}

static void plan_one(struct metadata *m, struct auto_creation *a, struct auto_topic *t,
                     int32_t *made)
{
    const struct config *config = metadata_core(m)->config;
    const struct image *draft = metadata_draft(m);
    struct create_topics_request_topic in = wish_of(draft, config, t->name, &a->arena);
    struct topic_plan plan;

    if (*made >= TOPIC_PARTITIONS_MAX) {
        return;
    }
    topic_plan_make(&plan, topic_context_of(m), &in, &a->arena);
    topic_plan_check_memory(&plan, m, &a->arena);
    t->error = plan.error;
    t->message = plan.message;
    if (plan.error != KAFKA_NONE || a->arena.exhausted ||
        (*made > 0 && plan.topic.partition_count > TOPIC_PARTITIONS_MAX - *made)) {
        return;
    }
    *made += plan.topic.partition_count;
    (void)metadata_put_topic(m, &plan.topic);
}

static void decide_auto_create(struct metadata *m, struct metadata_change *change)
{
    struct auto_creation *a = CONTAINER_OF(change, struct auto_creation, change);
    int32_t made = 0;

    for (struct auto_topic *t = a->first; t != NULL; t = t->next) {
        plan_one(m, a, t, &made);
    }
}

/* ---- on the core that was asked ---- */

static void log_refused(struct bytes topic, enum kafka_error error, struct bytes message)
{
    if (error != KAFKA_NONE && error != KAFKA_TOPIC_ALREADY_EXISTS) {
        log_warn("automatic topic creation failed", "topic=%.*s reason=\"%.*s\"", BYTES_ARG(topic),
                 BYTES_ARG(message));
    }
}

static void created(struct metadata_change *change)
{
    struct auto_creation *a = CONTAINER_OF(change, struct auto_creation, change);

    if (change->err != OK) {
        log_warn("automatic creation of topics failed", "first=%.*s error=%s",
                 BYTES_ARG(a->first->name), err_name(change->err));
    }
    for (const struct auto_topic *t = a->first; change->err == OK && t != NULL; t = t->next) {
        log_refused(t->name, t->error, t->message);
    }
    auto_creation_free(change->from, a);
}

/* ---- where another node is the controller ---- */

static void controller_answered(struct controller_call *call, struct bytes answer)
{
    struct auto_creation *a = CONTAINER_OF(call, struct auto_creation, call);
    struct create_topics_response out;

    if (!controller_answer(&a->arena, API_CREATE_TOPICS, answer, &out)) {
        log_warn("automatic creation of topics failed",
                 "first=%.*s reason=\"no controller is reachable\"", BYTES_ARG(a->first->name));
        out.topics.len = 0;
    }
    for (int32_t i = 0; i < out.topics.len; i++) {
        log_refused(out.topics.at[i].name, out.topics.at[i].error_code,
                    out.topics.at[i].error_message);
    }
    auto_creation_free(call->core, a);
}

/* False: no memory. */
static bool ask_controller(struct core *on, struct auto_creation *a)
{
    struct create_topics_request in;
    int32_t count = 0;

    create_topics_request_init(&in);
    for (const struct auto_topic *t = a->first; t != NULL; t = t->next) {
        count++;
    }
    in.topics = create_topics_request_topics_new(&a->arena, count);
    count = 0;
    for (const struct auto_topic *t = a->first; t != NULL && count < in.topics.len; t = t->next) {
        in.topics.at[count++] = wish_of(on->image, on->config, t->name, &a->arena);
    }
    a->call.frame = controller_frame(&a->arena, API_CREATE_TOPICS, &in);
    if (a->call.frame.at == NULL) {
        return false;
    }
    a->call.done = controller_answered;
    controller_call_start(on, &a->call);
    return true;
}

static void depart(struct core *on, struct message *m)
{
    struct auto_creation *a = CONTAINER_OF(m, struct auto_creation, change.message);

    a->gone = true;
    if (a->first == NULL) {
        auto_creation_free(on, a); /* there was no memory for its first name */
    } else if (controller_is_elsewhere(on)) {
        if (!ask_controller(on, a)) {
            auto_creation_free(on, a);
        }
    } else {
        metadata_submit(on, &a->change);
    }
}

/* The change that names are added to; NULL: no memory. */
static struct auto_creation *open_creation(struct core *c)
{
    struct list_link *last = list_last(&c->auto_creations);
    struct auto_creation *a = last == NULL ? NULL : CONTAINER_OF(last, struct auto_creation, link);

    if (a != NULL && !a->gone) {
        return a;
    }
    a = mem_zalloc(1, sizeof(*a));
    if (a == NULL) {
        return NULL;
    }
    arena_init(&a->arena, AUTO_CREATE_ARENA_BYTES);
    a->change.decide = decide_auto_create;
    a->change.done = created;
    a->change.message.run = depart;
    list_add_last(&c->auto_creations, &a->link);
    core_later(c, &a->change.message);
    return a;
}

static bool is_named(const struct map_link *link, const void *name)
{
    return bytes_equal(CONTAINER_OF(link, const struct auto_topic, link)->name,
                       *(const struct bytes *)name);
}

void topic_auto_create(struct core *c, struct bytes name)
{
    if (c->auto_seed == 0) {
        c->auto_seed = env_random(c->env) | 1; /* clients choose the names */
    }
    uint64_t hash = bytes_hash(name, c->auto_seed);
    if (c->auto_topics.len >= AUTO_CREATE_PENDING_MAX ||
        map_find(&c->auto_topics, hash, is_named, &name) != NULL) {
        return;
    }
    struct auto_creation *a = open_creation(c);
    struct auto_topic *t = a == NULL ? NULL : ARENA_NEW(&a->arena, struct auto_topic);
    if (t == NULL || (t->name = arena_copy(&a->arena, name)).at == NULL) {
        return;
    }
    map_add(&c->auto_topics, hash, &t->link);
    if (a->last == NULL) {
        a->first = t;
    } else {
        a->last->next = t;
    }
    a->last = t;
}

void internal_topic_create(struct core *c, struct bytes name)
{
    if (c->image != NULL && image_topic_by_name(c->image, name) == NULL) {
        topic_auto_create(c, name);
    }
}

void auto_creations_free(struct core *c)
{
    while (!list_empty(&c->auto_creations)) {
        auto_creation_free(
            c, CONTAINER_OF(list_first(&c->auto_creations), struct auto_creation, link));
    }
    map_deinit(&c->auto_topics);
}
