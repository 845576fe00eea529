/* broker/maps/durable_map_store.c: serves the requests of durable maps, as a state machine on a state topic.
 *
 * WRITING  Each request becomes one batch, so it is atomic. Its records go into the table while the batch is built. If the batch
 *          then cannot be appended, the table is ahead of the log and is reloaded.
 * FENCING  OPEN stores a new random session id, and responds when that record is committed. Every earlier write is committed by
 *          then, and later writes of the old session are rejected. So READ returns committed state only.
 * RETRIES  The sequence number is stored with each write, so a delayed duplicate is not applied again, even after a failover.
 * FULL     An OPEN that cannot be written or committed still learns whether its map is empty, so that retention can free the disks.
 *          A majority first confirms that this replica still leads, which needs no write.
 * GARBAGE  Tombstones for deleted topics and dropped groups are written in batches of SWEEP_RECORDS, one batch at a time. This node's
 *          metadata image may lag. So a topic that is missing from the image counts as deleted only if the image is newer than the
 *          topic's creation. The search for deleted topics reads the whole table, so it runs at most once per REVIEW_US.
 */
#include "broker/maps/durable_map_store.h"

#include "base/mem.h"
#include "broker/core/node.h"
#include "broker/image/internal_topics.h"
#include "broker/maps/durable_map_discard.h"
#include "broker/maps/durable_map_table.h"

enum {
    BATCH_BYTES_MAX = 32 << 20,
    BUFFER_BYTES_KEPT = 4 << 10,
    PAGE_BYTES = 256 << 10,
    GROWTH_MAX = 3, /* a batch is rarely more than this many times the size of its request */
    SWEEP_RECORDS = 512,
    SWEEP_BYTES = 64 << 10,
    SWEEP_RETRY_US = 1000 * 1000,
    EMPTY_REPORTS_MAX = 4096,
    REVIEW_US = 500 * 1000,
    STALL_US = 4 * 1000 * 1000, /* shorter than the timeout of a call from another node */
};

struct waiter {
    struct list_link link;
    int64_t end_offset;
    struct durable_map_reply reply;
    struct durable_map_response response;
    bool opens_empty_map;
};

/* A DURABLE_MAP_SEEN_EMPTY that waits for the confirmation of leadership. */
struct empty_report {
    struct list_link link;
    struct durable_map_store *store;
    struct durable_map_reply reply;
    struct replica_confirmation confirmation;
};

struct durable_map_store {
    struct machine *machine;
    struct core *core;
    struct durable_map_table table;
    struct list waiters; /* by end_offset */
    struct list empty_reports;
    int64_t end_offset, committed_offset, swept_offset;
    bool topics_changed; /* a topic may have been deleted since the last sweep */
    struct timer sweep_timer, review_timer, stall_timer;
    struct batch_builder builder;
    struct buf record, batch;
};

static void send_response(struct core *on, struct durable_map_reply reply,
                          const struct durable_map_response *a)
{
    uint8_t head[DURABLE_MAP_RESPONSE_HEAD_BYTES];

    durable_map_response_put(a, head);
    reply.send(on, reply.context, (struct bytes){head, sizeof(head)});
}

static void send_status(struct core *on, struct durable_map_reply reply,
                        enum durable_map_status status)
{
    send_response(on, reply, &(struct durable_map_response){.status = status});
}

static uint64_t random_id(const struct durable_map_store *s)
{
    return env_random(s->core->env) | 1;
}

/* ---- writing records ---- */

static void buffers_init(struct durable_map_store *s)
{
    batch_builder_init(&s->builder, BATCH_BYTES_MAX);
    buf_init(&s->record, BATCH_BYTES_MAX);
    buf_init(&s->batch, BATCH_BYTES_MAX + BATCH_HEADER_BYTES);
}

static void buffers_deinit(struct durable_map_store *s)
{
    batch_builder_deinit(&s->builder);
    buf_deinit(&s->record);
    buf_deinit(&s->batch);
}

static enum err emit(struct durable_map_store *s, const struct durable_map_record *r)
{
    struct batch_builder_record out = {.timestamp_ms = s->core->wall_ms};

    TRY(durable_map_record_encode(r, &s->record, &out.key, &out.value));
    TRY(batch_builder_add(&s->builder, &out));
    return durable_map_table_apply(&s->table, r);
}

