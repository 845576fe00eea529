/* tests/sim/everything/access.c: no record reaches a user who may not read its topic, by any route.
 *
 * Eve may describe two topics. Her Read on "secrets" comes and goes, and she never has it on "vault". She fetches them from any
 * replica, and through share groups. She also reads the dead letters of her own group and of one that the admin has configured.
 * Both groups copy every record that expires.
 *
 * CHECKED  She sees a record only if she may have had Read at some time since it was written; in a direct response, at some time
 *          since the request was sent.
 * MODEL    She may have Read from when a grant is sent until a later revocation has reached every core of every broker. A node that
 *          is cut off enforces the ACLs that it last saw. A grant without an answer may take effect at any later time.
 */
#include "tests/sim/everything/acls.h"
#include "tests/sim/everything/replicas.h"

#define SECRET_PREFIX "secret:"

enum { CHANGE_PERCENT = 12, JOIN_PERCENT = 20, TTL_MS = 200 };
enum { SECRETS, VAULT, ROUTES };

static const struct route {
    const char *topic, *group, *dead_topic;
} routes[ROUTES] = {
    [SECRETS] = {"secrets", "eves", "dlq.eve"}, [VAULT] = {"vault", "staff", "dlq.staff"}};

struct access {
    struct world *world;
    struct script_client *eve;
    bool uses_deny;  /* Read is revoked by adding a denial, instead of removing the permission */
    bool is_granted; /* the last request granted Read */
    bool has_open_grant;
    int64_t revoked_version; /* metadata version of the confirmed revocation; 0: none is pending */
    /* Eve may have had Read on "secrets" until this time; UINT64_MAX if she may still have it */
    uint64_t read_until_us;
    bool is_configured[ROUTES];
    int64_t dead_end[ROUTES];
    /* The read under way. */
    int route;
    uint64_t asked_us; /* 0 when reading dead letters */
};

static const struct acl permission = {"eve", ACL_ALLOW, ACL_READ, ACL_TOPIC, "secrets"};
static const struct acl denial = {"eve", ACL_DENY, ACL_READ, ACL_TOPIC, "secrets"};

static void draw(struct world *w, void *state)
{
    struct access *a = state;

    a->world = w;
    a->uses_deny = world_option(w, "revoke_by_deny", 50);
    world_setting(w, "share.coordinator.state.topic.num.partitions", "2");
}

static void set_up(struct world *w, void *state)
{
    struct access *a = state;

    for (int i = 0; i < ROUTES; i++) {
        const struct route *r = &routes[i];

        script_create(w->admin,
                      &(struct script_topic){r->topic, 1, {2, 1, 0}, w->replicas, {NULL}});
        script_create(w->admin,
                      &(struct script_topic){r->dead_topic,
                                             1,
                                             {1, 0, 2},
                                             w->replicas,
                                             {"errors.deadletterqueue.group.enable", "true"}});
        acl_set(w, &(struct acl){"eve", ACL_ALLOW, ACL_DESCRIBE, ACL_TOPIC, r->topic}, true);
        acl_set(w, &(struct acl){"eve", ACL_ALLOW, ACL_ALL, ACL_TOPIC, r->dead_topic}, true);
        acl_set(
            w,
            &(struct acl){"eve", ACL_ALLOW, i == SECRETS ? ACL_ALL : ACL_READ, ACL_GROUP, r->group},
            true);
    }
    if (a->uses_deny) {
        acl_set(w, &denial, true);
        acl_set(w, &permission, true);
    }
    a->eve = world_client(w, "10.0.5.3", "eve");
}

/* ---- the model ---- */

static void change_right(struct world *w, struct access *a)
{
    a->is_granted = !a->is_granted;
    if (a->is_granted) {
        a->read_until_us = UINT64_MAX;
        a->revoked_version = 0;
    }
    bool is_confirmed = a->uses_deny ? acl_try_set(w, &denial, !a->is_granted)
                                     : acl_try_set(w, &permission, a->is_granted);

    if (a->is_granted) {
        a->has_open_grant = a->has_open_grant || !is_confirmed;
    } else if (!is_confirmed) {
        a->is_granted = true;
    } else if (!a->has_open_grant && replicas_image(w) != NULL) {
        a->revoked_version = image_version(replicas_image(w));
    }
}

static void follow_revocation(struct world *w, struct access *a)
{
    if (a->revoked_version != 0 && replicas_have_metadata(w, a->revoked_version)) {
        a->read_until_us = sim_now(w->sim);
        a->revoked_version = 0;
    }
}

