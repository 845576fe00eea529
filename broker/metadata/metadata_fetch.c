/* broker/metadata/metadata_fetch.c: both sides of a snapshot transfer.
 *
 * FORMAT   Request: the snapshot's end offset (8 bytes; 0 for the newest) and epoch (4), and the position in its file (8).
 *          Response: end offset, epoch, file size (8) and the chunk. An empty response means retry later. All big-endian.
 * FLOW     metadata_may_begin() -> request -> response -> a helper thread writes the chunk -> next request ... -> the helper
 *          verifies the file, renames it and replays it -> core 0 adopts the image.
 * MEMORY   The old image stays in use while the new one is built. The new one is charged from the first chunk on, so that the cores
 *          make room during the transfer. If both images do not fit, the file is only verified and renamed. The node then restarts
 *          within its process, which frees the old image before it loads the new one.
 * FAILURE  Any error aborts the transfer. The leader later offers its log again, which starts a new transfer.
 */
#include "broker/metadata/metadata_fetch.h"

#include "base/log.h"
#include "base/mem.h"
#include "broker/core/node.h"
#include "broker/metadata/metadata_snapshot_file.h"
#include "protocol/wire.h"

enum {
    CHUNK_REQUEST_BYTES = 20,
    CHUNK_HEAD_BYTES = 20,
    CHUNK_READS_MAX = 8,
    CHUNK_TIMEOUT_US = 10 * 1000 * 1000,
    IMAGE_BYTES_PER_FILE_BYTE_MAX = 4,
    SMALL_IMAGE_DIVISOR =
        8, /* a restart does not help if it frees less of the memory than this part */
};

/* ---- fetching ---- */

/* The state of a transfer. Owned by struct metadata, and allocated on first use. */
struct metadata_fetch {
    struct metadata *metadata;
    bool busy;
    int32_t node;
    struct peer_call call;
    struct metadata_snapshot_id id;
    uint64_t at, size;
    struct buf piece;
    struct core_job job;
    struct metadata_writer writer;
    struct memory_account memory; /* for the image in `writer` */
    bool ready;                   /* the whole snapshot has been replayed into `writer` */
    bool needs_restart;           /* there is no memory for a second image */
    enum err err;
};

static void request_chunk(struct metadata_fetch *f);

static void give_up(struct metadata_fetch *f, enum err e, const char *what)
{
    log_warn("cannot fetch a metadata snapshot, retrying", "node=%d error=%s: %s", f->node,
             err_name(e), what);
    metadata_writer_drop(&f->writer);
    memory_account_close(&f->memory);
    f->busy = false;
    metadata_snapshots_hold(f->metadata->snapshots, false);
}

static void submit(struct metadata_fetch *f, void (*run)(struct env_job *job),
                   void (*done)(struct core *c, struct core_job *job))
{
    struct core *c = f->metadata->core;

    f->job = (struct core_job){.job = {.run = run, .home = c->poller}, .done = done};
    if (!metadata_snapshots_submit(f->metadata->snapshots, &f->job)) {
        give_up(f, ERR_CLOSED, "the node is shutting down");
    }
}

static struct metadata_fetch *fetch_of(struct env_job *job)
{
    return CONTAINER_OF(CONTAINER_OF(job, struct core_job, job), struct metadata_fetch, job);
}

static enum err replay(void *context, struct bytes batch)
{
    struct metadata_fetch *f = context;

    return f->needs_restart ? OK : metadata_writer_replay(&f->writer, batch);
}

/* Runs on the helper thread: verifies, replays and installs the received file. */
static void install_snapshot(struct env_job *job)
{
    struct metadata_fetch *f = fetch_of(job);
    const struct core *c = f->metadata->core;

    f->err = metadata_writer_begin(&f->writer, c->config, NULL);
    if (f->err == OK) {
        f->err = metadata_snapshot_install(c->env, c->node->data_dir, f->id, replay, f);
    }
}

