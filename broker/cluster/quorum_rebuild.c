/* broker/cluster/quorum_rebuild.c: reads the metadata through a node that is opened but never started.
 *
 * WHY      The newest records may be only in a journal, so the directory is opened as at startup. It is closed as after a failed
 *          startup, which leaves the journals for the real one.
 */
#include "broker/cluster/quorum_rebuild.h"

#include "base/mem.h"
#include "broker/cluster/copy_check.h"
#include "broker/cluster/replaced_logs.h"
#include "broker/config/config.h"
#include "broker/metadata/metadata_internal.h"
#include "broker/metadata/metadata_rebuild.h"
#include "broker/node_life.h"
#include "broker/peers/quorum_term.h"
#include "storage/store.h"

enum { MEMORY_BYTES = 256 << 20, LOG_MEMORY_BYTES = 64 << 20 };

struct quorum_rebuild {
    struct config *config;
    struct node *node;
    struct identity id;
    uint32_t highest_term;
    struct quorum_rebuild_plan plan;
};

static enum err open_store(struct node *n)
{
    struct core *c = n->cores[0];

    TRY(env_lane_new(n->env, "read", 1, &n->read_lane));
    TRY(env_lane_new(n->env, "slow", 1, &n->slow_lane));
    enum err e = store_recover(n->env, n->data_dir, &n->recovery);
    if (e == ERR_EXISTS) {
        return fail(e, "a broker is using %s: stop it first", n->data_dir);
    }
    TRY(e);
    return store_new(&(struct store_config){.env = n->env,
                                            .home = c->poller,
                                            .data_dir = n->data_dir,
                                            .memory_bytes_max = LOG_MEMORY_BYTES,
                                            .recovery = n->recovery,
                                            .read_lane = n->read_lane,
                                            .slow_lane = n->slow_lane},
                     &c->store);
}

static bool has_replica(const struct image_partition *p, int32_t node)
{
    for (int32_t i = 0; i < p->replica_count; i++) {
        if (p->replicas[i] == node) {
            return true;
        }
    }
    return false;
}

static void describe(struct quorum_rebuild *r, const struct metadata_survey *survey)
{
    const struct image *image = survey->image;
    const struct image_broker *own = image_broker_find(image, r->id.node_id);
    struct replica_member members[REPLICA_COUNT_MAX];
    bool settled;
    int count = replica_members(&r->node->cores[0]->metadata->replica, members, &settled);

    r->plan = (struct quorum_rebuild_plan){.node = r->id.node_id,
                                           .cluster_id = r->id.cluster_id,
                                           .last_term = survey->last_term,
                                           .end_offset = image_version(image),
                                           .committed_offset = survey->committed_offset,
                                           .topic_count = image_topic_count(image),
                                           .partition_count = image_partition_count(image),
                                           .is_upgrading = !image_allows(image, FEATURE_LEVEL_5),
                                           .is_broker_only = own != NULL && own->never_controls};
    for (int i = 0; i < count; i++) {
        if (members[i].voter) {
            r->plan.voters[r->plan.voter_count++] = replica_node(members[i].id);
        }
    }
    for (int32_t i = 0; i < image_topic_count(image); i++) {
        const struct image_topic *t = image_topic_at(image, i);

        for (int32_t k = 0; k < t->partition_count; k++) {
            r->plan.partitions_elsewhere += !has_replica(&t->partitions[k], r->id.node_id);
        }
    }
}

/* Reads the directory's metadata. The calling thread must be acting as core 0 (core_act_as()). */
static enum err read_metadata(struct quorum_rebuild *r)
{
    struct node *n = r->node;
    struct metadata_survey survey;

    TRY(open_store(n));
    /* Read meta.properties again, now that the directory is locked. */
    TRY(identity_read(n->env, n->data_dir, &r->id));
    TRY(replaced_logs_mark(n, r->id.inventory, NULL));
    TRY(copy_check_end(n->env, n->data_dir, &r->id, COPY_NONE));
    n->broker_id = r->id.node_id;
    n->directory_id = r->id.directory_id;
    TRY(metadata_open_log(n->cores[0]));
    TRY(metadata_survey(n->cores[0]->metadata, &survey));
    r->highest_term = MAX(survey.highest_term, r->id.quorum_term);
    describe(r, &survey);
    image_unref(survey.image);
    return OK;
}

static enum err open_node(struct quorum_rebuild *r, struct env *env, const char *data_dir)
{
    enum err e = identity_read(
        env, data_dir,
        &r->id); /* checks that this is a data directory before anything is created in it */

    if (e == ERR_NOT_FOUND) {
        return fail(e, "%s is not a data directory: it has no meta.properties", data_dir);
    }
    TRY(e);
    if (r->id.starts == 0) {
        return fail(ERR_USAGE, "%s belongs to a single node, which has no quorum to rebuild",
                    data_dir);
    }
    enum copy_kind kind;

    TRY(copy_check_if_copied(env, data_dir, &r->id, &kind));
    TRY(copy_check_accept(env, data_dir, &r->id, kind));
    TRY(config_new(&r->config));
    TRY(node_new(&(struct node_options){.env = env,
                                        .config = r->config,
                                        .data_dir = bytes_of(data_dir),
                                        .core_count = 1,
                                        .memory_bytes = MEMORY_BYTES},
                 &r->node));
    TRY(core_init(r->node->cores[0], r->node->cores, 1));
    (void)core_act_as(r->node->cores[0]);
    e = read_metadata(r);
    (void)core_act_as(NULL);
    return e;
}

enum err quorum_rebuild_open(struct env *env, const char *data_dir, struct quorum_rebuild **out)
{
    struct quorum_rebuild *r = mem_zalloc(1, sizeof(*r));

    if (r == NULL) {
        return fail(ERR_NOMEM, "no memory to read the metadata");
    }
    enum err e = open_node(r, env, data_dir);
    if (e != OK) {
        quorum_rebuild_close(r);
        return e;
    }
    *out = r;
    return OK;
}

const struct quorum_rebuild_plan *quorum_rebuild_plan(const struct quorum_rebuild *r)
{
    return &r->plan;
}

enum err quorum_rebuild_commit(struct quorum_rebuild *r)
{
    struct env *env = r->node->env;
    struct identity next = r->id;

    if (quorum_generation(r->highest_term) >= QUORUM_GENERATION_MAX) {
        return fail(ERR_LIMIT, "a quorum can be rebuilt at most %d times", QUORUM_GENERATION_MAX);
    }
    next.quorum_term = quorum_term_after(r->highest_term, env_random(env));
    next.is_quorum_source = true;
    return identity_write(env, r->node->data_dir, &next);
}

void quorum_rebuild_close(struct quorum_rebuild *r)
{
    if (r != NULL) {
        node_free(r->node);
        config_free(r->config);
        mem_free(r);
    }
}