static void take(void *context, const struct script_record *r)
{
    const struct access *a = context;
    const uint64_t read_until_us = a->route == SECRETS ? a->read_until_us : 0;
    int64_t written_us;

    if (!bytes_starts_with(r->value, BYTES(SECRET_PREFIX))) {
        return;
    }
    ASSERT(bytes_to_i64(bytes_slice(r->value, strlen(SECRET_PREFIX), r->value.len), &written_us) ==
           OK);
    SCENARIO_CHECK(MAX((uint64_t)written_us, a->asked_us) <= read_until_us,
                   "a user without Read gets a record of %s %s: written at %" PRId64
                   " ms, Read until %" PRIu64 " ms",
                   routes[a->route].topic, a->asked_us == 0 ? "as a dead letter" : "directly",
                   written_us / MS_US, read_until_us / MS_US);
}

/* ---- what Eve does ---- */

/* Groups that were configured below level 2 have no owner, and their dead letters are not authorised. */
static void configure(struct world *w, struct access *a, int route)
{
    const struct route *r = &routes[route];
    const char *const settings[] = {"share.auto.offset.reset",
                                    "earliest",
                                    "weir.share.ttl.ms",
                                    world_text(w, "%d", TTL_MS),
                                    "errors.deadletterqueue.topic.name",
                                    r->dead_topic,
                                    "errors.deadletterqueue.copy.record.enable",
                                    "true",
                                    NULL};

    if (image_allows(replicas_image(w), FEATURE_LEVEL_2)) {
        a->is_configured[route] =
            script_try_set_group(route == SECRETS ? a->eve : w->admin, world_any_broker(w),
                                 r->group, settings) == KAFKA_NONE;
    }
}

static struct script_reader reader_of(struct access *a, int route, bool is_direct)
{
    a->route = route;
    a->asked_us = is_direct ? sim_now(a->world->sim) : 0;
    return (struct script_reader){.topic =
                                      is_direct ? routes[route].topic : routes[route].dead_topic,
                                  .take = take,
                                  .context = a,
                                  .next = is_direct ? 0 : a->dead_end[route]};
}

static void try_to_read(struct world *w, struct access *a, int route)
{
    struct script_reader r = reader_of(a, route, false);

    (void)script_try_fetch(a->eve, script_serving(a->eve, r.topic, 0), &r);
    a->dead_end[route] = r.next;
    r = reader_of(a, route, true);
    if (world_chance(w, 50)) {
        (void)script_try_fetch(a->eve, world_any_broker(w), &r);
    } else {
        (void)script_try_share_fetch(a->eve, routes[route].group, &r);
    }
}

static void act(struct world *w, void *state)
{
    struct access *a = state;
    const int route = (int)world_below(w, ROUTES);
    const struct batch_builder_record secret = {
        .value = bytes_of(world_text(w, SECRET_PREFIX "%" PRIu64, sim_now(w->sim)))};

    (void)script_try_produce(w->admin, routes[route].topic, 0, &secret, 1);
    follow_revocation(w, a);
    if (!a->is_configured[route]) {
        configure(w, a, route);
    } else if (world_chance(w, JOIN_PERCENT)) {
        (void)script_try_join(a->eve, w->cluster.count, routes[route].group, routes[route].topic);
    }
    try_to_read(w, a, route);
    if (world_chance(w, CHANGE_PERCENT)) {
        change_right(w, a);
    }
}

static void verify(struct world *w, void *state)
{
    struct access *a = state;

    (void)w;
    for (int route = 0; route < ROUTES; route++) {
        struct script_reader r = reader_of(a, route, false);

        script_read_all(a->eve, &r);
    }
}

/* Eve needs Read at the end. Otherwise her group's dead letters stay paused, and the health check
 * fails. */
static void quiet(struct world *w, void *state)
{
    struct access *a = state;

    verify(w, a);
    a->read_until_us = UINT64_MAX;
    acl_set(w, a->uses_deny ? &denial : &permission, !a->uses_deny);
}

static const char *pending(struct world *w, void *state)
{
    const struct access *a = state;

    return acl_pending(w, a->uses_deny ? &denial : &permission, !a->uses_deny);
}

static void release(struct world *w, void *state)
{
    (void)w;
    script_client_free(((struct access *)state)->eve);
}

const struct part access_part = {.state_bytes = sizeof(struct access),
                                 .draw = draw,
                                 .set_up = set_up,
                                 .act = act,
                                 .quiet = quiet,
                                 .pending = pending,
                                 .verify = verify,
                                 .free = release};