/* Appends the emitted records to the log, unless `e` is an error. After any error the store is reloaded. */
static enum err append(struct durable_map_store *s, enum err e)
{
    if (e == OK && s->builder.count > 0) {
        struct batch_builder_options options = batch_builder_options_default();

        e = batch_builder_finish(&s->builder, &options, &s->batch);
        e = e == OK ? machine_append(s->machine, buf_view(&s->batch), &s->end_offset) : e;
    }
    if (s->batch.cap > BUFFER_BYTES_KEPT) {
        buffers_deinit(s);
        buffers_init(s);
    }
    batch_builder_reset(&s->builder);
    buf_reset(&s->batch);
    if (e != OK) {
        machine_reload(s->machine);
    }
    return e;
}

/* ---- garbage collection ---- */

static enum err emit_group(struct durable_map_store *s, const struct stored_partition *p,
                           struct bytes name, uint64_t id)
{
    return emit(s, &(struct durable_map_record){.type = DURABLE_MAP_RECORD_GROUP,
                                                .is_tombstone = id == 0,
                                                .topic_id = p->topic_id,
                                                .partition = p->partition,
                                                .group_id = id,
                                                .bytes = name});
}

static enum err emit_removal(struct durable_map_store *s, uint64_t group_id, uint64_t key)
{
    return emit(s, &(struct durable_map_record){.type = DURABLE_MAP_RECORD_ENTRY,
                                                .is_tombstone = true,
                                                .group_id = group_id,
                                                .key = key});
}

static bool batch_is_full(const struct durable_map_store *s)
{
    return s->builder.count >= SWEEP_RECORDS || batch_builder_size(&s->builder) >= SWEEP_BYTES;
}

static bool is_deleted(const struct image *image, const struct stored_partition *p)
{
    return image_version(image) >= p->session.image_version &&
           image_topic_by_id(image, p->topic_id) == NULL;
}

static enum err sweep_partition(struct durable_map_store *s, struct stored_partition *p)
{
    while (!list_empty(&p->groups)) {
        if (batch_is_full(s)) {
            return OK;
        }
        TRY(emit_group(s, p, CONTAINER_OF(list_first(&p->groups), struct stored_group, link)->name,
                       0));
    }
    return emit(s, &(struct durable_map_record){.type = DURABLE_MAP_RECORD_PARTITION,
                                                .is_tombstone = true,
                                                .topic_id = p->topic_id,
                                                .partition = p->partition});
}

static enum err sweep_partitions(struct durable_map_store *s)
{
    map_for_each(&s->table.partitions, link)
    {
        struct stored_partition *p = CONTAINER_OF(link, struct stored_partition, link);

        if (is_deleted(s->core->image, p)) {
            TRY(sweep_partition(s, p));
        }
        if (batch_is_full(s)) {
            return OK;
        }
    }
    s->topics_changed = false;
    return OK;
}

static enum err sweep_orphans(struct durable_map_store *s)
{
    while (!list_empty(&s->table.orphans) && !batch_is_full(s)) {
        struct stored_group *g =
            CONTAINER_OF(list_first(&s->table.orphans), struct stored_group, link);
        uint64_t id = g->id;

        /* The group is freed with its last entry. */
        for (struct map_link *link = map_first(&g->entries); link != NULL && !batch_is_full(s);) {
            uint64_t key = CONTAINER_OF(link, struct stored_entry, link)->key;

            link = map_next(&g->entries, link);
            TRY(emit_removal(s, id, key));
        }
    }
    return OK;
}

static void sweep(struct durable_map_store *s)
{
    if ((!s->topics_changed && list_empty(&s->table.orphans)) || !machine_is_active(s->machine) ||
        s->committed_offset < s->swept_offset || timer_pending(&s->sweep_timer) ||
        durable_map_lacks_marks(machine_owner(s->machine))) {
        return;
    }
    if (!machine_has_room(s->machine, 2 * SWEEP_BYTES)) {
        core_timer(s->core, &s->sweep_timer, SWEEP_RETRY_US);
        return;
    }
    enum err e = s->topics_changed ? sweep_partitions(s) : OK;
    if (append(s, e == OK ? sweep_orphans(s) : e) == OK) {
        s->swept_offset = s->end_offset;
    }
}

static void sweep_again(struct timer *t)
{
    sweep(CONTAINER_OF(t, struct durable_map_store, sweep_timer));
}

/* ---- requests ---- */

static bool is_empty(const struct stored_partition *p)
{
    return p == NULL || list_empty(&p->groups);
}

