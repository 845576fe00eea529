/* broker/partition/machine_load.c: builds a machine's state from its partition's log.
 *
 * LOADING  Each event loop iteration replays a chunk of the log, while a helper thread reads the next. Loading waits for uncommitted
 *          records at the end of the log. If a chunk cannot be read or parsed, loading starts over after RETRY_US.
 * MEMORY   A node can inherit more state than it has memory for. A load that runs out of memory_load_room() is dropped, and starts over
 *          when there is more room than it had. The node and its other machines keep running. If traffic or other state needs the
 *          memory later, active machines are *unloaded*. They load again once there has been room for CALM_RETRIES in a row.
 * OWNER    The partition's core.
 */
#include "broker/partition/machine_internal.h"

#include "base/log.h"
#include "base/mem.h"
#include "broker/core/node.h"
#include "broker/image/cluster_identity.h"
#include "broker/partition/partition_internal.h"
#include "protocol/compression.h"

enum {
    LOAD_BYTES_MIN = 64 << 10,
    LOAD_BYTES_MAX = 1 << 20,
    /* A load reads 1/2048 of the node's memory at a time, because hundreds of machines may load at
     * once. */
    LOAD_MEMORY_PART = 2048,
    RETRY_US = 1000 * 1000,
    JUST_LOADED_US = 2 * 1000,
    CALM_RETRIES = 5,
    UNPACKED_BYTES_MAX = 256 << 20,
};

static void load_begin(struct machine *m);

static void forget_state(struct machine *m)
{
    if (m->state != NULL) {
        m->kind->destroy(m->state);
        m->state = NULL;
    }
    m->active = false;
}

static void retry_fired(struct timer *t)
{
    load_begin(CONTAINER_OF(t, struct machine, retry));
}

static void retry_after(struct machine *m, uint64_t wait_us)
{
    m->retry.fire = retry_fired;
    core_timer(m->core, &m->retry, wait_us);
}

static void retry_later(struct machine *m)
{
    retry_after(m, RETRY_US);
}

void machine_append_failed(struct machine *m)
{
    m->must_back_off = m->core->now_us - m->loaded_us <= JUST_LOADED_US;
    m->backoff_us = m->must_back_off ? m->backoff_us : 0;
}

static size_t load_bytes(const struct machine *m)
{
    size_t part = m->core->node->memory.total_bytes / LOAD_MEMORY_PART;

    return MIN(MAX(part, (size_t)LOAD_BYTES_MIN), (size_t)LOAD_BYTES_MAX);
}

/* Reports the core's state to the budget, and returns its size. */
static size_t settle_state(struct core *c)
{
    size_t bytes = 0;

    for (enum memory_kind k = 0; k < MEMORY_STATE_KIND_COUNT; k++) {
        memory_settle(&c->memory[k]);
        bytes += c->memory[k].bytes;
    }
    return bytes;
}

static size_t load_room(const struct machine *m)
{
    const struct node *n = m->core->node;
    const int others_waiting = n->memory_reserve.waiting_loads - (m->wanted_bytes > 0);

    return memory_load_room(&n->memory, others_waiting > 0 && !m->is_unloaded);
}

static void wanted_set(struct machine *m, size_t bytes)
{
    m->core->node->memory_reserve.waiting_loads += (bytes > 0) - (m->wanted_bytes > 0);
    m->wanted_bytes = bytes;
}

/* A small state always loads, so that a flood of one kind does not stop the machines of another. */
static bool is_out_of_room(const struct machine *m)
{
    return m->loaded_bytes > load_bytes(m) && load_room(m) == 0;
}

static void wait_for_memory(struct machine *m)
{
    log_error("no memory to load coordinator state",
              "topic=%.*s partition=%d loaded_kib=%zu do=\"start the missing nodes, raise the "
              "container's memory or weir.memory.limit.bytes, or delete other groups\"",
              BYTES_ARG(m->kind->topic), m->partition->key.partition, m->loaded_bytes >> 10);
    m->calm_retries = 0;
    wanted_set(m, m->loaded_bytes + load_bytes(m));
    forget_state(m);
    (void)settle_state(m->core);
    mem_trim(); /* at once, because the budget now lends this memory to other threads */
    retry_later(m);
}

/* The size of an active state is known only once it is freed. */
static void unload(struct machine *m)
{
    const size_t before = settle_state(m->core);

    forget_state(m);
    const size_t after = settle_state(m->core);

    m->loaded_bytes = before - MIN(after, before);
    if (m->loaded_bytes > load_bytes(m)) {
        wait_for_memory(m);
    } else {
        load_begin(m);
    }
}

static bool keeps_waiting(struct machine *m)
{
    m->calm_retries = m->wanted_bytes > load_room(m) ? 0 : m->calm_retries + 1;
    return m->wanted_bytes > 0 && m->calm_retries < (m->is_unloaded ? CALM_RETRIES : 1);
}

int32_t machine_forced_term(const struct machine *m)
{
    return m->forced_term;
}

