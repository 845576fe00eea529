/* broker/coordinators/coordinator.c: the frame in which operations run.
 *
 * WHY      Whatever a client may rely on must survive the coordinator. So an operation changes state by records
 *          only, the records of an operation are one batch, and answers wait until the batch is on disk.
 * FLOW     take -> operation: write ..., call_end -> end: append one batch -> its offset is what the ended calls wait
 *          for -> durable -> answer
 * READING  An operation sees what others have put but not made durable. If its own batch is empty, its calls wait
 *          for the records of the subject they are about: so no answer shows what a crash could take back.
 * FAILURE  No undo: memory that is ahead of the log is thrown away whole, and built again from the log. That is
 *          the same path as a change of leader, so it is not a rare one.
 * OWNER    One core. LIMITS COORDINATOR_BATCH_BYTES_MAX; scratch SCRATCH_BYTES_MAX.
 */
#include "broker/coordinators/coordinator.h"

#include "base/log.h"

enum {
    SCRATCH_BYTES_MAX = 256 << 20,
    SCRATCH_STEP_BYTES = 48 << 20,
    BATCH_KEPT_BYTES = 32 << 10, /* a larger buffer is given back when the operation ends */
    OPERATION_MEMORY_PART = 32,  /* of the budget */
    OPERATION_BYTES_MIN = 3 << 20,
    ROOM_RETRY_MS = 10,
    ROOM_RETRIES_MAX = 500, /* of a batch */
};

#define AGE_HEADER BYTES("weir.age_ms")

/* ---- calls ---- */

static void call_answer(struct coordinator *c, struct coordinator_call *call)
{
    list_remove(&c->calls, &call->link);
    call->answer(call);
}

/* By wait_offset; most come in order. */
static void waiter_add(struct coordinator *c, struct coordinator_call *call)
{
    struct list behind = {0};

    while (!list_empty(&c->waiters)) {
        struct list_link *last = list_last(&c->waiters);

        if (CONTAINER_OF(last, struct coordinator_call, waiter)->wait_offset <= call->wait_offset) {
            break;
        }
        list_remove(&c->waiters, last);
        list_add_first(&behind, last);
    }
    list_add_last(&c->waiters, &call->waiter);
    while (!list_empty(&behind)) {
        list_add_last(&c->waiters, list_take(&behind));
    }
}

static void waiters_answer(struct coordinator *c)
{
    while (!list_empty(&c->waiters)) {
        struct list_link *first = list_first(&c->waiters);
        struct coordinator_call *call = CONTAINER_OF(first, struct coordinator_call, waiter);

        if (call->wait_offset > c->durable_offset) {
            break;
        }
        list_remove(&c->waiters, first);
        call_answer(c, call);
    }
}

void coordinator_call_end(struct coordinator *c, const struct coordinator_subject *subject,
                          struct coordinator_call *call)
{
    ASSERT(c->running && !list_linked(&call->waiter));
    call->wait_offset = subject == NULL ? c->end_offset : subject->end_offset;
    list_add_last(&c->ended, &call->waiter);
}

static void refuse_now(struct coordinator_call *call, enum kafka_error error)
{
    call->refuse(call, error);
    call->answer(call);
}

/* Clients are told to look for the coordinator again. */
static void calls_refuse(struct coordinator *c)
{
    while (!list_empty(&c->calls)) {
        struct list_link *first = list_first(&c->calls);
        struct coordinator_call *call = CONTAINER_OF(first, struct coordinator_call, link);

        if (list_linked(&call->waiter)) {
            call->waiter = (struct list_link){0}; /* the lists are emptied as a whole below */
        }
        call->refuse(call, KAFKA_NOT_COORDINATOR);
        call_answer(c, call);
    }
    list_init(&c->waiters);
    list_init(&c->ended);
}

/* ---- operations ---- */

void coordinator_break(struct coordinator *c)
{
    c->broken = true;
}

static void lose(struct coordinator *c, const char *why)
{
    log_warn("reloading the coordinator from its log", "of=%s partition=%d calls=%zu why=%s",
             c->name, c->partition, c->calls.len, why);
    c->state = COORDINATOR_LOST;
    calls_refuse(c);
    c->host.lost(c->host.context);
}