static void send_retry(struct core *on, struct durable_map_reply reply, bool opens_empty_map)
{
    send_response(
        on, reply,
        &(struct durable_map_response){.status = DURABLE_MAP_RETRY,
                                       .session = opens_empty_map ? DURABLE_MAP_SEEN_EMPTY : 0});
}

static void finish_report(struct replica_confirmation *c, bool leads)
{
    struct empty_report *r = CONTAINER_OF(c, struct empty_report, confirmation);

    list_remove(&r->store->empty_reports, &r->link);
    if (!r->store->core->node->closing) {
        send_retry(r->store->core, r->reply, leads);
    }
    mem_free(r);
}

/* Responds to a request that cannot be stored. A replaced leader must not call a map empty: its successor may have filled it. */
static void refuse(struct durable_map_store *s, struct durable_map_reply reply,
                   bool opens_empty_map)
{
    struct replica *replica = &machine_owner(s->machine)->replica;

    if (!opens_empty_map || !replica_is_replicated(replica)) {
        send_retry(s->core, reply, opens_empty_map);
        return;
    }
    struct empty_report *r =
        s->empty_reports.len < EMPTY_REPORTS_MAX ? mem_alloc(sizeof(*r)) : NULL;

    if (r == NULL) {
        send_retry(s->core, reply, false);
        return;
    }
    *r = (struct empty_report){.store = s, .reply = reply, .confirmation.done = finish_report};
    list_add_last(&s->empty_reports, &r->link);
    replica_confirm(replica, &r->confirmation);
}

/* This replica has room and still leads, but its followers do not write. */
static void commits_stalled(struct timer *t)
{
    struct durable_map_store *s = CONTAINER_OF(t, struct durable_map_store, stall_timer);

    list_for_each (&s->waiters, link) {
        struct waiter *w = CONTAINER_OF(link, struct waiter, link);

        if (w->opens_empty_map) {
            list_remove(&s->waiters, link);
            refuse(s, w->reply, true);
            mem_free(w);
        }
    }
}

static void watch_commits(struct durable_map_store *s)
{
    if (!list_empty(&s->waiters) && !timer_pending(&s->stall_timer)) {
        s->stall_timer.fire = commits_stalled;
        core_timer(s->core, &s->stall_timer, STALL_US);
    }
}

static void respond_when_committed(struct durable_map_store *s, struct durable_map_reply reply,
                                   const struct durable_map_response *response,
                                   bool opens_empty_map)
{
    if (s->committed_offset >= s->end_offset) {
        send_response(s->core, reply, response);
        return;
    }
    struct waiter *w = mem_alloc(sizeof(*w));
    if (w == NULL) {
        send_status(s->core, reply, DURABLE_MAP_RETRY);
        return;
    }
    *w = (struct waiter){.end_offset = s->end_offset,
                         .reply = reply,
                         .response = *response,
                         .opens_empty_map = opens_empty_map};
    list_add_last(&s->waiters, &w->link);
    watch_commits(s);
}

static enum err emit_session(struct durable_map_store *s, const struct durable_map_request *rq,
                             const struct durable_map_session *session)
{
    return emit(s, &(struct durable_map_record){.type = DURABLE_MAP_RECORD_PARTITION,
                                                .topic_id = rq->topic_id,
                                                .partition = rq->partition,
                                                .session = *session});
}

static void serve_open(struct durable_map_store *s, const struct durable_map_request *rq,
                       struct durable_map_reply reply)
{
    const struct stored_partition *old =
        durable_map_table_partition(&s->table, rq->topic_id, rq->partition);
    struct durable_map_session session = {.id = random_id(s),
                                          .leader_epoch = rq->leader_epoch,
                                          .image_version = rq->image_version,
                                          .log = {.epoch = -1}};

    if (old != NULL && old->session.leader_epoch > rq->leader_epoch &&
        old->session.leader_epoch != rq->replaces_epoch) {
        send_response(s->core, reply,
                      &(struct durable_map_response){.status = DURABLE_MAP_STALE,
                                                     .leader_epoch = old->session.leader_epoch});
        return;
    }
    if (old != NULL) {
        session.log = old->session.log;
    }
    const bool was_empty = is_empty(old);

    if (append(s, emit_session(s, rq, &session)) != OK) {
        refuse(s, reply, was_empty);
        return;
    }
    struct stored_partition *p =
        durable_map_table_partition(&s->table, rq->topic_id, rq->partition);
    p->readable = true;
    s->topics_changed = s->topics_changed || is_deleted(s->core->image, p);
    respond_when_committed(
        s, reply, &(struct durable_map_response){.session = session.id, .log = session.log},
        was_empty);
}

