/* tests/sim/everything/applied_file.c: a file changes now and then, and `weir apply --prune` runs, and is often killed halfway.
 *
 * Revision N has the topic git-kept with a retention that grows with N, the topic git-N, and with logins an ACL for that topic.
 * From feature level 7 it also has a queue, a quota and with logins a user, all named git-N, and version N of a schema.
 * In the middle of some runs, someone raises the retention above the file's.
 *
 * CHECKED  git-kept is never replaced, and a file that lowers its retention is never accepted. At level 8 its retention never
 *          falls. In the end the cluster has exactly the last revision, and a dry run agrees. The other parts check that pruning has
 *          spared what is theirs.
 */
#include "base/env_linux_memory_file.h"
#include "base/text.h"
#include "broker/image/config_digest.h"
#include "broker/image/schema_store.h"
#include "broker/security/acl_index.h"
#include "broker/security/quota_rules.h"
#include "broker/security/scram_users.h"
#include "schema/incremental_alter_configs.h"
#include "tests/sim/command.h"
#include "tests/sim/everything/replicas.h"

#define KEPT BYTES("git-kept")

enum {
    RUN_PERCENT = 10,
    KILL_PERCENT = 40,
    LOWER_PERCENT = 25,
    RIVAL_PERCENT = 50,
    REVISIONS_MAX = 5,
    REQUESTS_MAX = 90
};
enum { HOUR_MS = 3600 * 1000, TRIES_MAX = 60, BYTE_RATE = 123456, SCRAM_SHA_256_TYPE = 1 };

struct applied_file {
    struct world *world;
    struct command how;
    int revision;
    struct uuid kept_id;
    bool is_guarded; /* every run has had compare-and-set */
    bool has_rival;  /* someone is about to change the retention */
    int64_t seen_version, seen_retention_ms;
};

static bool has_level(const struct world *w, enum feature_level level)
{
    const struct image *image = replicas_image(w);

    return image != NULL && image_allows(image, level);
}

/* A link may have copied users and quotas, so pruning them is refused. */
static bool may_have_link(const struct world *w)
{
    return world_has(w, "links") || world_has(w, "standby");
}

static const char *pruned_kinds(struct world *w)
{
    const bool has_logins = world_has(w, "logins"), has_all = has_level(w, FEATURE_LEVEL_7);

    return world_text(w, "settings%s%s%s", has_all ? ",topics,queues" : "",
                      has_logins ? ",acls" : "",
                      !has_all || may_have_link(w) ? ""
                      : has_logins                 ? ",quotas,users"
                                                   : ",quotas");
}

static const char *later_sections(struct world *w, int n, int password_file)
{
    return world_text(
        w,
        "queues: [{name: git-%d, topics: git-kept,\n"
        "  config: {weir.share.ttl.ms: %d, errors.deadletterqueue.topic.name: ''}}]\n"
        "quotas: [{user: git-%d, producer_byte_rate: %d}]\n"
        "schemas: [{subject: git, compatibility: NONE,\n"
        "  schema: '{\"type\":\"fixed\",\"name\":\"git%d\",\"size\":1}'}]\n"
        "%susers: [{name: git-%d, mechanisms: [SCRAM-SHA-256], password_file: /proc/self/fd/%d}]\n",
        n, HOUR_MS, n, BYTE_RATE, n, world_has(w, "logins") ? "" : "# ", n, password_file);
}

/* A reassignment may have changed the replication factor of an existing topic, and `weir apply` refuses to change it back. */
static const char *replicas_of(struct world *w, int revision)
{
    const struct image *image = replicas_image(w);
    const bool may_differ =
        world_has(w, "reassignments") && image != NULL &&
        image_topic_by_name(image, bytes_of(world_text(w, "git-%d", revision))) != NULL;

    return may_differ ? "" : world_text(w, ", replicas: %d", w->replicas);
}

