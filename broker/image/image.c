/* broker/image/image.c: the immutable picture of the cluster, and how the next one is made.
 *
 * WHY      Every request needs topics and leaders, and no request may see them change half-way. So a
 *          change makes a new image that shares all it did not touch; readers need no lock.
 * FORMAT   Topics stand in trees (broker/image/image_tree.h): by name, by id, and by the name that metrics give them;
 *          brokers, and settings of brokers and groups, in one more each. A topic is one block of memory: box,
 *          partitions, replicas, configs and texts behind each other; so are a broker and the settings of one thing.
 * OWNER    Reference counts, which any core may change: this is one of the few files with atomics. The
 *          last one out frees.
 * LIMITS   A change costs what it touches times the logarithm of what there is.
 */
#include "broker/image/image.h"

#include "base/mem.h"
#include "base/sort.h"
#include "broker/image/broker_loads.h"
#include "broker/image/image_edit.h"
#include "broker/image/image_records.h"
#include "broker/image/image_tree.h"
#include "broker/image/leaders.h"
#include "broker/image/schema_store.h"
#include "broker/replica/replica_id.h"

struct topic_box {
    struct image_block block;
    struct image_topic topic;
    _Alignas(16) uint8_t data[]; /* all it points to */
};

struct resource_box {
    struct image_block block;
    struct image_resource resource;
    _Alignas(16) uint8_t data[];
};

struct broker_box {
    struct image_block block;
    struct image_broker broker;
    _Alignas(16) uint8_t data[];
};

struct image {
    atomic_uint references;
    int64_t version;
    struct bytes cluster_id;
    int32_t controller_id;
    int16_t kafka_features[KAFKA_FEATURE_COUNT], feature_level;
    struct image_tree *brokers; /* by id */
    struct image_tree *by_name, *by_id;
    struct image_tree *by_metric; /* topics with '.' or '_' in their names only */
    struct image_tree *resources;
    struct image_records *records[RECORD_SET_COUNT];
    const struct schema_store *schemas;
    int64_t partition_count;
    struct broker_loads *loads;
    bool failed; /* an edit that ran out of memory */
};

struct image_edit {
    struct image *image;
};

/* Where the next part of a box goes; with at == NULL it only counts. */
struct packer {
    uint8_t *at;
    size_t used;
};

static void *pack(struct packer *p, const void *from, size_t len)
{
    void *to = p->at == NULL ? NULL : p->at + p->used;

    if (to != NULL && len > 0) {
        memcpy(to, from, len);
    }
    p->used = (p->used + len + 15) & ~(size_t)15;
    return to;
}

static struct bytes pack_bytes(struct packer *p, struct bytes b)
{
    return b.at == NULL ? BYTES_NULL : (struct bytes){pack(p, b.at, b.len), b.len};
}

static const struct image_config *pack_configs(struct packer *p, const struct image_config *from,
                                               int32_t count)
{
    struct image_config *to = pack(p, from, (size_t)count * sizeof(*from));

    for (int32_t i = 0; i < count; i++) {
        struct bytes key = pack_bytes(p, from[i].key);
        struct bytes value = pack_bytes(p, from[i].value);
        if (to != NULL) {
            to[i] = (struct image_config){key, value};
        }
    }
    return to;
}

static void pack_topic(struct packer *p, const struct image_topic *from, struct image_topic *to)
{
    size_t partitions_bytes = (size_t)from->partition_count * sizeof(*from->partitions);
    struct image_partition *partitions = pack(p, from->partitions, partitions_bytes);

    *to = *from;
    to->name = pack_bytes(p, from->name);
    to->partitions = partitions;
    for (int32_t i = 0; i < from->partition_count; i++) {
        const struct image_partition *f = &from->partitions[i];
        const int32_t *replicas =
            pack(p, f->replicas, (size_t)f->replica_count * sizeof(*f->replicas));
        const struct image_membership *memberships =
            f->memberships == NULL
                ? NULL
                : pack(p, f->memberships, (size_t)f->replica_count * sizeof(*f->memberships));
        if (partitions != NULL) {
            partitions[i].replicas = replicas;
            partitions[i].memberships = memberships;
        }
    }
    to->configs = pack_configs(p, from->configs, from->config_count);
}

