/* broker/maps/durable_map.c: the client side: a partition's leader loads its map and sends changes to the store.
 *
 * ONE REQUEST  At most one request is in flight, and it is retried until it gets a response. Changes accumulate meanwhile, so a busy
 *              partition sends few, large writes.
 * STEPS        All callbacks and sends happen in step(), which runs as a separate message. So the changes made in one callback
 *              are sent together, and callbacks never nest.
 * STALE        The store rejects a leader whose epoch is lower than the stored epoch. Usually that leader is deposed and does not know
 *              it yet. But a forced recovery may lower the epoch. So a rejected leader may retry once a majority has confirmed that
 *              it is still the leader.
 * LIFETIME     A closed map is freed once its step message has run and its request to another core has returned.
 */
#include "broker/maps/durable_map.h"

#include "base/backoff.h"
#include "base/log.h"
#include "base/mem.h"
#include "broker/controller/auto_create.h"
#include "broker/core/node.h"
#include "broker/image/internal_topics.h"
#include "broker/image/leaders.h"
#include "broker/maps/durable_map_store.h"
#include "broker/maps/durable_map_wire.h"
#include "broker/partition/returned_disk.h"

enum {
    RETRY_US_MIN = 2 * 1000,
    RETRY_US_MAX = 100 * 1000,
    CALL_US = 5 * 1000 * 1000,
    WARN_US = 30 * 1000 * 1000,
    BUFFER_BYTES_KEPT = 16 << 10,
    ALWAYS_LOADED_BYTES = 256 << 10,
    LOADED_BYTES_MAX = 1 << 30,
};

enum phase { OPENING, CONFIRMING, READING, LOADED, FAILED, ENDED };

struct durable_map {
    struct list_link link; /* in core->durable_maps */
    struct core *core;
    struct partition *partition; /* NULL once the map is closed */
    struct partition_observer observer;
    const struct durable_map_user *user;
    void *context;
    enum phase phase;
    struct message step;
    bool step_queued;
    uint64_t seen_empty_until_us;

    /* The current request. `head` has its decoded fields, and `request` has its encoded bytes, including the changes. `request.len` is
     * 0 if there is no current request. */
    struct durable_map_request head;
    struct buf request, response;
    enum { UNSENT, AT_CORE, AT_NODE, RESPONDED } progress;
    struct partition_op op;
    struct peer_call call;
    struct timer retry;
    uint64_t retry_us, waiting_since_us;
    struct replica_confirmation confirmation;

    struct durable_map_log_mark stored_log;
    struct buf pages; /* the entries read so far, while READING */

    /* Space for a request header, then the changes that are not part of a request yet. */
    struct buf changes;
    size_t group_at, group_len; /* where the last group name is in `changes` */
    uint64_t changed_mark, committed_mark;

    struct memory_account *memory;
    size_t charged_bytes; /* this struct and its buffers, as of the last step */
};

static void step_soon(struct durable_map *s);

static void buffer_clear(struct buf *b)
{
    size_t max = b->max;

    if (b->cap > BUFFER_BYTES_KEPT) {
        buf_deinit(b);
        buf_init(b, max);
    }
    buf_reset(b);
}

static void give_up(struct durable_map *s, const char *why)
{
    if (s->phase < FAILED) {
        log_info("the stored state of a partition is loaded again",
                 "topic=%.*s partition=%d state_topic=%.*s reason=\"%s\"",
                 BYTES_ARG(s->partition->topic), s->partition->key.partition,
                 BYTES_ARG(s->user->topic), why);
        s->phase = FAILED;
        step_soon(s);
    }
}

/* ---- sending ---- */

static void retry_fired(struct timer *t)
{
    step_soon(CONTAINER_OF(t, struct durable_map, retry));
}

static void retry_later(struct durable_map *s)
{
    struct core *c = s->core;

    if (c->now_us - s->waiting_since_us >= WARN_US) {
        s->waiting_since_us = c->now_us;
        log_warn("a partition is waiting for its state topic; check that topic's leaders and disks",
                 "topic=%.*s partition=%d state_topic=%.*s", BYTES_ARG(s->partition->topic),
                 s->partition->key.partition, BYTES_ARG(s->user->topic));
    }
    s->progress = UNSENT;
    core_timer(c, &s->retry, s->retry_us);
    s->retry_us = backoff(s->retry_us, RETRY_US_MAX, 1);
}

