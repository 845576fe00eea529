/* broker/image/broker_loads.c: a sorted array, which is enough because there are few brokers.
 *
 * OWNER    Each image has its own copy. Core 0 modifies only the copy of the image that it is building.
 */
#include "broker/image/broker_loads.h"

#include "base/mem.h"
#include "base/sort.h"

enum { ROOM_FIRST = 4 };

/* Returns the broker's index, or the index at which to insert it. */
static int32_t place_of(const struct broker_loads *l, int32_t broker)
{
    return l == NULL ? 0 : LOWER_BOUND(i, l->count, l->at[i].broker < broker);
}

static bool is_at(const struct broker_loads *l, int32_t place, int32_t broker)
{
    return l != NULL && place < l->count && l->at[place].broker == broker;
}

struct broker_load broker_load_of(const struct broker_loads *l, int32_t broker)
{
    int32_t place = place_of(l, broker);

    return is_at(l, place, broker) ? l->at[place] : (struct broker_load){.broker = broker};
}

static struct broker_loads *loads_new(const struct broker_loads *from, int32_t room)
{
    struct broker_loads *l = mem_alloc(sizeof(*l) + (size_t)room * sizeof(l->at[0]));

    if (l != NULL) {
        l->room = room;
        l->count = from == NULL ? 0 : from->count;
        if (l->count > 0) {
            memcpy(l->at, from->at, (size_t)l->count * sizeof(l->at[0]));
        }
    }
    return l;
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

/* Adds a row for the broker if it has none. Returns false if out of memory. */
static bool row_make(struct broker_loads **l, int32_t broker)
{
    int32_t place = place_of(*l, broker);

    if (is_at(*l, place, broker)) {
        return true;
    }
    if (*l == NULL || (*l)->count == (*l)->room) {
        struct broker_loads *larger = loads_new(*l, *l == NULL ? ROOM_FIRST : 2 * (*l)->room);
        if (larger == NULL) {
            return false;
        }
        mem_free(*l);
        *l = larger;
    }
    struct broker_load *at = &(*l)->at[place];
    memmove(at + 1, at, (size_t)((*l)->count - place) * sizeof(*at));
    *at = (struct broker_load){.broker = broker};
    (*l)->count++;
    return true;
}

/* Every broker with a replica of the topic must already have a row. */
static void count(struct broker_loads *l, const struct image_topic *topic, int32_t by)
{
    int32_t place = 0;

    for (int32_t i = 0; i < topic->partition_count; i++) {
        const struct image_partition *p = &topic->partitions[i];
        for (int32_t j = 0; j < p->replica_count; j++) {
            if (!is_at(l, place, p->replicas[j])) {
                place = place_of(l, p->replicas[j]);
            }
            l->at[place].replicas += by;
            l->at[place].first += j == 0 ? by : 0;
        }
    }
}

bool broker_loads_add(struct broker_loads **l, const struct image_topic *topic)
{
    int32_t last = -1;

    for (int32_t i = 0; i < topic->partition_count; i++) {
        const struct image_partition *p = &topic->partitions[i];
        for (int32_t j = 0; j < p->replica_count; j++) {
            if (p->replicas[j] != last && !row_make(l, p->replicas[j])) {
                return false;
            }
            last = p->replicas[j];
        }
    }
    count(*l, topic, 1);
    return true;
}

void broker_loads_subtract(struct broker_loads *l, const struct image_topic *topic)
{
    count(l, topic, -1);
}
