/* broker/links/replay_search.c: lists the groups of each coordinator, and reads their offsets a page at a time.
 *
 * It sends only Kafka's requests, which every version serves. A broker does not list the groups that have just moved away, so it
 * confirms its leader epochs afterwards.
 */
#include "broker/links/replay_search.h"

#include "broker/image/internal_topics.h"
#include "broker/image/topic_name.h"
#include "broker/links/link_steps.h"
#include "protocol/first_offsets.h"
#include "schema/apis.h"

enum { PAGE_GROUPS = 16, FOUND_BYTES_MAX = 40, CALL_US = 3 * US_PER_S };
enum { AT_LATEST = -1, AT_EARLIEST = -2 };

static task_step next_node, next_page, next_offset;

static struct replay_search *search_of(struct task *t)
{
    return CONTAINER_OF(t, struct replay_search, task);
}

static void give_up(struct task *t)
{
    task_fail(t,
              "The link cannot tell whether a group would %s, because a group "
              "coordinator or a partition is unavailable. See `weir cluster health`.",
              search_of(t)->target != SEARCH_REPLAYS ? "skip records" : "read old records again");
    search_of(t)->done(t);
}

static void call_failed(struct task *t, task_step *next)
{
    (void)next;
    give_up(t);
}

static void list_ends(struct replay_search *s, struct task_target to,
                      struct list_offsets_request_topic topic, int64_t at, task_step *next)
{
    const struct list_offsets_request in = {.replica_id = -1, .topics = {&topic, 1}};

    for (int32_t i = 0; i < topic.partitions.len; i++) {
        topic.partitions.at[i].timestamp = at;
        topic.partitions.at[i].weir_time_of_offset = -1;
    }
    task_call(&s->task,
              (struct task_call){.to = to,
                                 .api = API_LIST_OFFSETS,
                                 .in = &in,
                                 .out = &s->ends,
                                 .arena = &s->page,
                                 .timeout_us = CALL_US},
              next);
}

static bool has_ends(const struct replay_search *s)
{
    bool has_all = s->ends.topics.len == 1 && s->ends.topics.at->partitions.len > 0;

    for (int32_t i = 0; has_all && i < s->ends.topics.at->partitions.len; i++) {
        has_all = s->ends.topics.at->partitions.at[i].error_code == KAFKA_NONE;
    }
    return has_all;
}

/* ---- the offsets of a page ---- */

static const struct offset_fetch_response_group_topic *current_topic(const struct replay_search *s)
{
    return &s->fetched.groups.at[s->group].topics.at[s->topic];
}

struct known_start {
    struct map_link link;
    struct uuid topic_id;
    int32_t partition;
    int64_t offset;
};

static int32_t current_partition(const struct replay_search *s)
{
    return current_topic(s)->partitions.at[s->partition].partition_index;
}

static uint64_t current_hash(const struct replay_search *s)
{
    const struct uuid *id = &current_topic(s)->topic_id;

    return bytes_hash((struct bytes){(const uint8_t *)id, sizeof(*id)},
                      (uint64_t)current_partition(s));
}

static bool is_current(const struct map_link *link, const void *search)
{
    const struct known_start *start = CONTAINER_OF(link, const struct known_start, link);

    return start->partition == current_partition(search) &&
           uuid_equal(start->topic_id, current_topic(search)->topic_id);
}

static void start_listed(struct task *t)
{
    struct replay_search *s = search_of(t);
    struct known_start *start = ARENA_NEW(t->arena, struct known_start);

    if (start == NULL || !has_ends(s)) {
        give_up(t);
        return;
    }
    start->topic_id = current_topic(s)->topic_id;
    start->partition = current_partition(s);
    start->offset = s->ends.topics.at->partitions.at->offset;
    map_add(&s->starts, current_hash(s), &start->link);
    next_offset(t);
}

/* `end` is the log end in a search for replays, and the log start in the others. */
static void compare(struct replay_search *s, int64_t end)
{
    const struct offset_fetch_response_group_partition *p =
        &current_topic(s)->partitions.at[s->partition];

    if (p->committed_offset < end) {
        s->found = arena_format(&s->page, "%.*s,%d", BYTES_ARG(s->found), p->partition_index);
    }
}

static void end_listed(struct task *t)
{
    struct replay_search *s = search_of(t);

    if (!has_ends(s)) {
        give_up(t);
        return;
    }
    compare(s, s->ends.topics.at->partitions.at->offset);
    s->partition++;
    next_offset(t);
}

static void list_current(struct replay_search *s, struct bytes name, int64_t at, task_step *next)
{
    struct list_offsets_request_partition one = {.partition_index = current_partition(s),
                                                 .current_leader_epoch = -1};

    list_ends(s, task_leader(current_topic(s)->topic_id, one.partition_index),
              (struct list_offsets_request_topic){.name = name, .partitions = {&one, 1}}, at, next);
}