/* Copies the response. If it is missing or cannot be copied, the buffer stays empty, which causes a retry. */
static void keep_response(struct durable_map *s, struct bytes response)
{
    buffer_clear(&s->response);
    if (response.len > 0 && buf_add(&s->response, response) != OK) {
        buf_reset(&s->response);
    }
}

/* Runs on the store's core, which may use the request and response buffers until the operation finishes. */
static void response_from_core(struct core *on, void *context, struct bytes response)
{
    struct durable_map *s = context;

    (void)on;
    keep_response(s, response);
    partition_op_finish(&s->op);
}

static void op_run(struct partition_op *op, struct partition *p)
{
    struct durable_map *s = CONTAINER_OF(op, struct durable_map, op);

    if (p != NULL) {
        /* Release the reference to the partition now. The store normally responds before the partition is closed. At shutdown it does
         * not respond, and a reference that waited for the response would leak. */
        op->at = NULL;
        partition_leave(p);
    }
    durable_map_store_serve(op->owner, p, buf_view(&s->request),
                            (struct durable_map_reply){response_from_core, s});
}

static void op_done(struct partition_op *op)
{
    struct durable_map *s = CONTAINER_OF(op, struct durable_map, op);

    s->progress = RESPONDED;
    step_soon(s);
}

static void response_from_node(struct core *on, struct peer_call *call, enum err e,
                               struct bytes response)
{
    struct durable_map *s = CONTAINER_OF(call, struct durable_map, call);

    (void)on;
    if (e == ERR_LIMIT && s->request.len > 2 * DURABLE_MAP_UNSENT_BYTES_SOFT) {
        give_up(s, "its changes are too large for the connection to another node");
    }
    keep_response(s, e == OK ? response : BYTES_NULL);
    s->progress = RESPONDED;
    step_soon(s);
}

/* The broker that leads the store's partition; -1 if unknown. */
static int32_t store_leader(const struct durable_map *s, const struct image_topic *topic)
{
    return s->core->peers == NULL
               ? s->core->node->broker_id
               : leader_of(topic, durable_map_store_of(s->partition->key.topic_id,
                                                       s->partition->key.partition,
                                                       topic->partition_count))
                     .broker;
}

static void send_request(struct durable_map *s)
{
    struct core *c = s->core;
    const struct image_topic *topic = image_topic_by_name(c->image, s->user->topic);

    /* The stored map must never be ahead of the records that survive a crash. */
    ASSERT(s->progress == UNSENT && replica_promised(&s->partition->replica) >= s->head.log.end);
    if (topic == NULL) {
        topic_auto_create(c, s->user->topic);
    }
    int32_t leader = topic == NULL ? -1 : store_leader(s, topic);
    if (leader < 0) {
        retry_later(s);
        return;
    }
    int32_t index = durable_map_store_of(s->partition->key.topic_id, s->partition->key.partition,
                                         topic->partition_count);
    if (leader == c->node->broker_id) {
        s->progress = AT_CORE;
        s->op = (struct partition_op){
            .topic_id = topic->id, .partition = index, .run = op_run, .done = op_done};
        partition_op_submit(c, &s->op);
        return;
    }
    const struct bytes body = buf_view(&s->request);
    s->progress = AT_NODE;
    s->call = (struct peer_call){.done = response_from_node};
    peers_call(c, &s->call,
               &(struct peer_message){.node = leader,
                                      .kind = PEER_DURABLE_MAP,
                                      .group = topic->id,
                                      .partition = index,
                                      .head = BYTES(""),
                                      .body = &body,
                                      .body_count = 1},
               CALL_US);
}

/* s->request must have space for the header. */
static void request_begin(struct durable_map *s, enum durable_map_request_kind kind)
{
    ASSERT(s->request.cap >= DURABLE_MAP_REQUEST_HEAD_BYTES);
    s->head.kind = kind;
    s->request.len = MAX(s->request.len, (size_t)DURABLE_MAP_REQUEST_HEAD_BYTES);
    durable_map_request_put(&s->head, s->request.at);
    s->progress = UNSENT;
    s->retry_us = RETRY_US_MIN;
    s->waiting_since_us = s->core->now_us;
}

static void write_begin(struct durable_map *s)
{
    struct buf emptied = s->request;

    ASSERT(s->committed_mark == s->head.sequence && s->changed_mark == s->head.sequence + 1);
    s->request = s->changes;
    s->changes = emptied;
    s->head.sequence++;
    s->head.log = (struct durable_map_log_mark){plog_epoch(s->partition->log),
                                                partition_high_watermark(s->partition)};
    request_begin(s, DURABLE_MAP_WRITE);
}