uint64_t image_replica_id(const struct image_partition *p, int32_t at)
{
    return replica_id_make(p->replicas[at], p->memberships == NULL ? 0 : p->memberships[at].nonce);
}

bool image_replica_joins(const struct image_partition *p, int32_t at)
{
    return p->memberships != NULL && p->memberships[at].joins;
}

bool image_replica_leaves(const struct image_partition *p, int32_t at)
{
    return p->memberships != NULL && p->memberships[at].leaves;
}

static void block_begin(struct image_block *b, void (*end)(struct image_block *b))
{
    atomic_init(&b->references, 1);
    b->end = end;
}

static void topic_end(struct image_block *b)
{
    leaders_unref(CONTAINER_OF(b, struct topic_box, block)->topic.leaders);
}

/* Without leaders. */
static struct topic_box *box_new(const struct image_topic *topic)
{
    struct packer count = {0};
    struct image_topic unused;

    pack_topic(&count, topic, &unused);
    struct topic_box *box = mem_alloc(sizeof(*box) + count.used);
    if (box == NULL) {
        return NULL;
    }
    struct packer fill = {.at = box->data};
    pack_topic(&fill, topic, &box->topic);
    box->topic.leaders = NULL;
    ASSERT(fill.used == count.used);
    block_begin(&box->block, topic_end);
    return box;
}

static void pack_resource(struct packer *p, const struct image_resource *from,
                          struct image_resource *to)
{
    *to = *from;
    to->name = pack_bytes(p, from->name);
    to->configs = pack_configs(p, from->configs, from->config_count);
}

static struct resource_box *resource_box_new(const struct image_resource *resource)
{
    struct packer count = {0};
    struct image_resource unused;

    pack_resource(&count, resource, &unused);
    struct resource_box *box = mem_alloc(sizeof(*box) + count.used);
    if (box == NULL) {
        return NULL;
    }
    struct packer fill = {.at = box->data};
    pack_resource(&fill, resource, &box->resource);
    ASSERT(fill.used == count.used);
    block_begin(&box->block, NULL);
    return box;
}

static void pack_broker(struct packer *p, const struct image_broker *from, struct image_broker *to)
{
    struct image_endpoint *endpoints =
        pack(p, from->endpoints, (size_t)from->endpoint_count * sizeof(*endpoints));

    *to = *from;
    to->rack = pack_bytes(p, from->rack);
    to->endpoints = endpoints;
    for (int32_t i = 0; i < from->endpoint_count; i++) {
        struct bytes listener = pack_bytes(p, from->endpoints[i].listener);
        struct bytes host = pack_bytes(p, from->endpoints[i].host);
        if (endpoints != NULL) {
            endpoints[i].listener = listener;
            endpoints[i].host = host;
        }
    }
}

static struct broker_box *broker_box_new(const struct image_broker *broker)
{
    struct packer count = {0};
    struct image_broker unused;

    pack_broker(&count, broker, &unused);
    struct broker_box *box = mem_alloc(sizeof(*box) + count.used);
    if (box == NULL) {
        return NULL;
    }
    struct packer fill = {.at = box->data};
    pack_broker(&fill, broker, &box->broker);
    ASSERT(fill.used == count.used);
    block_begin(&box->block, NULL);
    return box;
}

/* ---- orders ---- */

static const struct image_topic *topic_of(const struct image_block *b)
{
    return &CONTAINER_OF(b, const struct topic_box, block)->topic;
}

static const struct image_resource *resource_of(const struct image_block *b)
{
    return &CONTAINER_OF(b, const struct resource_box, block)->resource;
}

/* NULL stays NULL. */
static const struct image_topic *found_topic(const struct image_block *b)
{
    return b == NULL ? NULL : topic_of(b);
}