static bool awaits_recovery(const struct machine *m)
{
    return m->kind->follows_recoveries && partition_awaits_recovery(m->partition);
}

bool machine_has_missed_recovery(const struct machine *m)
{
    return m->kind->follows_recoveries && (m->forced_term != partition_forced_term(m->partition) ||
                                           m->copy_count != image_copy_count(m->core->image));
}

static void load_failed(struct machine *m, enum err e)
{
    log_error("cannot load coordinator state, retrying",
              "topic=%.*s partition=%d offset=%" PRId64 " error=%s: %s", BYTES_ARG(m->kind->topic),
              m->partition->key.partition, m->next_offset, err_name(e), err_cause(e));
    forget_state(m);
    retry_later(m);
}

static void load_end(struct machine *m)
{
    const struct core *c = m->core;

    if (machine_has_missed_recovery(m)) {
        machine_reload(m);
        return;
    }
    memory_reserve_inherit(&c->node->memory_reserve, &c->node->memory);
    m->active = true;
    m->loaded_us = c->now_us;
    m->is_unloaded = false;
    m->kind->committed(m->state, m->next_offset);
    m->kind->loaded(m->state, m->next_offset);
}

/* Writes an uncompressed copy of the batch to `out`. */
static enum err batch_unpack(struct bytes batch, const struct batch_header *header, struct buf *out)
{
    struct batch_header plain = *header;
    struct compression *compression;
    size_t head = batch.len - batch_records(batch).len;

    TRY(compression_new(&compression));
    enum err e = buf_add(out, (struct bytes){batch.at, head});
    if (e == OK) {
        e = compression_unpack(compression, (enum codec)batch_codec(header), batch_records(batch),
                               out);
    }
    compression_free(compression);
    TRY(e);
    plain.attributes = (uint16_t)(plain.attributes & ~BATCH_CODEC_MASK);
    plain.length = (int32_t)(out->len - BATCH_OVERHEAD_BYTES);
    batch_header_write(out->at, &plain);
    return OK;
}

static enum err release_batches(const struct machine *m)
{
    return m->kind->load_end == NULL ? OK : m->kind->load_end(m->state);
}

static enum err load_batch(struct machine *m, const struct batch *b)
{
    struct buf plain;

    if (batch_codec(&b->header) == CODEC_NONE) {
        return m->kind->load(m->state, b->bytes);
    }
    buf_init(&plain, UNPACKED_BYTES_MAX);
    enum err e = batch_unpack(b->bytes, &b->header, &plain);
    if (e == OK) {
        e = m->kind->load(m->state, buf_view(&plain));
    }
    if (e == OK) {
        e = release_batches(m);
    }
    buf_deinit(&plain);
    return e == ERR_MALFORMED ? ERR_CORRUPT : e;
}

static enum err load_ranges(struct machine *m, const struct plog_read *r)
{
    for (int i = 0; i < r->range_count; i++) {
        struct bytes rest = r->ranges[i].at;
        struct batch b;
        enum err e;

        while ((e = batch_next(&rest, &b)) == OK) {
            TRY(load_batch(m, &b));
        }
        if (e != ERR_NOT_FOUND) {
            return e;
        }
    }
    return release_batches(m);
}

static void read_drop(struct machine *m)
{
    if (m->reading) {
        plog_read_release(&m->reads[m->current]);
        m->reading = m->ready = false;
    }
}

static void piece_read(struct machine *m);

static void read_done(struct plog_read *r)
{
    struct machine *m = r->context;

    if (!m->core->node->closing) {
        piece_read(m);
    }
}

/* Starts reading the next chunk, if committed records are left. */
static void read_begin(struct machine *m)
{
    struct plog *log = m->partition->log;
    int64_t end = MIN(MIN(m->end_offset, plog_end(log)), partition_high_watermark(m->partition));

    if (m->next_offset >= end) {
        return;
    }
    m->current = 1 - m->current;
    m->reads[m->current] = (struct plog_read){.log = log,
                                              .offset = m->next_offset,
                                              .offset_end = end,
                                              .bytes_max = load_bytes(m),
                                              .first_whole = true,
                                              .done = read_done,
                                              .context = m};
    m->reading = true;
    if (plog_read_start(&m->reads[m->current])) {
        m->ready = true;
        machine_load_soon(m);
    }
}

static void piece_read(struct machine *m)
{
    struct plog_read *r = &m->reads[m->current];
    enum err e = r->err;

    m->reading = m->ready = false;
    if (e == OK && r->next_offset <= m->next_offset) {
        e = fail(ERR_CORRUPT, "no batch at offset %" PRId64, m->next_offset);
    }
    if (e == OK) {
        m->next_offset = r->next_offset;
        read_begin(m);
        size_t before = settle_state(m->core);

        e = load_ranges(m, r);
        m->loaded_bytes = MAX(m->loaded_bytes + settle_state(m->core), before) - before;
    }
    plog_read_release(r);
    if (e != OK) {
        read_drop(m);
        load_failed(m, e);
    } else if (is_out_of_room(m)) {
        read_drop(m);
        wait_for_memory(m);
    } else if (!m->reading) {
        machine_load_soon(m);
    }
}