/* ---- loading ---- */

static void confirmed(struct replica_confirmation *c, bool leads)
{
    struct durable_map *s = CONTAINER_OF(c, struct durable_map, confirmation);

    s->phase = OPENING;
    s->head.replaces_epoch = leads ? s->head.replaces_epoch : -1;
    request_begin(s, DURABLE_MAP_OPEN);
    retry_later(s);
}

static void opened(struct durable_map *s, const struct durable_map_response *a)
{
    struct replica *r = &s->partition->replica;

    if (a->status == DURABLE_MAP_OK) {
        s->phase = READING;
        s->stored_log = a->log;
        s->head.session = a->session;
        s->head.after = (struct durable_map_page_mark){0};
        buf_reset(&s->pages);
        request_begin(s, DURABLE_MAP_READ);
        return;
    }
    s->phase = CONFIRMING;
    s->head.replaces_epoch = a->leader_epoch;
    s->confirmation = (struct replica_confirmation){.done = confirmed};
    if (replica_is_replicated(r)) {
        replica_confirm(r, &s->confirmation);
    } else {
        confirmed(&s->confirmation, true);
    }
}

/* Computes `valid_end` for loaded(). At the last write, the log had records up to `stored.end`, of epochs up to `stored.epoch`. */
static int64_t valid_end(const struct partition *p, struct durable_map_log_mark stored)
{
    int32_t epoch;
    int64_t end;

    if (stored.epoch < 0) {
        return INT64_MAX;
    }
    if (!returned_disk_epoch_end(p, stored.epoch, &epoch, &end)) {
        end = plog_start(p->log);
    }
    return end >= stored.end ? INT64_MAX : end;
}

static void report_entries(struct durable_map *s)
{
    struct bytes rest = buf_view(&s->pages), group = BYTES_NULL;
    struct durable_map_change change;

    while (s->partition != NULL && durable_map_change_next(&rest, &change) == OK) {
        if (change.kind == DURABLE_MAP_GROUP) {
            group = change.bytes;
        } else if (change.kind == DURABLE_MAP_PUT) {
            enum err e = s->user->entry(s->context, group, change.key, change.bytes);

            if (e != OK) {
                give_up(s, err_cause(e));
                return;
            }
        }
    }
    buffer_clear(&s->pages);
    if (s->partition != NULL) {
        s->phase = LOADED;
        s->user->loaded(s->context, valid_end(s->partition, s->stored_log));
    }
}

/* The user builds its own state from the pages, so there must be room for them a second time. */
static bool pages_fit(const struct durable_map *s)
{
    return s->pages.len <= ALWAYS_LOADED_BYTES ||
           s->pages.len <= memory_load_room(&s->core->node->memory, false);
}

static void page_arrived(struct durable_map *s, const struct durable_map_response *a)
{
    if (a->status != DURABLE_MAP_OK) { /* usually because the store has a new leader */
        s->phase = OPENING;
        s->head.replaces_epoch = -1;
        request_begin(s, DURABLE_MAP_OPEN);
    } else if (buf_add(&s->pages, a->changes) != OK) {
        give_up(s, "out of memory");
    } else if (!pages_fit(s)) {
        s->memory->refusals++;
        give_up(
            s,
            "it does not fit in memory; raise the container's memory or weir.memory.limit.bytes");
    } else if (a->next.group_id != 0) {
        s->head.after = a->next;
        request_begin(s, DURABLE_MAP_READ);
    } else {
        buf_reset(&s->request);
        buffer_clear(&s->response);
        report_entries(s);
    }
}

/* ---- steps ---- */

static void take_response(struct durable_map *s)
{
    struct durable_map_response a;

    if (s->response.len == 0 || durable_map_response_parse(buf_view(&s->response), &a) != OK) {
        a = (struct durable_map_response){.status = DURABLE_MAP_RETRY};
    }
    s->progress = UNSENT;
    if (a.status == DURABLE_MAP_RETRY) {
        if (a.session == DURABLE_MAP_SEEN_EMPTY) {
            s->seen_empty_until_us = s->core->now_us + CALL_US;
        }
        retry_later(s);
    } else if (s->phase == OPENING) {
        opened(s, &a);
    } else if (s->phase == READING) {
        page_arrived(s, &a);
    } else if (a.status == DURABLE_MAP_OK) {
        ASSERT(s->head.kind == DURABLE_MAP_WRITE && s->head.sequence == s->committed_mark + 1);
        buffer_clear(&s->request);
        s->committed_mark = s->head.sequence;
        s->user->committed(s->context, s->committed_mark);
    } else {
        give_up(s, "another leader has opened it");
    }
}