void coordinator_begin(struct coordinator *c)
{
    ASSERT(!c->running && c->state == COORDINATOR_ACTIVE);
    c->running = true;
    c->broken = c->transactional = false;
}

static bool may_begin(const struct coordinator *c)
{
    return c->batch.count == 0 && c->host.has_room(c->host.context, COORDINATOR_ROOM_BYTES);
}

bool coordinator_take(struct coordinator *c, struct coordinator_call *call)
{
    call->link = call->waiter = (struct list_link){0};
    call->wrote = call->early = false;
    if (c->state == COORDINATOR_LOST) {
        refuse_now(call, KAFKA_NOT_COORDINATOR);
        return false;
    }
    if (c->state == COORDINATOR_LOADING || !may_begin(c)) {
        refuse_now(call, KAFKA_COORDINATOR_LOAD_IN_PROGRESS);
        return false;
    }
    list_add_last(&c->calls, &call->link);
    coordinator_begin(c);
    c->call = call;
    return true;
}

bool coordinator_write(struct coordinator *c, struct coordinator_subject *subject,
                       const struct batch_builder_record *record)
{
    ASSERT(c->running);
    if (c->broken || c->scratch.exhausted || batch_builder_add(&c->batch, record) != OK) {
        coordinator_break(c);
        return false;
    }
    if (subject != NULL && !list_linked(&subject->touched)) {
        list_add_last(&c->touched, &subject->touched);
    }
    return true;
}

bool coordinator_admits(struct coordinator *c, enum memory_kind kind, enum memory_growth growth,
                        size_t bytes)
{
    struct memory_claim claim = {
        .growth = growth,
        .bytes = bytes,
        .client_id = BYTES(""),
        .host = BYTES(""),
    };

    if (c->call != NULL) {
        claim.client_id = c->call->client_id;
        claim.host = c->call->client_host;
        claim.port = c->call->caller == NULL ? 0 : c->call->caller->peer.port;
    }
    /* What transactions add is freed soon, so it does not show who holds the memory. */
    if (growth != GROWTH_WORK || kind == MEMORY_GROUPS) {
        memory_user_adds(&c->host.memory[kind], MEMORY_USER_CLIENT,
                         claim.client_id.len > 0 ? claim.client_id : claim.host, bytes);
    }
    return memory_reserve_admits(c->host.reserve, &c->host.memory[kind], &claim);
}

size_t coordinator_bytes_max(const struct coordinator *c, size_t bytes)
{
    const struct memory_budget *b = c->host.memory[MEMORY_GROUPS].budget;

    return b == NULL ? bytes
                     : MIN(bytes, MAX(b->total_bytes / OPERATION_MEMORY_PART,
                                      (size_t)OPERATION_BYTES_MIN));
}

bool coordinator_step_is_full(const struct coordinator *c, size_t bytes)
{
    return c->broken || batch_builder_size(&c->batch) >= coordinator_bytes_max(c, bytes) ||
           c->scratch.bytes >= coordinator_bytes_max(c, SCRATCH_STEP_BYTES);
}

bool coordinator_write_for(struct coordinator *c, int64_t producer_id, int16_t producer_epoch)
{
    ASSERT(c->running && c->batch.count == 0);
    if (c->host.producer_ok != NULL &&
        !c->host.producer_ok(c->host.context, producer_id, producer_epoch)) {
        return false;
    }
    c->transactional = true;
    c->producer_id = producer_id;
    c->producer_epoch = producer_epoch;
    return true;
}

void coordinator_forget(struct coordinator *c, struct coordinator_subject *subject)
{
    if (list_linked(&subject->touched)) {
        list_remove(&c->touched, &subject->touched);
    }
}

/* The header is "<ms>@wall". Earlier builds wrote "<age counter>@<node id>", or only the counter. They read ours as the count
 * of another node and start the retention time again, so a cluster of mixed versions deletes nothing early. */
struct record_header coordinator_stamp_header(struct coordinator *c, int64_t stamp_ms)
{
    return (struct record_header){AGE_HEADER,
                                  arena_format(&c->scratch, "%" PRId64 "@wall", stamp_ms)};
}