static void load_step(struct machine *m)
{
    m->end_offset =
        plog_end(m->partition->log); /* transaction markers may have been appended meanwhile */
    if (m->next_offset >= m->end_offset) {
        load_end(m);
    } else {
        read_begin(m); /* if the rest is uncommitted, machine_log_moved() resumes the load */
    }
}

static enum err create_state(struct machine *m)
{
    const struct partition *p = m->partition;

    if (!plog_is_known(p->log)) {
        return fail(ERR_IO, "its log could not be opened at startup; %s",
                    plog_is_deferred(p->log) ? "free disk space" : "restart the broker");
    }
    if (!partition_end_is_known(p)) {
        return fail(ERR_CORRUPT, "corruption hides the end of its log; run 'weir cluster health'");
    }
    return m->kind->create(m, &m->state);
}

static void load_begin(struct machine *m)
{
    forget_state(m);
    m->stale = false;
    if (m->must_back_off) {
        m->must_back_off = false;
        m->backoff_us = MIN(2 * m->backoff_us + US_PER_MS, (uint64_t)RETRY_US);
        retry_after(m, m->backoff_us);
        return;
    }
    if (m->partition->replica.role.serving && (keeps_waiting(m) || awaits_recovery(m))) {
        retry_later(m);
        return;
    }
    m->loaded_bytes = m->appended_bytes = 0;
    wanted_set(m, 0);
    if (!m->partition->replica.role.serving) {
        m->is_unloaded = false;
        return; /* machine_role_changed() starts the load later */
    }
    m->forced_term = partition_forced_term(m->partition);
    m->copy_count = image_copy_count(m->core->image);
    m->next_offset = plog_start(m->partition->log);
    m->end_offset = plog_end(m->partition->log);
    enum err e = create_state(m);

    if (e != OK) {
        load_failed(m, e);
        return;
    }
    load_step(m);
}

void machine_destroy(struct machine *m)
{
    wanted_set(m, 0);
    list_remove(&m->core->partitions.machines, &m->link);
    mem_free(m);
}

static void step_due(struct core *on, struct message *message)
{
    struct machine *m = CONTAINER_OF(message, struct machine, step);

    ASSERT(on == m->core);
    m->step_waits = false;
    if (m->partition == NULL) {
        machine_destroy(m); /* machine_free() was called while the message was queued */
    } else if (m->ready) {
        piece_read(m);
    } else if (m->stopped || m->reading || m->active || timer_pending(&m->retry)) {
        return;
    } else if (m->state != NULL && m->stale && m->is_unloaded) {
        unload(m);
    } else if (m->state == NULL || m->stale) {
        load_begin(m);
    } else {
        load_step(m);
    }
}

void machine_load_soon(struct machine *m)
{
    if (!m->step_waits && !m->stopped) {
        m->step_waits = true;
        m->step.run = step_due;
        core_later(m->core, &m->step);
    }
}

void machine_reload(struct machine *m)
{
    m->active = false;
    m->stale = true;
    machine_load_soon(m);
}

enum kafka_error machine_discard(struct machine *m, int64_t *start)
{
    enum kafka_error error = m->kind->discard == NULL ? KAFKA_INVALID_TOPIC_EXCEPTION
                                                      : m->kind->discard(m->partition, start);

    if (error == KAFKA_NONE) {
        read_drop(m);
        timer_wheel_cancel(&m->core->timers, &m->retry);
        machine_reload(m);
    }
    return error;
}

void machine_stop(struct machine *m)
{
    timer_wheel_cancel(&m->core->timers, &m->retry);
    read_drop(m);
    forget_state(m);
    m->stopped = true;
}

/* ---- all machines of a core ---- */

bool machine_waits_for_memory(const struct machine *m)
{
    return m->wanted_bytes > 0;
}

size_t machines_waiting_for_memory(const struct core *core)
{
    size_t count = 0;

    list_for_each (&core->partitions.machines, link) {
        count += machine_waits_for_memory(CONTAINER_OF(link, const struct machine, link));
    }
    return count;
}

/* Prefers state that was loaded: its size is known, and it fills whole pages, which the system can take back. */
void machines_unload_one(struct core *core)
{
    struct machine *largest = NULL;

    list_for_each (&core->partitions.machines, link) {
        struct machine *m = CONTAINER_OF(link, struct machine, link);

        if (m->state != NULL && m->stale && m->step_waits) {
            return; /* this one is about to be freed */
        }
        if (m->active && m->loaded_bytes + m->appended_bytes > load_bytes(m) &&
            (largest == NULL || m->loaded_bytes > largest->loaded_bytes)) {
            largest = m;
        }
    }
    if (largest != NULL) {
        largest->is_unloaded = true;
        machine_reload(largest);
    }
}