static void advance(struct durable_map *s)
{
    if (s->phase < FAILED && s->progress == RESPONDED) {
        take_response(s);
    }
    if (s->phase == FAILED) {
        s->phase = ENDED;
        s->user->lost(s->context);
    }
    if (s->phase == LOADED && s->request.len == 0 && s->changes.len > 0) {
        write_begin(s);
    }
    if (s->phase < FAILED && s->phase != CONFIRMING && s->request.len > 0 &&
        s->progress == UNSENT && !timer_pending(&s->retry) &&
        replica_promised(&s->partition->replica) >= s->head.log.end) {
        send_request(s);
    }
}

/* The response is not counted, because another core may be writing it. It is small except during a load, and then it moves to `pages`. */
static void update_account(struct durable_map *s)
{
    s->memory->bytes -= s->charged_bytes;
    s->charged_bytes = sizeof(*s) + s->request.cap + s->changes.cap + s->pages.len;
    memory_charge(s->memory, s->charged_bytes);
}

static void state_free(struct durable_map *s)
{
    memory_release(s->memory, s->charged_bytes);
    list_remove(&s->core->durable_maps, &s->link);
    buf_deinit(&s->request);
    buf_deinit(&s->response);
    buf_deinit(&s->pages);
    buf_deinit(&s->changes);
    mem_free(s);
}

static void step(struct core *on, struct message *m)
{
    struct durable_map *s = CONTAINER_OF(m, struct durable_map, step);

    (void)on;
    s->step_queued = false;
    advance(s);
    update_account(s);
    if (s->partition == NULL && !s->step_queued && s->progress != AT_CORE) {
        state_free(s);
    }
}

static void step_soon(struct durable_map *s)
{
    if (!s->step_queued && !s->core->node->closing) {
        s->step_queued = true;
        s->step.run = step;
        core_later(s->core, &s->step);
    }
}

static void log_moved(struct partition_observer *o, enum err e)
{
    struct durable_map *s = CONTAINER_OF(o, struct durable_map, observer);

    (void)e;
    if (s->request.len > 0 && s->progress == UNSENT) {
        step_soon(s);
    }
}

static const struct partition_hooks hooks = {.moved = log_moved};

/* ---- public functions ---- */

enum err durable_map_open(struct partition *p, const struct durable_map_user *user, void *context,
                          struct durable_map **out)
{
    struct durable_map *s = mem_zalloc(1, sizeof(*s));

    if (s == NULL) {
        return fail(ERR_NOMEM, "out of memory for the stored state of a partition");
    }
    *s = (struct durable_map){.core = p->core, .user = user, .context = context};
    s->memory = &p->core->memory[bytes_equal(user->topic, SHARE_STATE_TOPIC) ? MEMORY_QUEUES
                                                                             : MEMORY_OBJECT_LISTS];
    list_add_last(&p->core->durable_maps, &s->link);
    buf_init(&s->request, DURABLE_MAP_UNSENT_BYTES_MAX);
    buf_init(&s->changes, DURABLE_MAP_UNSENT_BYTES_MAX);
    buf_init(&s->response, DURABLE_MAP_UNSENT_BYTES_MAX);
    buf_init(&s->pages, LOADED_BYTES_MAX);
    if (buf_reserve(&s->request, DURABLE_MAP_REQUEST_HEAD_BYTES) != OK) {
        state_free(s);
        return fail(ERR_NOMEM, "out of memory for the stored state of a partition");
    }
    s->partition = p;
    s->retry.fire = retry_fired;
    s->head = (struct durable_map_request){.topic_id = p->key.topic_id,
                                           .partition = p->key.partition,
                                           .leader_epoch = p->replica.role.epoch,
                                           .replaces_epoch = -1,
                                           .image_version = image_version(p->core->image)};
    partition_observe(p, &s->observer, &hooks);
    request_begin(s, DURABLE_MAP_OPEN);
    step_soon(s);
    *out = s;
    return OK;
}

void durable_map_close(struct durable_map *s)
{
    if (s == NULL) {
        return;
    }
    partition_unobserve(s->partition, &s->observer);
    replica_confirm_cancel(&s->partition->replica, &s->confirmation);
    timer_wheel_cancel(&s->core->timers, &s->retry);
    peers_call_cancel(s->core, &s->call);
    s->partition = NULL;
    s->phase = ENDED;
    step_soon(s);
}

