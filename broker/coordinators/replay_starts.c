/* broker/coordinators/replay_starts.c: sends one ListOffsets to each leader, one leader at a time.
 *
 * Several groups may want the same partition, which ListOffsets accepts only once.
 */
#include "broker/coordinators/replay_starts.h"

#include "base/array.h"
#include "base/sort.h"
#include "broker/calls/task.h"
#include "broker/coordinators/fetched_offsets.h"
#include "broker/image/leaders.h"
#include "protocol/first_offsets.h"
#include "schema/apis.h"
#include "schema/list_offsets.h"

#include <stdlib.h>

enum { WAIT_US = 5 * US_PER_S, AT_EARLIEST = -2, NO_LEADER = -1 };

struct wanted_start {
    struct bytes topic;
    int32_t leader, partition;
    int32_t group; /* index in the response */
    int64_t *offset;
    enum kafka_error *error;
};

struct start_lookup {
    struct task task;
    struct coordinator_request *r;
    struct wanted_starts {
        struct arena *arena;
        struct wanted_start *at;
        int32_t len, capacity;
    } wanted;
    int32_t next; /* the first that has not been requested */
    struct list_offsets_response listed;
};

static void ask_leader(struct task *t);

static int compare_starts(const void *a, const void *b)
{
    const struct wanted_start *x = a, *y = b;
    const int by_topic = bytes_compare(x->topic, y->topic);

    return x->leader != y->leader ? COMPARE(x->leader, y->leader)
           : by_topic != 0        ? by_topic
                                  : COMPARE(x->partition, y->partition);
}

static void add(void *context, struct fetched_offset o)
{
    struct wanted_starts *all = context;
    struct wanted_start w = {.leader = NO_LEADER,
                             .partition = o.partition,
                             .group = o.group,
                             .offset = o.offset,
                             .error = o.error};

    if (*w.error != FIRST_OFFSET_WANTED) {
        return;
    }
    if (o.topic != NULL) {
        w.topic = arena_copy(all->arena, o.topic->name);
        w.leader = leader_of(o.topic, o.partition).broker;
    } else {
        w.topic = BYTES("");
    }
    (void)ARRAY_APPEND(all->arena, all->at, all->len, all->capacity, w);
}

static struct wanted_starts find_wanted(const struct coordinator_request *r)
{
    struct wanted_starts all = {.arena = r->rq->arena};

    for (int32_t i = 0; i < r->count && !all.arena->exhausted; i++) {
        fetched_offsets_visit(r, i, add, &all);
    }
    return all;
}

static void respond(struct start_lookup *l)
{
    struct coordinator_call *call = &l->r->call;

    call->at = -1;
    for (int32_t i = 0; i < l->wanted.len; i++) {
        if (*l->wanted.at[i].error != KAFKA_NONE && l->wanted.at[i].group != call->at) {
            call->at = l->wanted.at[i].group;
            call->refuse(call, KAFKA_COORDINATOR_LOAD_IN_PROGRESS);
        }
    }
    request_release(l->r->rq);
}

static void take_start(struct start_lookup *l, struct bytes topic,
                       const struct list_offsets_response_partition *p)
{
    const struct wanted_start *all = l->wanted.at;
    const struct wanted_start key = {
        .leader = all[l->next - 1].leader, .topic = topic, .partition = p->partition_index};

    if (p->error_code != KAFKA_NONE || p->offset < 0) {
        return;
    }
    for (int32_t at = LOWER_BOUND(i, l->next, compare_starts(&all[i], &key) < 0);
         at < l->next && compare_starts(&all[at], &key) == 0; at++) {
        *all[at].offset = p->offset;
        *all[at].error = KAFKA_NONE;
    }
}

static void starts_listed(struct task *t)
{
    struct start_lookup *l = CONTAINER_OF(t, struct start_lookup, task);

    for (int32_t i = 0; t->err == OK && i < l->listed.topics.len; i++) {
        for (int32_t k = 0; k < l->listed.topics.at[i].partitions.len; k++) {
            take_start(l, l->listed.topics.at[i].name, &l->listed.topics.at[i].partitions.at[k]);
        }
    }
    if (l->next < l->wanted.len && !t->arena->exhausted && !t->core->stopping) {
        ask_leader(t);
    } else {
        respond(l);
    }
}

static void ask_leader(struct task *t)
{
    struct start_lookup *l = CONTAINER_OF(t, struct start_lookup, task);
    const int32_t leader = l->wanted.at[l->next].leader;
    struct list_offsets_request in = {.replica_id = FIRST_OFFSET_REPLICA_ID};
    int32_t topics_max = 0, partitions_max = 0;

    for (; l->next < l->wanted.len && l->wanted.at[l->next].leader == leader; l->next++) {
        const struct wanted_start *w = &l->wanted.at[l->next];
        const struct list_offsets_request_topic topic = {.name = w->topic};
        const struct list_offsets_request_partition partition = {.partition_index = w->partition,
                                                                 .current_leader_epoch = -1,
                                                                 .timestamp = AT_EARLIEST,
                                                                 .weir_time_of_offset = -1};

        if (in.topics.len == 0 || !bytes_equal(w[-1].topic, w->topic)) {
            (void)ARRAY_APPEND(t->arena, in.topics.at, in.topics.len, topics_max, topic);
            partitions_max = 0;
        } else if (w[-1].partition == w->partition) {
            continue;
        }
        if (in.topics.len == 0 || t->arena->exhausted) {
            break;
        }
        struct list_offsets_request_partitions *to = &in.topics.at[in.topics.len - 1].partitions;

        (void)ARRAY_APPEND(t->arena, to->at, to->len, partitions_max, partition);
    }
    task_call(t,
              (struct task_call){
                  .to = task_node(leader), .api = API_LIST_OFFSETS, .in = &in, .out = &l->listed},
              starts_listed);
}

static void end_lookup(struct request *rq)
{
    task_deinit(rq->handler_state);
}

void replay_starts_fill(struct coordinator_request *r)
{
    struct request *rq = r->rq;
    const struct wanted_starts wanted = find_wanted(r);
    struct start_lookup *l = wanted.len == 0 ? NULL : ARENA_NEW(rq->arena, struct start_lookup);

    if (l == NULL || rq->arena->exhausted) { /* a response in an exhausted arena is not sent */
        return;
    }
    *l = (struct start_lookup){.r = r, .wanted = wanted};
    qsort(wanted.at, (size_t)wanted.len, sizeof(*wanted.at), compare_starts);
    task_init_in(&l->task, rq->core, rq->arena);
    task_set_timeout(&l->task, WAIT_US);
    rq->handler_state = &l->task;
    rq->sent = end_lookup;
    request_hold(rq);
    ask_leader(&l->task);
}
