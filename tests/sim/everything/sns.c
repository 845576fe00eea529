/* tests/sim/everything/sns.c: HTTP clients publish to SNS topics that fan out to queues, and run move tasks.
 *
 * CHECKED  See tests/sim/sns_model.h. Below feature level 4 nothing can be created. With logins the clients are anonymous, and have ACLs
 *          for their topics and queues only. Their Read on a topic is denied at times, which must pause its subscriptions without a loss.
 *          Queues get a second partition. If every copy has a cursor, they are also trimmed, and a RedrivePolicy changes.
 */
#include "broker/core/node.h"
#include "tests/sim/everything/acls.h"
#include "tests/sim/sns_queues.h"
#include "tests/sim/sqs_clients.h"

enum { DRAIN_SECONDS = 180, SET_UP_US = 5 * SECOND_US, DENY_PERCENT = 3, ALLOW_PERCENT = 15 };
enum { TRIM_PERCENT = 20, GROW_PERCENT = 5 };

static const struct acl denial = {"ANONYMOUS", ACL_DENY, ACL_READ, ACL_TOPIC, "sns.news"};

struct sns {
    struct sns_clients *clients;
    bool has_denials, is_denied, has_cursors, must_grow;
};

static void draw(struct world *w, void *state)
{
    ((struct sns *)state)->has_denials =
        world_has(w, "logins") && world_option(w, "sns_denials", 50);
    world_setting(w, "share.coordinator.state.topic.num.partitions", "2");
    world_setting(w, "weir.sqs.allow.anonymous", "true");
}

static void starting(struct world *w, void *state, int broker)
{
    (void)state;
    sqs_clients_configure(&w->cluster, broker);
}

static void set_up(struct world *w, void *state)
{
    static const char *const topics[] = {SNS_CLIENTS_TOPICS}, *const queues[] = {
                                                                  SNS_CLIENTS_QUEUES};

    (void)state;
    for (size_t i = 0; world_has(w, "logins") && i < COUNT_OF(topics); i++) {
        acl_set(w, &(struct acl){"ANONYMOUS", ACL_ALLOW, ACL_ALL, ACL_TOPIC, topics[i]}, true);
    }
    for (size_t i = 0; world_has(w, "logins") && i < COUNT_OF(queues); i++) {
        const char *group = world_text(w, "sqs.%s", queues[i]);

        acl_set(w, &(struct acl){"ANONYMOUS", ACL_ALLOW, ACL_ALL, ACL_GROUP, group}, true);
        acl_set(w, &(struct acl){"ANONYMOUS", ACL_ALLOW, ACL_ALL, ACL_TOPIC, queues[i]}, true);
    }
}

static bool has_api(const struct world *w)
{
    return image_allows(node_core(w->cluster.brokers[0].node, 0)->image, FEATURE_LEVEL_4);
}

/* If the level is raised later, the clients create their topics during the faults. */
static void start(struct world *w, void *state)
{
    struct sns *s = state;
    const struct image *image = node_core(w->cluster.brokers[0].node, 0)->image;

    s->has_cursors = image_allows(image, FEATURE_LEVEL_7);
    s->clients = sns_clients_new(&w->cluster, image_allows(image, FEATURE_LEVEL_5), s->has_cursors);
    if (world_has(w, "full_disks")) {
        sns_clients_expect_full_disks(s->clients);
    }
    if (has_api(w)) {
        (void)sim_run_until(w->sim, sns_clients_are_set_up, s->clients, SET_UP_US);
    }
}

static void act(struct world *w, void *state)
{
    struct sns *s = state;

    if (s->has_denials && world_chance(w, s->is_denied ? ALLOW_PERCENT : DENY_PERCENT)) {
        s->is_denied = !s->is_denied;
        (void)acl_try_set(w, &denial, s->is_denied);
    }
    if (s->has_cursors && world_chance(w, TRIM_PERCENT)) {
        static const char *const queues[] = {"all", "rare", "news.fifo"};

        sim_note(w->sim, "trim an SNS queue");
        sns_queues_trim(w->admin, s->clients, queues[world_below(w, COUNT_OF(queues))]);
    }
    if (world_chance(w, GROW_PERCENT)) {
        sim_note(w->sim, "add a partition to an SNS queue");
        s->must_grow = true;
        sns_queues_grow(w->admin, world_any_broker(w), "all");
    }
}

static void calm(struct world *w, void *state)
{
    if (((struct sns *)state)->has_denials) {
        acl_set(w, &denial, false);
    }
}

/* Also runs after verification, so that the subscriptions are tested again if a blackout
 * follows. */
static void finish(struct world *w, void *state)
{
    (void)w;
    sns_clients_finish(((struct sns *)state)->clients);
}

static const char *pending(struct world *w, void *state)
{
    struct sns *s = state;
    const char *acl = s->has_denials ? acl_pending(w, &denial, false) : NULL;

    if (acl != NULL || !has_api(w)) {
        return acl;
    }
    const struct image_topic *queue =
        image_topic_by_name(node_core(w->cluster.brokers[0].node, 0)->image, BYTES("all"));

    if (s->must_grow && queue != NULL && queue->partition_count < 2) {
        sns_queues_grow(w->admin, world_any_broker(w), "all");
        return "an SNS queue lacks its added partition";
    }
    return sns_clients_pending(s->clients);
}

static uint32_t drain_seconds(const void *state)
{
    (void)state;
    return DRAIN_SECONDS;
}

static void release(struct world *w, void *state)
{
    (void)w;
    sns_clients_free(((struct sns *)state)->clients);
}

const struct part sns_part = {.state_bytes = sizeof(struct sns),
                              .draw = draw,
                              .starting = starting,
                              .set_up = set_up,
                              .start = start,
                              .act = act,
                              .calm = calm,
                              .quiet = finish,
                              .pending = pending,
                              .pending_seconds = drain_seconds,
                              .verify = finish,
                              .free = release};