/* Emits the records for one change. *g is the current group with this name, or NULL if the group has no entries. The function keeps *g
 * up to date. */
static enum err emit_change(struct durable_map_store *s, const struct stored_partition *p,
                            struct bytes name, struct stored_group **g,
                            const struct durable_map_change *change)
{
    if (change->kind == DURABLE_MAP_PUT) {
        if (*g == NULL) {
            TRY(emit_group(s, p, name, random_id(s)));
            *g = durable_map_table_group(&s->table, p, name);
        }
        return emit(s, &(struct durable_map_record){.type = DURABLE_MAP_RECORD_ENTRY,
                                                    .group_id = (*g)->id,
                                                    .key = change->key,
                                                    .bytes = change->bytes});
    }
    if (*g == NULL) {
        return OK;
    }
    if (change->kind == DURABLE_MAP_DROP) {
        *g = NULL;
        return emit_group(s, p, name, 0);
    }
    return durable_map_table_entry(&s->table, *g, change->key) == NULL
               ? OK
               : emit_removal(s, (*g)->id, change->key);
}

static enum err emit_write(struct durable_map_store *s, struct stored_partition *p,
                           const struct durable_map_request *rq)
{
    struct durable_map_session session = p->session;
    struct bytes rest = rq->changes, name = BYTES_NULL;
    struct stored_group *g = NULL;
    struct durable_map_change change;

    while (durable_map_change_next(&rest, &change) == OK) {
        if (change.kind == DURABLE_MAP_GROUP) {
            name = change.bytes;
            g = durable_map_table_group(&s->table, p, name);
        } else {
            TRY(emit_change(s, p, name, &g, &change));
        }
    }
    ASSERT(rq->session == session.id && rq->sequence == session.sequence + 1);
    session.sequence = rq->sequence;
    session.log = rq->log;
    p->readable = false;
    return emit_session(s, rq, &session);
}

static void serve_write(struct durable_map_store *s, struct stored_partition *p,
                        const struct durable_map_request *rq, struct durable_map_reply reply)
{
    if (rq->sequence > p->session.sequence + 1) { /* this log has lost a committed write */
        send_status(s->core, reply, DURABLE_MAP_FENCED);
    } else if (rq->sequence > p->session.sequence && append(s, emit_write(s, p, rq)) != OK) {
        send_status(s->core, reply, DURABLE_MAP_RETRY);
    } else {
        respond_when_committed(s, reply, &(struct durable_map_response){.status = DURABLE_MAP_OK},
                               false);
    }
}

/* Adds the group's entries to the page, starting at `link`. If the page becomes full, sets *next to the cursor for the next page. */
static enum err page_add(const struct stored_group *g, const struct map_link *link,
                         struct buf *page, struct durable_map_page_mark *next)
{
    TRY(durable_map_change_add(
        page, &(struct durable_map_change){.kind = DURABLE_MAP_GROUP, .bytes = g->name}));
    for (; link != NULL; link = map_next(&g->entries, link)) {
        const struct stored_entry *entry = CONTAINER_OF(link, const struct stored_entry, link);

        TRY(durable_map_change_add(
            page,
            &(struct durable_map_change){DURABLE_MAP_PUT, entry->key, {entry->value, entry->len}}));
        if (page->len >= PAGE_BYTES) {
            *next = (struct durable_map_page_mark){g->id, entry->key};
            break;
        }
    }
    return OK;
}

/* Fills a page with the entries that follow `after`. Returns ERR_NOT_FOUND if `after` is not an entry of the partition. */
static enum err page_fill(const struct durable_map_store *s, const struct stored_partition *p,
                          struct durable_map_page_mark after, struct buf *page)
{
    struct durable_map_response response = {.status = DURABLE_MAP_OK};
    const struct list_link *link = list_first(&p->groups);

    TRY(buf_reserve(page, DURABLE_MAP_RESPONSE_HEAD_BYTES));
    page->len = DURABLE_MAP_RESPONSE_HEAD_BYTES;
    if (after.group_id != 0) {
        const struct stored_group *g = durable_map_table_group_by_id(&s->table, after.group_id);
        const struct stored_entry *last = g == NULL || g->partition != p
                                              ? NULL
                                              : durable_map_table_entry(&s->table, g, after.key);

        if (last == NULL) {
            return ERR_NOT_FOUND;
        }
        TRY(page_add(g, map_next(&g->entries, &last->link), page, &response.next));
        link = list_next(&p->groups, &g->link);
    }
    for (; link != NULL && response.next.group_id == 0; link = list_next(&p->groups, link)) {
        const struct stored_group *g = CONTAINER_OF(link, const struct stored_group, link);

        TRY(g->entries.len == 0 ? OK : page_add(g, map_first(&g->entries), page, &response.next));
    }
    durable_map_response_put(&response, page->at);
    return OK;
}

