/* broker/image/broker_loads.c: a sorted array, which is enough because there are few pairs of brokers, and new rows are rare.
 *
 * OWNER    Each image has its own copy. Core 0 modifies only the copy of the image that it is building.
 */
#include "broker/image/broker_loads.h"

#include "base/mem.h"
#include "base/sort.h"

enum { ROOM_FIRST = 4 };

/* Returns an empty row with the key under which replica `at` is counted. */
static struct replica_tally key_of(const struct image_partition *p, int32_t at)
{
    return (struct replica_tally){.node = p->replicas[at],
                                  .successor = at == 0 && p->replica_count > 1 ? p->replicas[1]
                                                                               : PLANNER_NO_NODE,
                                  .factor = p->replica_count};
}

static inline int compare(const struct replica_tally *a, const struct replica_tally *b)
{
    return a->node != b->node             ? COMPARE(a->node, b->node)
           : a->successor != b->successor ? COMPARE(a->successor, b->successor)
                                          : COMPARE(a->factor, b->factor);
}

/* Returns the row's index, or the index at which to insert it. */
static int32_t place_of(const struct broker_loads *l, const struct replica_tally *key)
{
    return l == NULL ? 0 : LOWER_BOUND(i, l->count, compare(&l->at[i], key) < 0);
}

/* Copies the rows that are not empty. */
static struct broker_loads *loads_new(const struct broker_loads *from, int32_t room)
{
    struct broker_loads *l = mem_alloc(sizeof(*l) + (size_t)room * sizeof(l->at[0]));

    if (l != NULL) {
        l->room = room;
        l->count = 0;
        for (int32_t i = 0; from != NULL && i < from->count; i++) {
            if (from->at[i].replicas != 0) {
                l->at[l->count++] = from->at[i];
            }
        }
    }
    return l;
}

int32_t broker_replica_count(const struct image *image, int32_t broker)
{
    const struct broker_loads *l = image_broker_loads(image);
    const int32_t rows = l == NULL ? 0 : l->count;
    int32_t count = 0;

    for (int32_t at = LOWER_BOUND(i, rows, l->at[i].node < broker);
         at < rows && l->at[at].node == broker; at++) {
        count += l->at[at].replicas;
    }
    return count;
}

bool broker_loads_copy(const struct broker_loads *from, struct broker_loads **l)
{
    if (from == NULL) {
        *l = NULL;
        return true;
    }
    struct broker_loads *copy = loads_new(from, from->count);
    if (copy == NULL) {
        return false;
    }
    *l = copy;
    return true;
}

/* Returns the row with this key, which it adds if necessary. Returns NULL if out of memory. */
static struct replica_tally *row_of(struct broker_loads **l, struct replica_tally key)
{
    int32_t place = place_of(*l, &key);

    if (*l != NULL && place < (*l)->count && compare(&(*l)->at[place], &key) == 0) {
        return &(*l)->at[place];
    }
    if (*l == NULL || (*l)->count == (*l)->room) {
        struct broker_loads *larger = loads_new(*l, ROOM_FIRST + (*l == NULL ? 0 : 2 * (*l)->room));
        if (larger == NULL) {
            return NULL;
        }
        mem_free(*l);
        *l = larger;
        place = place_of(larger, &key);
    }
    struct replica_tally *at = &(*l)->at[place];
    memmove(at + 1, at, (size_t)((*l)->count - place) * sizeof(*at));
    *at = key;
    (*l)->count++;
    return at;
}

static bool count(struct broker_loads **l, const struct image_topic *topic, int32_t by)
{
    for (int32_t i = 0; i < topic->partition_count; i++) {
        for (int32_t j = 0; j < topic->partitions[i].replica_count; j++) {
            struct replica_tally *row = row_of(l, key_of(&topic->partitions[i], j));
            if (row == NULL) {
                return false;
            }
            row->replicas += by;
            row->leaders += j == 0 ? by : 0;
        }
    }
    return true;
}

bool broker_loads_add(struct broker_loads **l, const struct image_topic *topic)
{
    return count(l, topic, 1);
}

void broker_loads_subtract(struct broker_loads *l, const struct image_topic *topic)
{
    struct broker_loads *same = l;
    bool counted = count(&same, topic, -1);

    ASSERT(counted && same == l); /* the topic was added, so it has its rows */
}