/* The transfer stays busy, so that neither the log nor the snapshots are replaced before the node has stopped. */
static void restart_node(struct core *c)
{
    log_warn(
        "restarting to load a metadata snapshot, because the metadata does not fit in memory twice",
        "advice=\"%s\"", "raise the memory limit, or delete unused settings, ACLs and schemas");
    c->node->rejoins = true;
    mailbox_signal(c);
    if (c->node->options.owner != NULL) {
        env_wake(c->env, c->node->options.owner);
    }
}

static void snapshot_installed(struct core *c, struct core_job *job)
{
    struct metadata_fetch *f = CONTAINER_OF(job, struct metadata_fetch, job);

    if (f->err != OK) {
        give_up(f, f->err, "the fetched snapshot is incomplete or corrupt");
        return;
    }
    if (f->needs_restart && !c->node->repairs) { /* a repair ends with a restart anyway */
        restart_node(c);
        return;
    }
    f->ready = !f->needs_restart;
    f->metadata->repair.has_fetched = true;
    metadata_snapshots_fetched(f->metadata->snapshots, f->id, f->size);
    metadata_follow(f->metadata);
}

/* Runs on the helper thread: writes one received chunk. */
static void write_chunk(struct env_job *job)
{
    struct metadata_fetch *f = fetch_of(job);
    const struct core *c = f->metadata->core;

    f->err = metadata_snapshot_write_chunk(c->env, c->node->data_dir, f->at, buf_view(&f->piece));
}

static void chunk_written(struct core *c, struct core_job *job)
{
    struct metadata_fetch *f = CONTAINER_OF(job, struct metadata_fetch, job);

    (void)c;
    f->at += f->piece.len;
    if (f->err != OK) {
        give_up(f, f->err, "a snapshot chunk could not be written");
    } else if (f->at < f->size) {
        request_chunk(f);
    } else {
        submit(f, install_snapshot, snapshot_installed);
    }
}

/* After a quorum rebuild, only epochs are compared: offsets of the old and the new quorum are unrelated. */
static bool is_newer(const struct metadata *m, struct metadata_snapshot_id id)
{
    return m->repair.resynchronises ? (uint32_t)id.epoch >= m->core->node->quorum_term
                                    : id.end_offset > metadata_snapshots_last(m->snapshots) &&
                                          id.end_offset >= plog_start(m->replica.log);
}

/* An image is larger than its file, and is about as large as the image that it replaces, plus what the file has gained. */
static void charge_new_image(struct metadata_fetch *f)
{
    struct memory_budget *b = &f->metadata->core->node->memory;
    const size_t file = (size_t)MIN(f->size, (uint64_t)b->total_bytes);
    const size_t old =
        memory_budget_used(b, MEMORY_METADATA) + memory_budget_used(b, MEMORY_SCHEMAS);
    const size_t gained =
        file - (size_t)MIN((uint64_t)file, metadata_snapshots_stored_bytes(f->metadata->snapshots));
    const size_t bytes_max = MAX(file, old + gained * IMAGE_BYTES_PER_FILE_BYTE_MAX);

    f->needs_restart = old > b->total_bytes / SMALL_IMAGE_DIVISOR &&
                       memory_budget_state_counted(b) + bytes_max > b->total_bytes;
    memory_account_open(&f->memory, b, MEMORY_METADATA);
    if (!f->needs_restart) {
        memory_charge(&f->memory, MAX(file, MIN(old, file * IMAGE_BYTES_PER_FILE_BYTE_MAX)));
    }
}

static void chunk_received(struct core *on, struct peer_call *call, enum err e,
                           struct bytes response)
{
    struct metadata_fetch *f = CONTAINER_OF(call, struct metadata_fetch, call);
    struct wire_reader r = wire_reader_of(response);
    struct metadata_snapshot_id id = {.end_offset = wire_i64(&r)};

    (void)on;
    id.epoch = wire_i32(&r);
    uint64_t size = wire_u64(&r);
    struct bytes piece = bytes_slice(response, CHUNK_HEAD_BYTES, response.len);

