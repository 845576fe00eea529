/* broker/image/balancer_intents.c: lookups in the balancer's record sets.
 *
 * Below feature level 6 the sets are empty.
 */
#include "broker/image/balancer_intents.h"

#include <limits.h>

struct balancer_record image_balancer(const struct image *i)
{
    const struct balancer_record none = {0};
    const struct balancer_record *stored = image_record_find(i, RECORDS_BALANCER, &none);

    return stored == NULL ? none : *stored;
}

const struct balancer_intent_record *image_node_intent(const struct image *i,
                                                       enum balancer_action kind, int32_t node)
{
    const struct balancer_intent_record probe = {.kind = (int8_t)kind, .node_id = node};

    return image_record_find(i, RECORDS_INTENT, &probe);
}

const struct balancer_intent_record *image_factor_intent(const struct image *i,
                                                         struct uuid topic_id)
{
    const struct balancer_intent_record probe = {
        .kind = BALANCER_SET_FACTOR, .node_id = -1, .topic_id = topic_id};

    return image_record_find(i, RECORDS_INTENT, &probe);
}

bool image_in_maintenance(const struct image *i, int32_t node)
{
    return image_node_intent(i, BALANCER_MAINTENANCE, node) != NULL;
}

int64_t image_intent_throttle(const struct image *i)
{
    int64_t lowest = 0;

    for (int32_t at = 0; at < image_record_count(i, RECORDS_INTENT); at++) {
        const struct balancer_intent_record *intent = image_record_at(i, RECORDS_INTENT, at);

        if (intent->throttle > 0 && (lowest == 0 || intent->throttle < lowest)) {
            lowest = intent->throttle;
        }
    }
    return lowest;
}

const struct balancer_move_record *image_balancer_move(const struct image *i, struct uuid topic_id,
                                                       int32_t partition)
{
    const struct balancer_move_record probe = {.topic_id = topic_id, .partition = partition};

    return image_record_find(i, RECORDS_MOVE, &probe);
}

struct bytes image_pins(const struct image *i, struct uuid topic_id)
{
    const struct pinned_partitions_record *r = image_record_find(
        i, RECORDS_PINS, &(struct pinned_partitions_record){.topic_id = topic_id});

    return r == NULL ? BYTES("") : r->partitions;
}

bool pins_have(struct bytes pins, int32_t partition)
{
    const size_t at = (size_t)partition / CHAR_BIT;

    return at < pins.len && (pins.at[at] >> (partition % CHAR_BIT) & 1) != 0;
}