static const void *name_key(const struct image_block *b)
{
    return &topic_of(b)->name;
}

static int name_compare(const struct image_block *b, const void *key)
{
    return bytes_compare(topic_of(b)->name, *(const struct bytes *)key);
}

static const void *id_key(const struct image_block *b)
{
    return &topic_of(b)->id;
}

static int id_compare(const struct image_block *b, const void *key)
{
    return uuid_compare(topic_of(b)->id, *(const struct uuid *)key);
}

/* Names of metrics have underscores where topics have dots. */
static int metric_compare(const struct image_block *b, const void *key)
{
    const struct bytes x = topic_of(b)->name, y = *(const struct bytes *)key;

    for (size_t i = 0; i < MIN(x.len, y.len); i++) {
        int p = x.at[i] == '.' ? '_' : x.at[i], q = y.at[i] == '.' ? '_' : y.at[i];
        if (p != q) {
            return p - q;
        }
    }
    return COMPARE(x.len, y.len);
}

static int metric_and_name_compare(const struct image_block *b, const void *key)
{
    int c = metric_compare(b, key);

    return c != 0 ? c : name_compare(b, key);
}

static const void *resource_key(const struct image_block *b)
{
    return resource_of(b);
}

static int resource_compare(const struct image_block *b, const void *key)
{
    const struct image_resource *x = resource_of(b), *y = key;

    return x->type != y->type ? x->type - y->type : bytes_compare(x->name, y->name);
}

static const struct image_broker *broker_of(const struct image_block *b)
{
    return &CONTAINER_OF(b, const struct broker_box, block)->broker;
}

static const void *broker_key(const struct image_block *b)
{
    return &broker_of(b)->id;
}

static int broker_compare(const struct image_block *b, const void *key)
{
    int32_t x = broker_of(b)->id, y = *(const int32_t *)key;

    return COMPARE(x, y);
}

static const struct image_order by_name = {name_key, name_compare};
static const struct image_order by_id = {id_key, id_compare};
static const struct image_order by_metric = {name_key, metric_and_name_compare};
static const struct image_order by_resource = {resource_key, resource_compare};
static const struct image_order by_broker = {broker_key, broker_compare};

static bool has_metric_name(struct bytes name)
{
    return bytes_find(name, '.') >= 0 || bytes_find(name, '_') >= 0;
}

/* ---- images ---- */

const struct image *image_ref(const struct image *i)
{
    struct image *own = (struct image *)(uintptr_t)i;

    atomic_fetch_add(&own->references, 1);
    return i;
}

void image_unref(const struct image *i)
{
    struct image *own = (struct image *)(uintptr_t)i;

    if (own == NULL || atomic_fetch_sub(&own->references, 1) > 1) {
        return;
    }
    image_tree_unref(own->by_name);
    image_tree_unref(own->by_id);
    image_tree_unref(own->by_metric);
    image_tree_unref(own->resources);
    image_tree_unref(own->brokers);
    for (int set = 0; set < RECORD_SET_COUNT; set++) {
        image_records_unref(own->records[set]);
    }
    schema_store_unref(own->schemas);
    mem_free(own->loads);
    mem_free((void *)(uintptr_t)own->cluster_id.at);
    mem_free(own);
}

int64_t image_version(const struct image *i)
{
    return i->version;
}

struct bytes image_cluster_id(const struct image *i)
{
    return i->cluster_id;
}

int32_t image_controller_id(const struct image *i)
{
    return i->controller_id;
}

int16_t image_kafka_feature(const struct image *i, enum kafka_feature feature)
{
    return i->kafka_features[feature];
}

int16_t image_feature_level(const struct image *i)
{
    return i->feature_level;
}

int32_t image_broker_count(const struct image *i)
{
    return image_tree_count(i->brokers);
}

const struct image_broker *image_broker_at(const struct image *i, int32_t at)
{
    return broker_of(image_tree_at(i->brokers, at));
}

