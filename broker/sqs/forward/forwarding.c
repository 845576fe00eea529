/* broker/sqs/forward/forwarding.c: reads and writes the attributes of forwardings, and authorizes their owners.
 *
 * A partition's progress is the attribute "partition.N" with the text "END_OFFSET MOVED IS_DONE", followed by " 1" if it is settled.
 */
#include "broker/sqs/forward/forwarding.h"

#include "broker/security/owner.h"

#include <stdio.h>

#define PROGRESS_NAME "partition.%" PRId32

enum { PROGRESS_NAME_BYTES = 32 };

struct bytes subscription_group(struct uuid id, struct subscription_group *room)
{
    const struct bytes prefix = BYTES(SUBSCRIPTION_GROUP_PREFIX);

    memcpy(room->text, prefix.at, prefix.len);
    uuid_dashed_text(id, room->text + prefix.len);
    return bytes_of(room->text);
}

enum err subscription_filter(struct arena *arena, struct name_values attributes,
                             const struct sns_filter **out)
{
    struct bytes policy = name_values_get(attributes, "FilterPolicy");
    bool is_of_body =
        bytes_equal(name_values_get(attributes, "FilterPolicyScope"), BYTES("MessageBody"));

    *out = NULL;
    return policy.len == 0
               ? OK
               : sns_filter_compile(arena, policy,
                                    is_of_body ? SNS_FILTER_BODY : SNS_FILTER_ATTRIBUTES, out);
}

int64_t forwarding_take_number(struct bytes *text, int64_t otherwise)
{
    struct bytes word = bytes_take_until(text, ' ');
    int64_t number = 0;

    return word.len > 0 && bytes_to_i64(word, &number) == OK ? number : otherwise;
}

struct move_progress move_progress_of(const struct forwarding_record *task, int32_t partition)
{
    char name[PROGRESS_NAME_BYTES];
    struct move_progress progress;

    (void)snprintf(name, sizeof(name), PROGRESS_NAME, partition);
    struct bytes text = name_values_get(NAME_VALUES(task->attributes), name);

    progress.end_offset = forwarding_take_number(&text, -1);
    progress.moved = forwarding_take_number(&text, 0);
    progress.is_done = forwarding_take_number(&text, 0) != 0;
    progress.is_settled = forwarding_take_number(&text, 0) != 0;
    return progress;
}

struct name_values move_progress_put(struct arena *arena, const struct forwarding_record *task,
                                     int32_t partition, struct move_progress progress)
{
    return name_values_with(
        arena, NAME_VALUES(task->attributes), arena_format(arena, PROGRESS_NAME, partition),
        arena_format(arena, "%" PRId64 " %" PRId64 " %d%s", progress.end_offset, progress.moved,
                     progress.is_done, progress.is_settled ? " 1" : ""));
}

bool move_is_standard(const struct forwarding_record *r)
{
    return r->kind == FORWARDING_MOVE_TASK && !bytes_ends_with(r->group, BYTES(".fifo"));
}

bool move_shares_ids(const struct forwarding_record *r)
{
    return r->kind == FORWARDING_MOVE_TASK &&
           name_values_get(NAME_VALUES(r->attributes), MOVE_SINCE).len > 0;
}

int64_t forwarding_since_ms(const struct forwarding_record *r)
{
    struct bytes text = name_values_get(NAME_VALUES(r->attributes), MOVE_SINCE);

    return forwarding_take_number(&text, r->created_ms);
}

int32_t move_rate_of(const struct forwarding_record *task)
{
    struct bytes text = name_values_get(NAME_VALUES(task->attributes), MOVE_RATE);

    return (int32_t)forwarding_take_number(&text, 0);
}

bool forwarding_is_allowed(const struct config *config, const struct image *image,
                           const struct forwarding_record *r, struct forwarding_denial *denial)
{
    const struct image_topic *source = image_topic_by_id(image, r->source_topic_id);
    struct caller owner;

    ASSERT(source != NULL);
    owner_of(config, r->owner, &owner);
    /* A subscription's group needs no permission; broker/security/forwarding_groups.h keeps other users out. */
    const struct forwarding_denial needs[] = {
        {owner.principal, ACL_READ, ACL_TOPIC, source->name},
        {owner.principal, ACL_READ, ACL_GROUP,
         r->kind == FORWARDING_MOVE_TASK ? r->group : BYTES_NULL},
        {owner.principal, ACL_WRITE, ACL_TOPIC, r->target}};

    for (size_t i = 0; i < COUNT_OF(needs); i++) {
        *denial = needs[i];
        if (denial->name.len > 0 &&
            !caller_allowed(&owner, image, denial->operation, denial->type, denial->name)) {
            return false;
        }
    }
    return true;
}