/* Serves one page of a READ. Paging relies on the order of the hash map, which changes when the table is reloaded or the entries
 * change. So a READ is served only while p->readable is set. */
static void serve_read(struct durable_map_store *s, const struct stored_partition *p,
                       const struct durable_map_request *rq, struct durable_map_reply reply)
{
    struct buf page;

    buf_init(&page, 2 * PAGE_BYTES);
    enum err e = p->readable ? page_fill(s, p, rq->after, &page) : ERR_NOT_FOUND;
    if (e == OK) {
        reply.send(s->core, reply.context, buf_view(&page));
    } else {
        send_status(s->core, reply, e == ERR_NOT_FOUND ? DURABLE_MAP_FENCED : DURABLE_MAP_RETRY);
    }
    buf_deinit(&page);
}

static bool is_state_topic(struct bytes topic)
{
    return bytes_equal(topic, SHARE_STATE_TOPIC) || bytes_equal(topic, REMOTE_STATE_TOPIC);
}

void durable_map_store_serve(struct core *on, struct partition *p, struct bytes request,
                             struct durable_map_reply reply)
{
    struct durable_map_request rq;

    if (p == NULL || p->machine == NULL || !is_state_topic(p->topic) ||
        !machine_is_active(p->machine) || replica_is_handing_over(&p->replica) ||
        durable_map_request_parse(request, &rq) != OK) {
        send_status(on, reply, DURABLE_MAP_RETRY);
        return;
    }
    struct durable_map_store *s = machine_state(p->machine);
    struct stored_partition *stored =
        durable_map_table_partition(&s->table, rq.topic_id, rq.partition);

    if (rq.kind != DURABLE_MAP_READ && !machine_has_room(p->machine, GROWTH_MAX * request.len)) {
        refuse(s, reply, rq.kind == DURABLE_MAP_OPEN && is_empty(stored));
    } else if (durable_map_lacks_marks(p)) {
        durable_map_mark_if_lost(p, &s->table);
        refuse(s, reply,
               rq.kind == DURABLE_MAP_OPEN && is_empty(stored) && machine_is_active(p->machine));
    } else if (rq.kind == DURABLE_MAP_OPEN) {
        serve_open(s, &rq, reply);
    } else if (stored == NULL || stored->session.id != rq.session) {
        send_status(on, reply, DURABLE_MAP_FENCED);
    } else if (rq.kind == DURABLE_MAP_READ) {
        serve_read(s, stored, &rq, reply);
    } else {
        serve_write(s, stored, &rq, reply);
    }
}

static void respond_to_peer(struct core *on, void *context, struct bytes response)
{
    peers_respond(on, context, response);
}

void durable_map_store_serve_peer(struct core *on, const struct peer_message *m,
                                  struct peer_request *q)
{
    durable_map_store_serve(on, partition_find(on, &m->group, m->partition),
                            m->body_count == 1 ? m->body[0] : BYTES_NULL,
                            (struct durable_map_reply){respond_to_peer, q});
}

const char *durable_map_store_check(const struct machine *m)
{
    const struct durable_map_store *s = machine_state(m);
    int64_t previous = s->committed_offset + 1;

    list_for_each (&s->waiters, link) {
        const struct waiter *w = CONTAINER_OF(link, const struct waiter, link);

        if (w->end_offset < previous || w->end_offset > s->end_offset) {
            return "an answer waits for an offset that is committed, out of order, or not written";
        }
        previous = w->end_offset;
    }
    if (s->end_offset != plog_end(machine_owner(m)->log)) {
        return "the table does not end where its log ends";
    }
    return s->builder.count > 0 ? "the table has records that were not appended" : NULL;
}

/* ---- state machine callbacks ---- */

static enum err create(struct machine *m, enum memory_kind kind, void **state)
{
    struct durable_map_store *s = mem_zalloc(1, sizeof(*s));

    if (s == NULL) {
        return fail(ERR_NOMEM, "out of memory for a store of durable maps");
    }
    s->machine = m;
    s->core = machine_core(m);
    s->sweep_timer.fire = sweep_again;
    durable_map_table_init(&s->table, random_id(s), &s->core->memory[kind].bytes);
    buffers_init(s);
    *state = s;
    return OK;
}