/* Any client of the source can choose a group's name, and operators paste the command into a shell. */
static void advise(struct replay_search *s, struct bytes topic)
{
    const struct bytes group = s->fetched.groups.at[s->group].group_id;
    const bool skips = s->target != SEARCH_REPLAYS;
    const bool is_plain = topic_name_is_valid(group) && group.at[0] != '-';
    const struct bytes word = is_plain ? group : BYTES("GROUP"),
                       rest = is_plain ? BYTES("") : group;

    task_fail(
        &s->task,
        "A group without a commit could %s its position on this cluster: `weir group seek %.*s "
        "--topic %.*s -p %.*s --to %s`%s%.*s.",
        skips ? "skip records, because the link has not read all groups on a fully upgraded "
                "cluster. Choose"
              : "read old records again. Finish the upgrade to feature level 8, or choose",
        BYTES_ARG(word), BYTES_ARG(topic), BYTES_ARG(bytes_slice(s->found, 1, s->found.len)),
        skips ? "start" : "end", is_plain ? "" : ", where GROUP is ", SOURCE_TEXT(rest));
}

/* Returns true if no coordinator is sure to move this offset up to the log start. */
static bool must_be_in_log(const struct replay_search *s, const struct mirror_record *mirror,
                           struct bytes metadata)
{
    if (mirror_is_writable(mirror) || marks_first_offset(metadata)) {
        return false;
    }
    return bytes_equal(metadata, FIRST_OFFSET_CHOSEN)
               ? s->target == SEARCH_SKIPS && !image_allows(s->task.core->image, FEATURE_LEVEL_5)
               : s->target == SEARCH_GAPS;
}

static void find_missing(struct replay_search *s, int32_t partition_count)
{
    const struct offset_fetch_response_group_partitions all = current_topic(s)->partitions;
    bool *has_offset = ARENA_ARRAY(&s->page, bool, partition_count);

    for (int32_t i = 0; has_offset != NULL && i < all.len; i++) {
        if (all.at[i].partition_index >= 0 && all.at[i].partition_index < partition_count) {
            has_offset[all.at[i].partition_index] = true;
        }
    }
    for (int32_t i = 0; has_offset != NULL && i < partition_count && s->found.len < FOUND_BYTES_MAX;
         i++) {
        if (!has_offset[i]) {
            s->found = arena_format(&s->page, "%.*s,%d", BYTES_ARG(s->found), i);
        }
    }
}

/* Returns false if the search waits or has ended. */
static bool search_topic(struct replay_search *s, const struct mirror_record *mirror,
                         const struct image_topic *topic)
{
    const struct bytes name = topic->name;
    const struct offset_fetch_response_group_partitions all = current_topic(s)->partitions;

    for (; s->partition < all.len && s->found.len < FOUND_BYTES_MAX && !s->page.exhausted;
         s->partition++) {
        const struct offset_fetch_response_group_partition *p = &all.at[s->partition];

        if (p->error_code != KAFKA_NONE || p->partition_index < 0) {
            give_up(&s->task);
            return false;
        }
        if (must_be_in_log(s, mirror, p->metadata)) {
            struct map_link *start = map_find(&s->starts, current_hash(s), is_current, s);

            if (start == NULL) {
                list_current(s, name, AT_EARLIEST, start_listed);
                return false;
            }
            compare(s, CONTAINER_OF(start, struct known_start, link)->offset);
        }
        if (s->target == SEARCH_GAPS || (p->committed_offset < 0) != (s->target == SEARCH_SKIPS) ||
            !bytes_equal(p->metadata, FIRST_OFFSET_UNCOMMITTED)) {
            continue;
        }
        if (s->target == SEARCH_SKIPS) {
            compare(s, 0); /* even an empty partition can get records before the group starts */
            continue;
        }
        const int64_t copied_end = mirror_partition_offsets(mirror, p->partition_index).end_offset;

        if (mirror->state != MIRROR_PROMOTED || copied_end < 0) {
            list_current(s, name, AT_LATEST, end_listed);
            return false;
        }
        compare(s, copied_end);
    }
    if (s->target == SEARCH_GAPS && !mirror_is_writable(mirror)) {
        find_missing(s, topic->partition_count);
    }
    if (s->page.exhausted) {
        task_fail(&s->task, STEP_NO_MEMORY);
    } else if (s->found.len > 0) {
        advise(s, name);
    } else {
        return true;
    }
    s->done(&s->task);
    return false;
}

