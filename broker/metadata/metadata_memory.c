/* broker/metadata/metadata_memory.c: measures the metadata by the differences between its images.
 *
 * MEASURED tests/clients/memory_metadata_test.py fills the kind in a cgroup.
 */
#include "broker/metadata/metadata_memory.h"

#include "broker/core/node.h"
#include "broker/image/image_records.h"
#include "broker/metadata/metadata_apply.h"
#include "broker/metadata/metadata_internal.h"
#include "schema/apis.h"

enum {
    BLOCK_BYTES = 40,      /* what the allocator and the tree add to a record or a resource */
    PADDING_BYTES = 16,    /* after the key and the value of a setting */
    ACL_INDEX_BYTES = 256, /* per ACL; two indexes exist while one is rebuilt */
};

struct growth {
    enum image_record_set set; /* the set that is being compared */
    int64_t bytes;
};

static int64_t settings_bytes(const struct image_config *configs, int32_t count)
{
    size_t bytes = 0;

    for (int32_t i = 0; i < count; i++) {
        bytes += sizeof(configs[i]) + configs[i].key.len + configs[i].value.len + PADDING_BYTES;
    }
    return (int64_t)bytes;
}

static void topic_changed(void *context, const struct image_topic *old,
                          const struct image_topic *now)
{
    struct growth *g = context;

    g->bytes += now == NULL ? 0 : settings_bytes(now->configs, now->config_count);
    g->bytes -= old == NULL ? 0 : settings_bytes(old->configs, old->config_count);
}

static int64_t resource_bytes(const struct image_resource *r)
{
    return r == NULL ? 0
                     : (int64_t)(BLOCK_BYTES + sizeof(*r) + r->name.len) +
                           settings_bytes(r->configs, r->config_count);
}

static void resource_changed(void *context, const void *old, const void *now)
{
    struct growth *g = context;

    g->bytes += resource_bytes(now) - resource_bytes(old);
}

static int64_t record_bytes(enum image_record_set set, const void *record)
{
    return record == NULL ? 0
                          : (int64_t)image_record_bytes(set, record) + BLOCK_BYTES +
                                (set == RECORDS_ACL ? ACL_INDEX_BYTES : 0);
}

static void record_changed(void *context, const void *old, const void *now)
{
    struct growth *g = context;

    g->bytes += record_bytes(g->set, now) - record_bytes(g->set, old);
}

/* `old` may be NULL. */
static int64_t growth_between(const struct image *old, const struct image *now)
{
    struct growth g = {0};

    image_topics_changed(old, now, topic_changed, &g);
    image_resources_changed(old, now, resource_changed, &g);
    for (g.set = 0; g.set < RECORD_SET_COUNT; g.set++) {
        image_records_changed(old, now, g.set, record_changed, &g);
    }
    return g.bytes;
}

void metadata_memory_count(struct metadata *m)
{
    struct memory_account *a = &m->core->memory[MEMORY_METADATA];

    if (m->counted == m->draft) {
        return;
    }
    const int64_t growth = growth_between(m->counted, m->draft);

    if (growth < 0) {
        memory_release(a, (size_t)-growth);
    } else {
        memory_charge(a, (size_t)growth);
    }
    if (growth > 0 && (m->counted == NULL || !m->deciding)) {
        memory_reserve_inherit(&m->core->node->memory_reserve, a->budget);
    }
    image_unref(m->counted);
    m->counted = image_ref(m->draft);
}

/* Deletions and failovers must work on a full node. They add at most a small record per topic. */
static bool is_always_admitted(const struct request *rq)
{
    return rq->api_key == API_DELETE_TOPICS || rq->api_key == API_ALTER_MIRRORS ||
           rq->api_key == API_UPDATE_MIRRORS;
}

bool metadata_memory_admits(struct metadata *m, const struct request *rq)
{
    struct memory_account *a = &m->core->memory[MEMORY_METADATA];

    metadata_apply_flush(m->writer.applier);
    const struct image_edit *edit = metadata_writer_edit(&m->writer);

    if (image_edit_failed(edit) || is_always_admitted(rq)) {
        return true; /* the commit reports a failed edit */
    }
    const int64_t growth = growth_between(m->draft, image_edit_image(edit));
    const struct memory_claim claim = {
        .growth = GROWTH_ENTRY,
        .bytes = (size_t)MAX(growth, (int64_t)0),
        .client_id = rq->client_id.len > 0 ? rq->client_id : bytes_of(rq->caller.peer.host),
        .host = bytes_of(rq->caller.peer.host),
        .port = rq->caller.peer.port};

    metadata_memory_count(m);
    memory_user_adds(a, MEMORY_USER_CLIENT, claim.client_id, claim.bytes);
    return memory_reserve_admits(&m->core->node->memory_reserve, a, &claim);
}
