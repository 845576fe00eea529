/* broker/coordinators/topic_visibility.h: checks the Describe ACL on the topics in a group's request or response.
 *
 * Each API has its own generated struct types, so the interface consists of macros. Use them on the request's core.
 */
#pragma once

#include "broker/security/access.h"

/* True if the caller may describe all topics in an array of structs. `member` is the field with the topic's name. */
#define TOPICS_ARE_VISIBLE(rq, array, member)                              \
    topics_are_visible(rq, (array).at, (array).len, sizeof((array).at[0]), \
                       offsetof(__typeof__((array).at[0]), member))

/* True if the caller may describe all topics in a struct string_array. */
#define TOPIC_NAMES_ARE_VISIBLE(rq, names) \
    topics_are_visible(rq, (names).at, (names).len, sizeof(struct bytes), 0)

/* True if the caller may describe all topics of a streams group's subtopology. */
#define SUBTOPOLOGY_IS_VISIBLE(rq, s)                               \
    (TOPIC_NAMES_ARE_VISIBLE(rq, (s).source_topics) &&              \
     TOPIC_NAMES_ARE_VISIBLE(rq, (s).repartition_sink_topics) &&    \
     TOPICS_ARE_VISIBLE(rq, (s).repartition_source_topics, name) && \
     TOPICS_ARE_VISIBLE(rq, (s).state_changelog_topics, name))

static inline bool topics_are_visible(const struct request *rq, const void *items, int32_t count,
                                      size_t item_bytes, size_t name_offset)
{
    for (int32_t i = 0; i < count; i++) {
        const void *name = (const uint8_t *)items + (size_t)i * item_bytes + name_offset;

        if (!access_allowed(rq, ACL_DESCRIBE, ACL_TOPIC, *(const struct bytes *)name)) {
            return false;
        }
    }
    return true;
}