    if (f->at == 0) {
        f->id = id;
        f->size = size;
    }
    if (e != OK || piece.len == 0 || id.end_offset <= 0 || id.epoch < 0 ||
        id.end_offset != f->id.end_offset || id.epoch != f->id.epoch || size != f->size ||
        piece.len > size - f->at) {
        give_up(f, e == OK ? ERR_AGAIN : e, "the node does not have the requested snapshot chunk");
        return;
    }
    if (!is_newer(f->metadata, id)) {
        give_up(f, ERR_AGAIN, "the node has only an older snapshot");
        return;
    }
    if (f->at == 0) {
        charge_new_image(f);
    }
    buf_reset(&f->piece);
    e = buf_add(&f->piece, piece);
    if (e != OK) {
        give_up(f, e, "out of memory for a snapshot chunk");
        return;
    }
    submit(f, write_chunk, chunk_written);
}

static void request_chunk(struct metadata_fetch *f)
{
    uint8_t memory[CHUNK_REQUEST_BYTES];
    struct wire_writer w = wire_writer_of(memory, sizeof(memory));

    wire_put_u64(&w, (uint64_t)f->id.end_offset);
    wire_put_i32(&w, f->id.epoch);
    wire_put_u64(&w, f->at);
    f->call = (struct peer_call){.done = chunk_received};
    peers_call(f->metadata->core, &f->call,
               &(struct peer_message){
                   .node = f->node, .kind = PEER_SNAPSHOT, .head = {memory, sizeof(memory)}},
               CHUNK_TIMEOUT_US);
}

void metadata_fetch_from(struct metadata *m, int32_t node)
{
    struct metadata_fetch *f = m->fetch;

    if (f == NULL) {
        f = m->fetch = mem_zalloc(1, sizeof(*f));
        if (f == NULL) {
            return;
        }
        f->metadata = m;
        buf_init(&f->piece, SNAPSHOT_PIECE_BYTES);
    }
    if (f->busy || !metadata_snapshots_hold(m->snapshots, true)) {
        return;
    }
    log_info("fetching a metadata snapshot", "node=%d offset=%" PRId64, node,
             image_version(m->durable));
    f->busy = true;
    f->node = node;
    f->id = (struct metadata_snapshot_id){0};
    f->at = f->size = 0;
    request_chunk(f);
}

bool metadata_may_begin(void *context, int64_t log_start, int32_t node)
{
    struct metadata *m = context;
    bool adopted = m->fetch == NULL || !m->fetch->ready;

    if (metadata_snapshots_last(m->snapshots) >= log_start) {
        return adopted;
    }
    metadata_fetch_from(m, node);
    return false;
}

void metadata_adopt(struct metadata *m)
{
    struct metadata_fetch *f = m->fetch;
    const struct image *image = NULL;

    if (f == NULL || !f->ready) {
        return;
    }
    f->ready = f->busy = false;
    memory_account_close(&f->memory);
    metadata_snapshots_hold(m->snapshots, false);
    enum err e = OK;
    if (f->id.end_offset > image_version(m->durable)) {
        struct image_edit *edit = metadata_writer_edit(&f->writer);

        metadata_put_own(m, edit, image_cluster_id(m->durable));
        image_edit_leaders(edit, m->durable);
        e = metadata_writer_replayed(&f->writer, f->id.end_offset, &image);
    }
    if (image != NULL) {
        m->producer_id_durable_end =
            MAX(m->producer_id_durable_end, metadata_writer_next_producer_id(&f->writer));
        log_info("loaded the metadata from a snapshot", "offset=%" PRId64 " before=%" PRId64,
                 f->id.end_offset, image_version(m->durable));
        metadata_take_image(m, image);
        metadata_deliver(m);
    }
    if (e != OK) {
        log_error("cannot load a fetched snapshot; it will be read at the next startup",
                  "error=%s: %s", err_name(e), err_cause(e));
    }
    metadata_writer_drop(&f->writer);
}