int32_t image_host_count(const struct image *i)
{
    int32_t count = 0;

    for (int32_t at = 0; at < image_broker_count(i); at++) {
        count += !image_broker_at(i, at)->only_controls;
    }
    return count;
}

const struct image_broker *image_broker_find(const struct image *i, int32_t id)
{
    const struct image_block *b = image_tree_find(i->brokers, &by_broker, &id);

    return b == NULL ? NULL : broker_of(b);
}

const struct image_endpoint *image_broker_endpoint(const struct image_broker *b,
                                                   struct bytes listener)
{
    for (int32_t i = 0; i < b->endpoint_count; i++) {
        if (bytes_equal(b->endpoints[i].listener, listener)) {
            return &b->endpoints[i];
        }
    }
    return NULL;
}

int32_t image_topic_count(const struct image *i)
{
    return image_tree_count(i->by_name);
}

int64_t image_partition_count(const struct image *i)
{
    return i->partition_count;
}

const struct broker_loads *image_broker_loads(const struct image *i)
{
    return i->loads;
}

const struct image_topic *image_topic_at(const struct image *i, int32_t at)
{
    return topic_of(image_tree_at(i->by_name, at));
}

int32_t image_topic_lower_bound(const struct image *i, struct bytes name)
{
    return image_tree_lower_bound(i->by_name, &by_name, &name);
}

const struct image_topic *image_topic_by_name(const struct image *i, struct bytes name)
{
    return found_topic(image_tree_find(i->by_name, &by_name, &name));
}

const struct image_topic *image_topic_by_id(const struct image *i, struct uuid id)
{
    return found_topic(image_tree_find(i->by_id, &by_id, &id));
}

const struct image_topic *image_topic_alike(const struct image *i, struct bytes name)
{
    static const struct image_order alike = {name_key, metric_compare};

    return has_metric_name(name) ? found_topic(image_tree_find(i->by_metric, &alike, &name)) : NULL;
}

struct difference {
    image_topic_changed *fn;
    void *context;
};

static void tell_difference(void *context, const struct image_block *old,
                            const struct image_block *now)
{
    const struct difference *d = context;

    d->fn(d->context, found_topic(old), found_topic(now));
}

void image_topics_changed(const struct image *old, const struct image *now, image_topic_changed *fn,
                          void *context)
{
    image_tree_differences(old == NULL ? NULL : old->by_id, now->by_id, &by_id, tell_difference,
                           &(struct difference){fn, context});
}

struct resource_difference {
    image_record_changed *fn;
    void *context;
};

static void report_resource(void *context, const struct image_block *old,
                            const struct image_block *now)
{
    const struct resource_difference *d = context;

    d->fn(d->context, old == NULL ? NULL : resource_of(old), now == NULL ? NULL : resource_of(now));
}

void image_resources_changed(const struct image *old, const struct image *now,
                             image_record_changed *fn, void *context)
{
    image_tree_differences(old == NULL ? NULL : old->resources, now->resources, &by_resource,
                           report_resource, &(struct resource_difference){fn, context});
}

int32_t image_resource_count(const struct image *i)
{
    return image_tree_count(i->resources);
}

const struct image_resource *image_resource_at(const struct image *i, int32_t at)
{
    return resource_of(image_tree_at(i->resources, at));
}

int32_t image_resource_lower_bound(const struct image *i, int8_t type)
{
    return LOWER_BOUND(at, image_resource_count(i), image_resource_at(i, at)->type < type);
}

const struct image_resource *image_resource_find(const struct image *i, int8_t type,
                                                 struct bytes name)
{
    const struct image_resource key = {.type = type, .name = name};

    const struct image_block *b = image_tree_find(i->resources, &by_resource, &key);

    return b == NULL ? NULL : resource_of(b);
}

const struct image_config *image_group_configs(const struct image *i, struct bytes group,
                                               int32_t *count)
{
    const struct image_resource *r = image_resource_find(i, RESOURCE_GROUP, group);

    *count = r == NULL ? 0 : r->config_count;
    return r == NULL ? NULL : r->configs;
}