static bool is_last_group(const struct durable_map *s, struct bytes group)
{
    return s->changes.len > 0 &&
           bytes_equal(group, (struct bytes){s->changes.at + s->group_at, s->group_len});
}

static enum err change_add(struct durable_map *s, struct bytes group,
                           const struct durable_map_change *change)
{
    if (!is_last_group(s, group)) {
        if (s->changes.len == 0) {
            TRY(buf_reserve(&s->changes, DURABLE_MAP_REQUEST_HEAD_BYTES));
            s->changes.len = DURABLE_MAP_REQUEST_HEAD_BYTES;
        }
        TRY(durable_map_change_add(
            &s->changes, &(struct durable_map_change){.kind = DURABLE_MAP_GROUP, .bytes = group}));
        s->group_at = s->changes.len - group.len;
        s->group_len = group.len;
    }
    return durable_map_change_add(&s->changes, change);
}

static void stage(struct durable_map *s, struct bytes group,
                  const struct durable_map_change *change)
{
    ASSERT(s->phase >= LOADED && s->partition != NULL);
    ASSERT(group.len <= DURABLE_MAP_GROUP_BYTES_MAX);
    ASSERT(change->bytes.len <= DURABLE_MAP_VALUE_BYTES_MAX);
    s->changed_mark = s->head.sequence + 1;
    if (s->phase != LOADED) {
        return;
    }
    enum err e = change_add(s, group, change);
    if (e != OK) {
        give_up(s, e == ERR_LIMIT ? "too many changes are waiting" : "out of memory");
    } else if (s->request.len == 0) {
        step_soon(s);
    }
}

void durable_map_put(struct durable_map *s, struct bytes group, uint64_t key, struct bytes value)
{
    stage(s, group, &(struct durable_map_change){DURABLE_MAP_PUT, key, value});
}

void durable_map_remove(struct durable_map *s, struct bytes group, uint64_t key)
{
    stage(s, group, &(struct durable_map_change){.kind = DURABLE_MAP_REMOVE, .key = key});
}

void durable_map_drop(struct durable_map *s, struct bytes group)
{
    stage(s, group, &(struct durable_map_change){.kind = DURABLE_MAP_DROP});
}

uint64_t durable_map_mark(const struct durable_map *s)
{
    return s->changed_mark;
}

bool durable_map_is_committed(const struct durable_map *s, uint64_t mark)
{
    return mark <= s->committed_mark;
}

bool durable_map_is_seen_empty(const struct durable_map *s)
{
    return s != NULL && s->phase == OPENING && s->core->now_us < s->seen_empty_until_us;
}

bool durable_map_has_room(const struct durable_map *s)
{
    return s->changes.len < DURABLE_MAP_UNSENT_BYTES_SOFT;
}

const char *durable_map_check(const struct durable_map *s)
{
    bool is_moving = s->step_queued || s->progress != UNSENT || timer_pending(&s->retry) ||
                     s->phase == CONFIRMING ||
                     replica_promised(&s->partition->replica) < s->head.log.end;

    if (s->phase >= FAILED) {
        return NULL;
    }
    if (s->head.sequence - s->committed_mark != (s->phase == LOADED && s->request.len > 0)) {
        return "the write that is under way is not the one after the last commit";
    }
    if (s->changed_mark != s->head.sequence + (s->changes.len > 0)) {
        return "the mark does not cover exactly the changes that were made";
    }
    return (s->request.len > 0 || s->changes.len > 0) && !is_moving
               ? "a request or a change waits, and nothing will send it"
               : NULL;
}

/* ---- hooks of a core ---- */

void durable_maps_peer_changed(struct core *on, int32_t node, bool alive)
{
    list_for_each (&on->durable_maps, link) {
        struct durable_map *s = CONTAINER_OF(link, struct durable_map, link);

        if (!alive && s->partition != NULL && s->progress == AT_NODE && s->call.node == node) {
            peers_call_cancel(on, &s->call);
            response_from_node(on, &s->call, ERR_CLOSED, BYTES_NULL);
        }
    }
}

void durable_maps_free(struct core *c)
{
    list_for_each (&c->durable_maps, link) {
        struct durable_map *s = CONTAINER_OF(link, struct durable_map, link);

        ASSERT(s->partition == NULL);
        state_free(s);
    }
}