static enum err create_for_queues(struct machine *m, void **state)
{
    return create(m, MEMORY_QUEUES, state);
}

static enum err create_for_objects(struct machine *m, void **state)
{
    return create(m, MEMORY_OBJECT_LISTS, state);
}

static enum err load(void *state, struct bytes batch)
{
    struct durable_map_store *s = state;
    struct batch_header header;
    struct record_reader reader;
    struct record record;
    enum err e;

    TRY(batch_header_read(batch, &header));
    if (batch_is_control(&header)) {
        return OK;
    }
    record_reader_init(&reader, batch_records(batch), header.record_count);
    while ((e = record_next(&reader, &record)) == OK) {
        struct durable_map_record r;

        e = durable_map_record_decode(record.key, record.value, &r);
        if (e != ERR_NOT_FOUND) {
            TRY(e == OK ? durable_map_table_apply(&s->table, &r) : e);
        }
    }
    return e == ERR_NOT_FOUND ? OK : fail(ERR_CORRUPT, "a batch of a state topic is malformed");
}

static void review_topics(struct timer *t)
{
    struct durable_map_store *s = CONTAINER_OF(t, struct durable_map_store, review_timer);

    s->topics_changed = s->table.partitions.len > 0;
    sweep(s);
}

static void image_changed(void *state, const struct image *old)
{
    struct durable_map_store *s = state;

    (void)old;
    if (s->table.partitions.len > 0 && !timer_pending(&s->review_timer)) {
        s->review_timer.fire = review_topics;
        core_timer(s->core, &s->review_timer, REVIEW_US);
    }
}

static void loaded(void *state, int64_t end_offset)
{
    struct durable_map_store *s = state;

    s->end_offset = MAX(s->end_offset, end_offset); /* committed() may have swept already */
    durable_map_mark_if_lost(machine_owner(s->machine), &s->table);
    review_topics(&s->review_timer);
}

static void committed(void *state, int64_t end_offset)
{
    struct durable_map_store *s = state;

    ASSERT(end_offset >= s->committed_offset);
    s->committed_offset = end_offset;
    while (!list_empty(&s->waiters)) {
        struct waiter *w = CONTAINER_OF(list_first(&s->waiters), struct waiter, link);

        if (w->end_offset > end_offset) {
            break;
        }
        list_remove(&s->waiters, &w->link);
        send_response(s->core, w->reply, &w->response);
        mem_free(w);
        timer_wheel_cancel(&s->core->timers, &s->stall_timer);
    }
    watch_commits(s);
    sweep(s);
}

static void lost(void *state)
{
    machine_reload(((struct durable_map_store *)state)->machine);
}

static void destroy(void *state)
{
    struct durable_map_store *s = state;

    while (!list_empty(&s->waiters)) {
        struct waiter *w = CONTAINER_OF(list_take(&s->waiters), struct waiter, link);

        if (!s->core->node->closing) {
            send_status(s->core, w->reply, DURABLE_MAP_RETRY);
        }
        mem_free(w);
    }
    list_for_each (&s->empty_reports, link) {
        struct empty_report *r = CONTAINER_OF(link, struct empty_report, link);

        replica_confirm_cancel(&machine_owner(s->machine)->replica, &r->confirmation);
        finish_report(&r->confirmation, false);
    }
    timer_wheel_cancel(&s->core->timers, &s->sweep_timer);
    timer_wheel_cancel(&s->core->timers, &s->review_timer);
    timer_wheel_cancel(&s->core->timers, &s->stall_timer);
    durable_map_table_deinit(&s->table);
    buffers_deinit(s);
    mem_free(s);
}

const struct durable_map_table *durable_map_store_table(const struct machine *m)
{
    return &((const struct durable_map_store *)machine_state(m))->table;
}

#define STORE_MACHINE(name, role_, create_)                                                    \
    {                                                                                          \
        .topic = (name), .role = (role_), .create = (create_), .load = load, .loaded = loaded, \
        .committed = committed, .lost = lost, .image_changed = image_changed,                  \
        .discard = durable_map_discard, .destroy = destroy,                                    \
    }

const struct machine_kind share_state_machine =
    STORE_MACHINE(SHARE_STATE_TOPIC, PLOG_OFFSETS, create_for_queues);
const struct machine_kind remote_state_machine =
    STORE_MACHINE(REMOTE_STATE_TOPIC, PLOG_REMOTE_STATE, create_for_objects);