struct image_records *image_records_of(const struct image *i, enum image_record_set set)
{
    return i->records[set];
}

const struct schema_store *image_schemas(const struct image *i)
{
    return i == NULL ? NULL : i->schemas;
}

static bool copy_bytes(struct bytes from, struct bytes *to)
{
    *to = BYTES_NULL;
    if (from.at == NULL) {
        return true;
    }
    uint8_t *at = mem_alloc(from.len + 1);
    if (at == NULL) {
        return false;
    }
    memcpy(at, from.at, from.len);
    *to = (struct bytes){at, from.len};
    return true;
}

enum err image_edit_new(const struct image *base, struct image_edit **out)
{
    struct image_edit *e = mem_zalloc(1, sizeof(*e));

    if (e == NULL || (e->image = mem_zalloc(1, sizeof(*e->image))) == NULL) {
        mem_free(e);
        return fail(ERR_NOMEM, "no memory for a metadata image");
    }
    atomic_init(&e->image->references, 1);
    e->image->controller_id = -1;
    for (int i = 0; i < KAFKA_FEATURE_COUNT; i++) {
        e->image->kafka_features[i] = (int16_t)(base == NULL ? -1 : base->kafka_features[i]);
    }
    if (base != NULL) {
        e->image->feature_level = base->feature_level;
        e->image->by_name = image_tree_ref(base->by_name);
        e->image->by_id = image_tree_ref(base->by_id);
        e->image->by_metric = image_tree_ref(base->by_metric);
        e->image->resources = image_tree_ref(base->resources);
        e->image->brokers = image_tree_ref(base->brokers);
        for (int set = 0; set < RECORD_SET_COUNT; set++) {
            e->image->records[set] = image_records_ref(base->records[set]);
        }
        e->image->schemas = schema_store_ref(base->schemas);
        e->image->partition_count = base->partition_count;
        e->image->failed = !broker_loads_copy(base->loads, &e->image->loads);
        image_edit_cluster(e, base->cluster_id, base->controller_id);
    }
    *out = e;
    return OK;
}

void image_edit_free(struct image_edit *e)
{
    if (e != NULL) {
        image_unref(e->image);
        mem_free(e);
    }
}

bool image_edit_failed(const struct image_edit *e)
{
    return e->image->failed;
}

void image_edit_topic_put(struct image_edit *e, const struct image_topic *topic)
{
    struct image *i = e->image;
    struct topic_box *box = box_new(topic); /* first: `topic` may lie in the one it replaces */

    if (box == NULL) {
        i->failed = true;
        return;
    }
    const struct image_topic *old = image_topic_by_id(i, box->topic.id);
    box->topic.leaders = leaders_grown(old == NULL ? NULL : old->leaders, topic->partition_count);
    i->failed = i->failed || box->topic.leaders == NULL;
    image_edit_topic_remove(e, box->topic.id); /* it may have had another name */
    i->failed = i->failed || !image_tree_put(&i->by_name, &by_name, &box->block) ||
                !image_tree_put(&i->by_id, &by_id, &box->block) ||
                (has_metric_name(box->topic.name) &&
                 !image_tree_put(&i->by_metric, &by_metric, &box->block));
    i->failed = i->failed || !broker_loads_add(&i->loads, &box->topic);
    i->partition_count += box->topic.partition_count;
    image_block_unref(&box->block); /* the trees have theirs */
}

void image_edit_leaders(struct image_edit *e, const struct image *old)
{
    struct image *i = e->image;

    for (int32_t at = 0; at < image_topic_count(i); at++) {
        struct image_topic *topic = (struct image_topic *)(uintptr_t)image_topic_at(i, at);
        const struct image_topic *before = image_topic_by_id(old, topic->id);

        if (before != NULL) { /* nobody but this edit has the topic yet */
            leaders_unref(topic->leaders);
            topic->leaders = leaders_grown(before->leaders, topic->partition_count);
            i->failed = i->failed || topic->leaders == NULL;
        }
    }
}

