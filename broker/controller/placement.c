/* broker/controller/placement.c: turns the image into the planner's snapshot.
 *
 * The planner works in an arena of its own, because one request may create thousands of topics.
 */
#include "broker/controller/placement.h"

#include "broker/image/balancer_intents.h"
#include "broker/image/broker_loads.h"
#include "broker/image/config_view.h"
#include "broker/image/cordon.h"
#include "broker/replica/replica_id.h"

struct result {
    struct arena *arena;
    struct int32_array *rows;
};

static bool takes_replicas(const struct image *image, const struct image_broker *b)
{
    return !b->only_controls && !cordon_is_set(image, b->id);
}

struct placement_brokers placement_brokers(const struct image *image)
{
    struct placement_brokers found = {0};

    for (int32_t i = 0; i < image_broker_count(image) && found.count < REPLICA_COUNT_MAX; i++) {
        if (takes_replicas(image, image_broker_at(image, i))) {
            found.count++;
            found.live += image_broker_is_live(image_broker_at(image, i));
        }
    }
    return found;
}

static struct planner_node node_of(const struct placement *p, const struct image_broker *b)
{
    struct planner_node n = {.id = b->id,
                             .rack = b->rack,
                             .state = !image_broker_is_live(b) ? PLANNER_NODE_DOWN
                                      : image_in_maintenance(p->context.image, b->id)
                                          ? PLANNER_NODE_MAINTENANCE
                                          : PLANNER_NODE_UP,
                             .capacity = PLANNER_UNKNOWN,
                             .free = PLANNER_UNKNOWN};

    for (int32_t i = 0; p->context.disks != NULL && i < p->context.disks->count; i++) {
        if (p->context.disks->at[i].node == b->id) {
            n.capacity = p->context.disks->at[i].total_bytes;
            n.free = p->context.disks->at[i].free_bytes;
        }
    }
    return n;
}

static int32_t list_nodes(const struct placement *p, struct planner_node *nodes)
{
    int32_t count = 0;
    bool any_up = false;

    for (int32_t i = 0; i < image_broker_count(p->context.image) && count < REPLICA_COUNT_MAX;
         i++) {
        if (takes_replicas(p->context.image, image_broker_at(p->context.image, i))) {
            nodes[count] = node_of(p, image_broker_at(p->context.image, i));
            any_up = any_up || nodes[count].state == PLANNER_NODE_UP;
            count++;
        }
    }
    for (int32_t i = 0; i < count && !any_up; i++) { /* a new partition needs a leader */
        nodes[i].state =
            nodes[i].state == PLANNER_NODE_MAINTENANCE ? PLANNER_NODE_UP : nodes[i].state;
    }
    return count;
}

static void list_partitions(const struct placement *p, struct planner_partition *out, int32_t count)
{
    for (int32_t i = 0; i < count; i++) {
        out[i] = (struct planner_partition){.wanted = p->factor};
        if (p->topic != NULL && i < p->topic->partition_count) {
            out[i].replicas = p->topic->partitions[i].replicas;
            out[i].replica_count = p->topic->partitions[i].replica_count;
            out[i].wanted = MAX(out[i].replica_count, p->added == 0 ? p->factor : 0);
            out[i].pinned = true;
        }
    }
}

static void placed(void *context, int32_t partition, const int32_t *replicas, int32_t count)
{
    struct result *r = context;

    r->rows[partition] = int32_array_new(r->arena, count);
    for (int32_t i = 0; i < r->rows[partition].len; i++) {
        r->rows[partition].at[i] = replicas[i];
    }
}

static bool run_planner(const struct placement *p, int32_t count, struct result *result,
                        struct arena *scratch)
{
    struct planner_node *nodes =
        ARENA_ARRAY(scratch, struct planner_node, image_broker_count(p->context.image));
    struct planner_partition *partitions = ARENA_ARRAY(scratch, struct planner_partition, count);
    const struct planner_topic topic = {.partitions = partitions, .partition_count = count};
    const struct broker_loads *loads =
        p->context.loads != NULL ? p->context.loads : image_broker_loads(p->context.image);
    struct config_view view = config_view_of(p->context.config, p->context.image);

    if (nodes == NULL || partitions == NULL) {
        return false;
    }
    list_partitions(p, partitions, count);
    const struct new_replicas request = {.input = {.nodes = nodes,
                                                   .node_count = list_nodes(p, nodes),
                                                   .topics = &topic,
                                                   .topic_count = 1,
                                                   .scope = PLANNER_BALANCE,
                                                   .disk_limit_percent = (int32_t)config_view_i64(
                                                       &view, CONFIG_WEIR_BALANCER_DISK_PERCENT)},
                                         .tallies = loads == NULL ? NULL : loads->at,
                                         .tally_count = loads == NULL ? 0 : loads->count,
                                         .placed = placed,
                                         .context = result};

    return new_replicas_place(&request, scratch);
}

struct int32_array *placement_choose(const struct placement *p, struct arena *arena)
{
    int32_t count = (p->topic == NULL ? 0 : p->topic->partition_count) + p->added;
    struct result result = {arena, ARENA_ARRAY(arena, struct int32_array, count)};
    struct arena scratch;

    arena_init(&scratch,
               planner_bytes_max(1, count) + (size_t)count * sizeof(struct planner_partition));
    if (result.rows != NULL && !run_planner(p, count, &result, &scratch)) {
        arena->exhausted = true;
    }
    arena_deinit(&scratch);
    return arena->exhausted ? NULL : result.rows;
}