static struct command_result apply(struct world *w, const struct applied_file *a, int retention_ms,
                                   const char *options)
{
    const bool needs_option =
        retention_ms > HOUR_MS && !a->is_guarded && !has_level(w, FEATURE_LEVEL_8);
    int file = -1, password = -1;

    ASSERT(env_linux_memory_file(BYTES("password"), &password) == OK);
    const char *text = world_text(
        w,
        "keep: ['[!gUu]*', 'g[!i]*', 'u[!s]*', '?ser?[!g]*', 'User:g[!i]*']\n"
        "topics:\n"
        "- {name: git-kept, partitions: 1, %s config: {retention.ms: %d}}\n"
        "- {name: git-%d, partitions: 1%s}\n"
        "%sacls: [{principal: git, topic: git-%d, operations: Read}]\n%s...\n",
        uuid_is_zero(a->kept_id) ? world_text(w, "replicas: %d,", w->replicas) : "", retention_ms,
        a->revision, replicas_of(w, a->revision), world_has(w, "logins") ? "" : "# ", a->revision,
        has_level(w, FEATURE_LEVEL_7) ? later_sections(w, a->revision, password) : "");

    ASSERT(env_linux_memory_file(bytes_of(text), &file) == OK);
    const struct command_result r =
        command_run(&a->how, "apply /proc/self/fd/%d --prune %s %s %s --timeout 2 -b %s", file,
                    pruned_kinds(w), needs_option ? "--accept-loss" : "", options,
                    w->cluster.voters[world_any_broker(w)].at.host);

    env_linux_memory_file_close(file);
    env_linux_memory_file_close(password);
    return r;
}

static void set_up(struct world *w, void *state)
{
    struct applied_file *a = state;
    struct command_result r;

    a->how = (struct command){.machine = sim_node_add(w->sim, "10.0.6.61"),
                              .arena = &w->scratch,
                              .context = a,
                              .user = world_user(w, WORLD_ADMIN)};
    a->world = w;
    a->revision = 1;
    for (int tries = 0; (r = apply(w, a, HOUR_MS, "")).status != 0; tries++) {
        SCENARIO_CHECK(tries < TRIES_MAX, "the first revision cannot be applied: %s", r.err);
        sim_run_for(w->sim, SECOND_US);
    }
    const struct image_topic *kept = image_topic_by_name(replicas_image(w), KEPT);

    SCENARIO_CHECK(kept != NULL, "apply succeeded without creating its topic");
    a->kept_id = kept->id;
    a->is_guarded = has_level(w, FEATURE_LEVEL_8);
}

static void check_kept(struct world *w, void *state)
{
    struct applied_file *a = state;
    const struct image *image = replicas_image(w);
    const struct image_topic *kept = image == NULL ? NULL : image_topic_by_name(image, KEPT);

    SCENARIO_CHECK(kept == NULL ||
                       (uuid_equal(kept->id, a->kept_id) && kept->settings.retention_ms >= HOUR_MS),
                   "git-kept was replaced, or has lost its retention");
    if (kept != NULL && a->is_guarded && image_version(image) > a->seen_version) {
        SCENARIO_CHECK(kept->settings.retention_ms >= a->seen_retention_ms,
                       "a run has overwritten a raised retention");
        a->seen_version = image_version(image);
        a->seen_retention_ms = kept->settings.retention_ms;
    }
}

/* Between the retentions of this revision and the next. */
static int raised_ms(const struct applied_file *a)
{
    return a->revision * HOUR_MS + HOUR_MS / 2;
}

/* Raises the retention once the run has created its topic, which is after its checks. The digest stops a request that arrives late. */
static void interfere(void *context, uint32_t number)
{
    struct applied_file *a = context;
    struct world *w = a->world;
    const struct image *image = replicas_image(w);
    const struct image_topic *kept = image == NULL ? NULL : image_topic_by_name(image, KEPT);

    (void)number;
    check_kept(w, a);
    if (kept == NULL || !a->has_rival ||
        image_topic_by_name(image, bytes_of(world_text(w, "git-%d", a->revision))) == NULL) {
        return;
    }
    struct incremental_alter_configs_request_config setting = {
        .name = BYTES("retention.ms"), .value = bytes_of(world_text(w, "%d", raised_ms(a)))};
    struct incremental_alter_configs_request_resource topic = {
        .resource_type = RESOURCE_TOPIC,
        .resource_name = KEPT,
        .configs = {&setting, 1},
        .weir_expected_digest = config_digest(
            image, RESOURCE_TOPIC, KEPT, (struct own_configs){kept->configs, kept->config_count})};
    const struct incremental_alter_configs_request rq = {.resources = {&topic, 1}};
    struct incremental_alter_configs_response rs;

    a->has_rival = false;
    (void)script_try(w->admin, world_any_broker(w), API_INCREMENTAL_ALTER_CONFIGS, &rq, &rs);
    check_kept(w, a);
}