void image_edit_topic_remove(struct image_edit *e, struct uuid id)
{
    struct image *i = e->image;
    struct image_block *b = image_tree_find(i->by_id, &by_id, &id);

    if (b == NULL) {
        return;
    }
    image_block_ref(b); /* its name is the key */
    const struct image_topic *topic = topic_of(b);
    i->failed = i->failed || !image_tree_remove(&i->by_name, &by_name, &topic->name) ||
                !image_tree_remove(&i->by_id, &by_id, &topic->id) ||
                !image_tree_remove(&i->by_metric, &by_metric, &topic->name);
    if (!i->failed) {
        broker_loads_subtract(i->loads, topic);
    }
    i->partition_count -= topic->partition_count;
    image_block_unref(b);
}

const struct image_topic *image_edit_topic(const struct image_edit *e, struct uuid id)
{
    return image_topic_by_id(e->image, id);
}

const struct image_topic *image_edit_topic_named(const struct image_edit *e, struct bytes name)
{
    return image_topic_by_name(e->image, name);
}

void image_edit_resource_put(struct image_edit *e, const struct image_resource *resource)
{
    struct image *i = e->image;
    struct resource_box *box = resource_box_new(resource); /* first: as with topics */

    if (box == NULL) {
        i->failed = true;
        return;
    }
    i->failed = i->failed || !(box->resource.config_count == 0
                                   ? image_tree_remove(&i->resources, &by_resource, &box->resource)
                                   : image_tree_put(&i->resources, &by_resource, &box->block));
    image_block_unref(&box->block);
}

void image_edit_record_put(struct image_edit *e, enum image_record_set set, const void *record)
{
    struct image *i = e->image;

    i->failed = i->failed || !image_records_put(&i->records[set], set, record);
}

void image_edit_record_remove(struct image_edit *e, enum image_record_set set, const void *probe)
{
    struct image *i = e->image;

    i->failed = i->failed || !image_records_remove(&i->records[set], set, probe);
}

void image_edit_schemas(struct image_edit *e, const struct schema_change *change)
{
    struct image *i = e->image;

    i->failed = i->failed || !schema_store_apply(&i->schemas, change);
}

const struct image *image_edit_image(const struct image_edit *e)
{
    return e->image;
}

void image_edit_broker_put(struct image_edit *e, const struct image_broker *broker)
{
    struct image *i = e->image;
    struct broker_box *box = broker_box_new(broker);

    if (box == NULL) {
        i->failed = true;
        return;
    }
    i->failed = i->failed || !image_tree_put(&i->brokers, &by_broker, &box->block);
    image_block_unref(&box->block);
}

void image_edit_broker_remove(struct image_edit *e, int32_t id)
{
    struct image *i = e->image;

    i->failed = i->failed || !image_tree_remove(&i->brokers, &by_broker, &id);
}

void image_edit_cluster(struct image_edit *e, struct bytes cluster_id, int32_t controller_id)
{
    struct bytes copy;

    if (!copy_bytes(cluster_id, &copy)) {
        e->image->failed = true;
        return;
    }
    mem_free((void *)(uintptr_t)e->image->cluster_id.at);
    e->image->cluster_id = copy;
    e->image->controller_id = controller_id;
}

void image_edit_kafka_feature(struct image_edit *e, enum kafka_feature feature, int16_t level)
{
    e->image->kafka_features[feature] = level;
}

void image_edit_feature_level(struct image_edit *e, int16_t level)
{
    e->image->feature_level = MAX(e->image->feature_level, level);
}

enum err image_edit_finish(struct image_edit *e, int64_t version, const struct image **out)
{
    struct image *i = e->image;

    mem_free(e);
    if (i->failed) {
        image_unref(i);
        return fail(ERR_NOMEM, "no memory for a metadata image");
    }
    i->version = version;
    *out = i;
    return OK;
}
