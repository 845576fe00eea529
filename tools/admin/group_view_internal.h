/* tools/admin/group_view_internal.h: the parts of group_view_load(), each in a file of its own. */
#pragma once

#include "tools/admin/group_view.h"

/* Calls `ask` for the groups of each coordinator that `wanted` lets through, GROUPS_AT_ONCE at a time. */
struct group_batch {
    struct group_view *view;
    int32_t coordinator;
    struct group_view_group **groups;
    int32_t count;
};
typedef bool group_wanted(const struct group_view_group *g, uint32_t parts);
typedef enum err group_ask(struct cli *c, const struct group_batch *b);
enum err group_batches(struct cli *c, struct group_view *v, group_wanted *wanted, group_ask *ask,
                       uint32_t parts);
/* The group of a batch with that name, NULL. Batches are sorted by name. */
struct group_view_group *group_of_batch(const struct group_batch *b, struct bytes name);
/* The same for an answer about it. NULL also when that is an error, which is kept with the group; one that passes makes
 * the view unsettled. */
struct group_view_group *group_answered(const struct group_batch *b, struct bytes name,
                                        enum kafka_error error, struct bytes message);

/* Whether offsets[i] is the first of its topic. Neighbours usually share the name's memory. */
static inline bool group_offset_begins_topic(const struct group_offset *offsets, int32_t i)
{
    if (i == 0 || offsets[i].topic.len != offsets[i - 1].topic.len) {
        return true;
    }
    return offsets[i].topic.at != offsets[i - 1].topic.at &&
           !bytes_equal(offsets[i].topic, offsets[i - 1].topic);
}

/* A partition of which nothing is known yet. */
static inline struct group_offset group_offset_of(struct bytes topic, int32_t partition)
{
    return (struct group_offset){.topic = topic,
                                 .partition = partition,
                                 .committed = -1,
                                 .end = -1,
                                 .lag = -1,
                                 .lag_time_ms = -1,
                                 .leader = CLIENT_ANY_BROKER};
}

enum err group_view_members(struct cli *c, struct group_view *v, uint32_t parts);
enum err group_view_offsets(struct cli *c, struct group_view *v);
/* Like group_view_offsets(), but leaves out share groups, whose offsets only the partitions' leaders know. */
enum err group_view_commits(struct cli *c, struct group_view *v);
enum group_ends {
    GROUP_ENDS_OWN, /* of the partitions that a group has committed or is assigned */
    /* Also adds the other partitions of their topics. Until group_view_times() has run, each lag is an upper bound. */
    GROUP_ENDS_WHOLE_TOPICS,
    /* Also sets lag_time_ms to an upper bound; INT64_MAX if the broker gives none. */
    GROUP_ENDS_TIME_BOUNDS,
};
enum err group_view_ends(struct cli *c, struct group_view *v, enum group_ends which);
enum err group_view_times(struct cli *c, struct group_view *v);

/* Like group_view_load(), but `load` adds the parts to the groups that were listed. It runs again on each retry. */
typedef enum err group_view_loader(struct group_view *v, void *context);
int group_view_load_with(struct cli *c, group_view_loader *load, void *context,
                         struct group_view *out);
/* By name. */
void group_view_sort(struct group_view_group *groups, int32_t count);

/* DeleteGroups of all of them, and a row for each: the end of a command of which `failed` things failed before, the last
 * with `exit`. In cmd_group_delete.c. */
int group_delete_all(struct cli *c, struct group_view *v, int failed, int exit);