int64_t coordinator_record_stamp(const struct coordinator *c, struct bytes headers,
                                 int64_t written_ms)
{
    struct bytes value = BYTES("0"); /* a record without the header is older than the counter */
    struct record_header h;
    int64_t ms, node = c->host.node, stamp_ms = -1;

    while (record_header_next(&headers, &h)) {
        value = bytes_equal(h.key, AGE_HEADER) ? h.value : value;
    }
    ptrdiff_t mark = bytes_find(value, '@');
    struct bytes clock = mark < 0 ? BYTES("") : bytes_slice(value, (size_t)mark + 1, SIZE_MAX);
    if (bytes_to_i64(bytes_slice(value, 0, mark < 0 ? value.len : (size_t)mark), &ms) == OK &&
        ms >= 0) {
        if (bytes_equal(clock, BYTES("wall"))) {
            return ms;
        }
        if (mark < 0 || (bytes_to_i64(clock, &node) == OK && node == c->host.node)) {
            stamp_ms = expiry_stamp_of_age(c->host.upgrade, ms);
        }
    }
    return MAX(stamp_ms < 0 ? c->host.upgrade.wall_ms : stamp_ms, written_ms);
}

/* The batch of the operation, at the log's end. */
static enum err batch_append(struct coordinator *c)
{
    struct batch_builder_options options = batch_builder_options_default();
    struct buf out;

    buf_init(&out, COORDINATOR_BATCH_BYTES_MAX + (1 << 20));
    options.codec = CODEC_NONE;
    if (c->transactional) {
        options.attributes = BATCH_TRANSACTIONAL;
        options.producer_id = c->producer_id;
        options.producer_epoch = c->producer_epoch;
    }
    enum err e = batch_builder_finish(&c->batch, &options, &out);
    if (e == OK) {
        e = c->host.append(c->host.context, buf_view(&out), &c->end_offset);
    }
    buf_deinit(&out);
    return e;
}

static void batch_forget(struct coordinator *c)
{
    if (c->batch.records.cap > BATCH_KEPT_BYTES) {
        batch_builder_deinit(&c->batch);
        batch_builder_init(&c->batch, COORDINATOR_BATCH_BYTES_MAX);
    } else {
        batch_builder_reset(&c->batch);
    }
}

static void room_timer_stop(struct coordinator *c)
{
    if (timer_pending(&c->room_timer)) {
        c->host.timer_cancel(c->host.context, &c->room_timer);
    }
    c->room_retries = 0;
}

static void room_timer_fired(struct timer *t)
{
    struct coordinator *c = CONTAINER_OF(t, struct coordinator, room_timer);

    if (c->state == COORDINATOR_ACTIVE) {
        c->room_retries++;
        coordinator_begin(c);
        coordinator_end(c);
    }
}

/* An operation is sure of only COORDINATOR_ROOM_BYTES, and a busy core often has no room for megabytes at once. */
static bool must_wait_for_room(const struct coordinator *c)
{
    size_t bytes = batch_builder_size(&c->batch);

    return bytes > COORDINATOR_ROOM_BYTES && !c->broken && !c->scratch.exhausted &&
           !c->transactional && c->room_retries < ROOM_RETRIES_MAX &&
           !c->host.has_room(c->host.context, bytes);
}

/* Operations that cannot be refused, such as a change of the metadata, add their records to the waiting batch. */
static void wait_for_room(struct coordinator *c)
{
    list_for_each (&c->touched, link) {
        CONTAINER_OF(link, struct coordinator_subject, touched)->end_offset = INT64_MAX;
    }
    arena_reset(&c->scratch);
    if (!timer_pending(&c->room_timer)) {
        c->room_timer.fire = room_timer_fired;
        c->host.timer_add(c->host.context, &c->room_timer, ROOM_RETRY_MS * US_PER_MS);
    }
}