static void act(struct world *w, void *state)
{
    struct applied_file *a = state;

    if (a->revision == REVISIONS_MAX || !world_chance(w, RUN_PERCENT)) {
        return;
    }
    const bool lowers = world_chance(w, LOWER_PERCENT);

    a->revision++;
    a->has_rival = a->is_guarded && world_chance(w, RIVAL_PERCENT);
    a->how.on_request = interfere;
    a->how.dies_at = world_chance(w, KILL_PERCENT) ? 1 + (uint32_t)world_below(w, REQUESTS_MAX) : 0;
    const struct command_result r = apply(w, a, lowers ? 1 : a->revision * HOUR_MS, "");

    a->how.dies_at = 0;
    a->how.on_request = NULL;
    SCENARIO_CHECK(!lowers || r.status != 0, "a lower retention was accepted: %s", r.out);
    check_kept(w, a);
}

static bool has_schema(struct world *w, const struct applied_file *a, const struct image *image)
{
    const struct schema_store *store = image_schemas(image);
    const struct schema_range versions = schema_store_versions(store, BYTES("git"));
    struct stored_schema schema;

    SCENARIO_CHECK(versions.end - versions.first <= a->revision, "a schema was registered twice");
    for (int32_t i = versions.first; i < versions.end; i++) {
        if (schema_store_schema(store, SCHEMA_DEFAULT_CONTEXT, schema_store_version_at(store, i).id,
                                &schema) &&
            text_contains(schema.text, world_text(w, "git%d", a->revision))) {
            return true;
        }
    }
    return false;
}

static bool has_users_and_quotas(struct world *w, const struct applied_file *a,
                                 const struct image *image)
{
    for (int n = may_have_link(w) ? a->revision : 1; n <= a->revision; n++) {
        const struct bytes name = bytes_of(world_text(w, "git-%d", n));
        const bool has_user = scram_user_stored(image, name, SCRAM_SHA_256_TYPE) != NULL;
        const bool has_quota =
            (int64_t)quota_of_client(image, QUOTA_PRODUCE, name, name).rate == BYTE_RATE;

        if (has_quota != (n == a->revision) || has_user != (has_quota && world_has(w, "logins"))) {
            return false;
        }
    }
    return true;
}

/* Runs the world, so `image` is invalid afterwards. */
static bool has_queue(struct world *w, const struct applied_file *a, const struct image *image)
{
    struct own_configs own;

    own.at = image_group_configs(image, bytes_of(world_text(w, "git-%d", a->revision)), &own.len);
    bool matches = bytes_equal(own_config(own, BYTES("weir.share.ttl.ms")),
                               bytes_of(world_text(w, "%d", HOUR_MS)));
    const struct command_result r = command_run(&a->how, "group list -o name --timeout 2 -b %s",
                                                w->cluster.voters[world_any_broker(w)].at.host);

    for (int n = 1; matches && n <= a->revision; n++) {
        matches = (strstr(r.out, world_text(w, "git-%d\n", n)) != NULL) == (n == a->revision);
    }
    return matches && r.status == 0;
}

static bool has_last_revision(struct world *w, const struct applied_file *a)
{
    const struct image *image = replicas_image(w);
    const struct image_topic *kept = image == NULL ? NULL : image_topic_by_name(image, KEPT);
    const struct acl_index *acls = kept == NULL ? NULL : acl_index_of(image);
    bool matches = acls != NULL && kept->settings.retention_ms == raised_ms(a);

    for (int n = 1; matches && n <= a->revision; n++) {
        const struct bytes name = bytes_of(world_text(w, "git-%d", n));
        const bool exists = image_topic_by_name(image, name) != NULL, is_last = n == a->revision;
        bool has_acl = false;

        for (int32_t i = 0; i < acl_index_count(acls); i++) {
            has_acl = has_acl || bytes_equal(acl_index_at(acls, i)->resource_name, name);
        }
        matches = has_acl == (is_last && world_has(w, "logins")) &&
                  (is_last ? exists : !exists || !has_level(w, FEATURE_LEVEL_7));
    }
    return matches && (!has_level(w, FEATURE_LEVEL_7) ||
                       (has_schema(w, a, image) && has_users_and_quotas(w, a, image) &&
                        has_queue(w, a, image)));
}

/* A request of a killed command may take effect after a later run. */
static const char *pending(struct world *w, void *state)
{
    const struct applied_file *a = state;
    const bool matches = has_last_revision(w, a);
    const struct command_result r = apply(w, a, raised_ms(a), matches ? "--dry-run" : "");

    return matches && r.status == 0
               ? NULL
               : world_text(w, "revision %d is not applied: %s%s", a->revision, r.out, r.err);
}

const struct part applied_file_part = {.state_bytes = sizeof(struct applied_file),
                                       .set_up = set_up,
                                       .act = act,
                                       .pending = pending,
                                       .verify = check_kept};