/* ---- serving ---- */

struct metadata_chunk_read {
    struct list_link link; /* in metadata->chunks_served */
    struct core *core;
    struct peer_request *request;
    struct metadata_snapshot_id id;
    uint64_t at, size;
    struct buf piece;
    struct core_job job;
    enum err err;
};

/* Runs on the helper thread: reads the requested chunk. */
static void read_chunk(struct env_job *job)
{
    struct metadata_chunk_read *g =
        CONTAINER_OF(CONTAINER_OF(job, struct core_job, job), struct metadata_chunk_read, job);
    struct env *env = g->core->env;
    const char *data_dir = g->core->node->data_dir;

    g->err = g->id.end_offset == 0 ? metadata_snapshot_find(env, data_dir, INT64_MAX, &g->id) : OK;
    if (g->err == OK && g->id.end_offset > 0) {
        g->piece.len = CHUNK_HEAD_BYTES;
        g->err = metadata_snapshot_read_chunk(env, data_dir, g->id, g->at, &g->piece, &g->size);
    }
}

static void chunk_read_free(struct metadata_chunk_read *g)
{
    buf_deinit(&g->piece);
    mem_free(g);
}

static void chunks_served(struct core *c, struct core_job *job)
{
    struct metadata_chunk_read *g = CONTAINER_OF(job, struct metadata_chunk_read, job);
    struct bytes response = BYTES_NULL;

    if (g->err == OK && g->piece.len > CHUNK_HEAD_BYTES) {
        struct wire_writer w = wire_writer_of(g->piece.at, CHUNK_HEAD_BYTES);

        wire_put_u64(&w, (uint64_t)g->id.end_offset);
        wire_put_i32(&w, g->id.epoch);
        wire_put_u64(&w, g->size);
        response = buf_view(&g->piece);
        metadata_snapshots_served(c->metadata->snapshots);
    }
    list_remove(&c->metadata->chunks_served, &g->link);
    peers_respond(c, g->request, response);
    chunk_read_free(g);
}

void metadata_snapshot_requested(struct core *on, const struct peer_message *message,
                                 struct peer_request *q)
{
    struct wire_reader r = wire_reader_of(message->head);
    struct metadata_snapshot_id id = {.end_offset = wire_i64(&r)};
    struct metadata *m = on->metadata;

    id.epoch = wire_i32(&r);
    uint64_t at = wire_u64(&r);
    struct metadata_chunk_read *g =
        r.err != OK || id.end_offset < 0 || m == NULL || m->chunks_served.len >= CHUNK_READS_MAX
            ? NULL
            : mem_zalloc(1, sizeof(*g));
    if (g == NULL) {
        peers_respond(on, q, BYTES_NULL);
        return;
    }
    *g = (struct metadata_chunk_read){.core = on, .request = q, .id = id, .at = at};
    buf_init(&g->piece, CHUNK_HEAD_BYTES + SNAPSHOT_PIECE_BYTES);
    g->job =
        (struct core_job){.job = {.run = read_chunk, .home = on->poller}, .done = chunks_served};
    if (buf_reserve(&g->piece, CHUNK_HEAD_BYTES + SNAPSHOT_PIECE_BYTES) != OK ||
        !metadata_snapshots_submit(m->snapshots, &g->job)) {
        peers_respond(on, q, BYTES_NULL);
        chunk_read_free(g);
        return;
    }
    list_add_last(&m->chunks_served, &g->link);
}

/* ---- shutdown ---- */

void metadata_fetch_close(struct metadata *m)
{
    struct list_link *link;

    while ((link = list_take_first(&m->chunks_served)) != NULL) {
        chunk_read_free(CONTAINER_OF(link, struct metadata_chunk_read, link));
    }
    if (m->fetch != NULL) {
        metadata_writer_drop(&m->fetch->writer);
        memory_account_close(&m->fetch->memory);
        buf_deinit(&m->fetch->piece);
        mem_free(m->fetch);
        m->fetch = NULL;
    }
}