void coordinator_end(struct coordinator *c)
{
    bool wrote = c->batch.count > 0;
    enum err e = OK;

    ASSERT(c->running);
    c->running = false;
    c->call = NULL;
    if (must_wait_for_room(c)) {
        wait_for_room(c);
        return;
    }
    room_timer_stop(c);
    if (!c->broken && wrote) {
        e = batch_append(c);
    }
    batch_forget(c);
    while (!list_empty(&c->touched)) {
        struct list_link *link = list_take(&c->touched);

        CONTAINER_OF(link, struct coordinator_subject, touched)->end_offset = c->end_offset;
    }
    bool scratch_short = c->scratch.exhausted;
    arena_reset(&c->scratch);
    if (c->broken || scratch_short || e != OK) {
        lose(c, e != OK ? err_text(e) : err_text(ERR_NOMEM));
        return;
    }
    while (!list_empty(&c->ended)) {
        struct list_link *link = list_take(&c->ended);
        struct coordinator_call *call = CONTAINER_OF(link, struct coordinator_call, waiter);

        call->wrote = wrote;
        call->wait_offset = call->early ? 0 : wrote ? c->end_offset : call->wait_offset;
        waiter_add(c, call);
    }
    waiters_answer(c);
}

/* ---- timers ---- */

static void timer_fired(struct timer *t)
{
    struct coordinator_timer *timer = CONTAINER_OF(t, struct coordinator_timer, timer);
    struct coordinator *c = timer->home;

    if (c->state != COORDINATOR_ACTIVE) {
        return;
    }
    if (!may_begin(c)) {
        c->host.timer_add(c->host.context, t, ROOM_RETRY_MS * 1000);
        return;
    }
    coordinator_begin(c);
    timer->fire(c, timer);
    coordinator_end(c);
}

void coordinator_timer_start(struct coordinator *c, struct coordinator_timer *t, int64_t delay_ms,
                             void (*fire)(struct coordinator *c, struct coordinator_timer *t))
{
    coordinator_timer_stop(c, t);
    t->home = c;
    t->fire = fire;
    t->timer.fire = timer_fired;
    c->host.timer_add(c->host.context, &t->timer, (uint64_t)MAX(delay_ms, 0) * 1000);
}

void coordinator_timer_stop(struct coordinator *c, struct coordinator_timer *t)
{
    if (timer_pending(&t->timer)) {
        c->host.timer_cancel(c->host.context, &t->timer);
    }
}

/* ---- the log ---- */

void coordinator_loaded(struct coordinator *c, int64_t end_offset)
{
    ASSERT(c->state == COORDINATOR_LOADING);
    c->state = COORDINATOR_ACTIVE;
    c->end_offset = end_offset;
}

void coordinator_durable(struct coordinator *c, int64_t end_offset)
{
    ASSERT(end_offset >= c->durable_offset);
    c->durable_offset = end_offset;
    if (c->state == COORDINATOR_ACTIVE) {
        waiters_answer(c);
    }
}

void coordinator_append_lost(struct coordinator *c)
{
    if (c->state == COORDINATOR_ACTIVE) {
        lose(c, "a write to its log could not be committed");
    }
}

/* ---- life ---- */

void coordinator_init(struct coordinator *c, const struct coordinator_host *host, const char *name,
                      int32_t partition)
{
    *c = (struct coordinator){
        .host = *host, .name = name, .partition = partition, .state = COORDINATOR_LOADING};
    arena_init(&c->scratch, SCRATCH_BYTES_MAX);
    batch_builder_init(&c->batch, COORDINATOR_BATCH_BYTES_MAX);
}

void coordinator_close(struct coordinator *c)
{
    ASSERT(!c->running);
    room_timer_stop(c);
    c->state = COORDINATOR_LOST;
    calls_refuse(c);
}

void coordinator_deinit(struct coordinator *c)
{
    ASSERT(c->state == COORDINATOR_LOST);
    batch_builder_deinit(&c->batch);
    arena_deinit(&c->scratch);
}

void coordinator_forget_calls(struct coordinator *c)
{
    list_init(&c->calls);
    list_init(&c->waiters);
}

struct bytes coordinator_encode(struct arena *a, const struct message_info *m, int16_t prefix,
                                int16_t version, const void *message)
{
    size_t bytes = sizeof(prefix) + message_size(m, version, message);
    uint8_t *at = arena_alloc(a, bytes);

    if (at == NULL) {
        return BYTES_NULL;
    }
    struct wire_writer w = wire_writer_of(at, bytes);
    wire_put_i16(&w, prefix);
    message_write(&w, m, version, message);
    return (struct bytes){at, bytes};
}
