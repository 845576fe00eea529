/* broker/coordinators/groups/streams/tasks.c: tasks as parts, and as the lists of requests, responses and records.
 *
 * A part's topic id holds the role in its first byte, followed by the subtopology's index in big-endian order. Topic ids are compared
 * byte by byte, which gives the order of tasks.h.
 */
#include "broker/coordinators/groups/streams/tasks.h"

struct group_part task_part(enum task_role role, struct streams_task task)
{
    uint32_t index = (uint32_t)task.subtopology;

    return (struct group_part){
        .topic_id = {{(uint8_t)role, (uint8_t)(index >> 24), (uint8_t)(index >> 16),
                      (uint8_t)(index >> 8), (uint8_t)index}},
        .partition = task.partition};
}

enum task_role task_role_of(struct group_part part)
{
    return (enum task_role)part.topic_id.at[0];
}

struct streams_task task_of(struct group_part part)
{
    const uint8_t *at = part.topic_id.at;
    uint32_t index = (uint32_t)at[1] << 24 | (uint32_t)at[2] << 16 | (uint32_t)at[3] << 8 | at[4];

    return (struct streams_task){(int32_t)index, part.partition};
}

struct group_parts tasks_in_role(struct group_parts parts, enum task_role role)
{
    int32_t from = 0, to = parts.len;

    while (from < to && task_role_of(parts.at[from]) < role) {
        from++;
    }
    while (from < to && task_role_of(parts.at[to - 1]) > role) {
        to--;
    }
    return from == to ? (struct group_parts){0} : (struct group_parts){parts.at + from, to - from};
}

struct task_lists task_lists_new(struct arena *a, int32_t len)
{
    struct task_list *at = ARENA_ARRAY(a, struct task_list, len);

    return (struct task_lists){at, at == NULL ? 0 : len};
}

struct task_lists task_lists_of(struct arena *a, const struct streams_topology *t,
                                struct group_parts parts, enum task_role role)
{
    struct group_parts tasks = tasks_in_role(parts, role);
    struct task_lists lists = task_lists_new(a, group_parts_run_count(tasks));

    for (int32_t i = 0, from = 0; i < lists.len && from < tasks.len; i++) {
        int32_t count = group_parts_run_length(tasks, from);
        int32_t subtopology = task_of(tasks.at[from]).subtopology;
        struct task_list *list = &lists.at[i];

        list->subtopology_id = arena_copy(a, t->value.subtopologies.at[subtopology].subtopology_id);
        list->partitions = int32_array_new(a, count);
        list->epochs = int32_array_new(a, count);
        if (a->exhausted) {
            return (struct task_lists){0};
        }
        for (int32_t k = 0; k < count; k++) {
            list->partitions.at[k] = tasks.at[from + k].partition;
            list->epochs.at[k] = tasks.at[from + k].epoch;
        }
        from += count;
    }
    return lists;
}

static struct group_parts without_duplicates(struct group_parts parts)
{
    int32_t kept = 0;

    group_parts_sort(parts);
    for (int32_t i = 0; i < parts.len; i++) {
        if (kept == 0 || group_part_compare(&parts.at[i], &parts.at[kept - 1]) != 0) {
            parts.at[kept++] = parts.at[i];
        }
    }
    return (struct group_parts){parts.at, kept};
}

/* The lists in records are in the topology's order, so the subtopology after `previous` is tried first. */
static int32_t find_after(const struct streams_topology *t, int32_t previous, struct bytes id)
{
    bool is_next = previous + 1 < t->value.subtopologies.len &&
                   bytes_equal(t->value.subtopologies.at[previous + 1].subtopology_id, id);

    return is_next ? previous + 1 : streams_topology_find(t, id);
}

struct group_parts task_lists_parts(struct arena *a, const struct streams_topology *t,
                                    const struct task_lists lists[TASK_ROLE_COUNT], int32_t epoch)
{
    size_t count = 0;

    for (int role = 0; role < TASK_ROLE_COUNT; role++) {
        for (int32_t i = 0; i < lists[role].len; i++) {
            count += (size_t)MAX(lists[role].at[i].partitions.len, 0);
        }
    }
    struct group_parts parts = {ARENA_ARRAY(a, struct group_part, count), 0};
    if (parts.at == NULL) {
        return parts;
    }
    for (int role = 0; role < TASK_ROLE_COUNT; role++) {
        for (int32_t i = 0, subtopology = -1; i < lists[role].len; i++) {
            const struct task_list *list = &lists[role].at[i];

            subtopology = find_after(t, subtopology, list->subtopology_id);
            for (int32_t k = 0; subtopology >= 0 && k < list->partitions.len; k++) {
                struct streams_task task = {subtopology, list->partitions.at[k]};

                parts.at[parts.len] = task_part((enum task_role)role, task);
                parts.at[parts.len++].epoch = k < list->epochs.len ? list->epochs.at[k] : epoch;
            }
        }
    }
    return without_duplicates(parts);
}