static void next_offset(struct task *t)
{
    struct replay_search *s = search_of(t);

    for (; s->group < s->fetched.groups.len; s->group++, s->topic = 0) {
        const struct offset_fetch_response_group *g = &s->fetched.groups.at[s->group];

        if (g->error_code != KAFKA_NONE && g->error_code != KAFKA_GROUP_ID_NOT_FOUND) {
            give_up(t);
            return;
        }
        for (; s->topic < g->topics.len; s->topic++, s->partition = 0, s->found = BYTES("")) {
            const struct uuid id = current_topic(s)->topic_id;
            const struct image_topic *topic = image_topic_by_id(t->core->image, id);
            const struct mirror_record *mirror = image_mirror(t->core->image, id);

            if (topic != NULL && mirror != NULL && s->covers(s, mirror) &&
                !search_topic(s, mirror, topic)) {
                return;
            }
        }
    }
    next_page(t);
}

/* ---- the coordinators ---- */

static void node_confirmed(struct task *t)
{
    (has_ends(search_of(t)) ? next_node : give_up)(t);
}

static void confirm_node(struct replay_search *s)
{
    struct list_offsets_request_partitions led = {
        list_offsets_request_partitions_new(s->task.arena, s->coordinator_count).at, 0};

    for (int32_t i = 0; i < s->coordinator_count && !s->task.arena->exhausted; i++) {
        if (s->coordinators[i].broker == s->node) {
            s->coordinators[i].broker = -1;
            led.at[led.len].partition_index = i;
            led.at[led.len++].current_leader_epoch = s->coordinators[i].epoch;
        }
    }
    list_ends(s, task_node(s->node),
              (struct list_offsets_request_topic){.name = OFFSETS_TOPIC, .partitions = led},
              AT_LATEST, node_confirmed);
}

static void next_page(struct task *t)
{
    struct replay_search *s = search_of(t);
    struct offset_fetch_request_group groups[PAGE_GROUPS];
    struct offset_fetch_request in;

    arena_reset(&s->page);
    if (s->listed.groups.len <= 0) {
        confirm_node(s);
        return;
    }
    offset_fetch_request_init(&in);
    in.groups = (struct offset_fetch_request_groups){groups, 0};
    while (in.groups.len < PAGE_GROUPS && s->listed.groups.len > 0) {
        groups[in.groups.len++] = (struct offset_fetch_request_group){
            .group_id = s->listed.groups.at[--s->listed.groups.len].group_id,
            .member_epoch = -1,
            .topics.len = -1};
    }
    s->group = 0;
    task_call(t,
              (struct task_call){.to = task_node(s->node),
                                 .api = API_OFFSET_FETCH,
                                 .in = &in,
                                 .out = &s->fetched,
                                 .arena = &s->page,
                                 .timeout_us = CALL_US},
              next_offset);
}

static void groups_listed(struct task *t)
{
    (search_of(t)->listed.error_code == KAFKA_NONE ? next_page : give_up)(t);
}

static void next_node(struct task *t)
{
    struct replay_search *s = search_of(t);
    struct list_groups_request in;

    s->node = -1;
    for (int32_t i = 0; s->node < 0 && i < s->coordinator_count; i++) {
        s->node = s->coordinators[i].broker;
    }
    if (s->node < 0) {
        s->done(t);
        return;
    }
    list_groups_request_init(&in);
    task_call(t,
              (struct task_call){.to = task_node(s->node),
                                 .api = API_LIST_GROUPS,
                                 .in = &in,
                                 .out = &s->listed,
                                 .timeout_us = CALL_US},
              groups_listed);
}

static void synced(struct task *t)
{
    struct replay_search *s = search_of(t);
    const struct image_topic *offsets = image_topic_by_name(t->core->image, OFFSETS_TOPIC);

    s->version = image_version(t->core->image);
    s->coordinator_count = offsets == NULL ? 0 : offsets->partition_count;
    s->coordinators = ARENA_ARRAY(t->arena, struct leader, s->coordinator_count);
    for (int32_t i = 0; i < s->coordinator_count; i++) {
        const struct leader leader = leader_of(offsets, i);

        if (s->coordinators == NULL || leader.broker < 0) {
            give_up(t);
            return;
        }
        s->coordinators[i] = leader;
    }
    next_node(t);
}

void replay_search_start(struct replay_search *s, struct core *c, enum search_target target,
                         replay_filter *covers, task_step *done)
{
    replay_search_end(s);
    *s = (struct replay_search){
        .target = target, .covers = covers, .done = done, .found = BYTES("")};
    arena_init(&s->page, link_arena_bytes_max(c));
    task_init(&s->task, c, link_arena_bytes_max(c));
    s->task.on_error = call_failed;
    task_sync_metadata(&s->task, CALL_US, synced);
}

void replay_search_end(struct replay_search *s)
{
    if (s->done != NULL) {
        task_deinit(&s->task);
        map_deinit(&s->starts);
        arena_deinit(&s->page);
        s->done = NULL;
    }
}
