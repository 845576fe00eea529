/* broker/queues/bands/band_peer.c: serves blocks from memory or from the index files.
 *
 * EPOCH    A replica answers only if its log ends in the requester's leader epoch. Both then follow the same leader's log, so a block never
 *          describes records that an unclean election has replaced.
 * FORMAT   Numbers are big-endian. An empty response is a refusal.
 *
 *              request:  leader epoch i32, offset i64
 *              response: is_settled u8, log start i64, end i64, block
 */
#include "broker/queues/bands/band_peer.h"

#include "base/mem.h"
#include "base/sort.h"
#include "broker/core/node.h"
#include "broker/queues/bands/band_store.h"
#include "protocol/wire.h"
#include "storage/plog_raft.h"
#include "storage/plog_task.h"

enum { REQUEST_BYTES = 12, REPLY_HEAD_BYTES = 17, TIMEOUT_US = 2 * US_PER_S };

struct serving {
    struct plog_task task;
    struct core *core;
    struct peer_request *request;
    struct plog_key key;
    struct band_place place;
    struct buf response;
};

void band_peer_ask(const struct partition *p, int32_t node, int64_t offset, struct peer_call *call)
{
    uint8_t head[REQUEST_BYTES];
    struct wire_writer w = wire_writer_of(head, sizeof(head));

    wire_put_i32(&w, p->replica.role.epoch);
    wire_put_u64(&w, (uint64_t)offset);
    peers_call(p->core, call,
               &(struct peer_message){.node = node,
                                      .kind = PEER_BAND_INDEX,
                                      .group = p->key.topic_id,
                                      .partition = p->key.partition,
                                      .head = {head, sizeof(head)}},
               TIMEOUT_US);
}

bool band_reply_read(struct bytes response, struct band_reply *out)
{
    struct wire_reader r = wire_reader_of(response);

    out->is_settled = wire_u8(&r) == 1;
    out->log_start = wire_i64(&r);
    out->end = wire_i64(&r);
    out->block = wire_bytes(&r, wire_left(&r));
    return r.err == OK;
}

static enum err read_block(struct plog_task *t, struct env *env, const char *dir)
{
    struct serving *s = CONTAINER_OF(t, struct serving, task);
    struct band_block b = {0};

    TRY(band_files_read(env, dir, s->place, &b));
    const enum err e = band_block_encode(&b.summary, b.detail, &s->response);

    band_detail_free(b.detail);
    return e;
}

static void respond(struct plog_task *t, enum err e)
{
    struct serving *s = CONTAINER_OF(t, struct serving, task);

    if (e != ERR_CLOSED && !s->core->node->closing) {
        peers_respond(s->core, s->request, e == OK ? buf_view(&s->response) : BYTES(""));
        if (e == ERR_CORRUPT) {
            band_index_reload(partition_find(s->core, &s->key.topic_id, s->key.partition));
        }
    }
    buf_deinit(&s->response);
    mem_free(s);
}

/* Builds the response. Sets s->place if the block must still be read. */
static enum err prepare(const struct band_index *x, int64_t offset, struct serving *s)
{
    const struct band_table *t = &x->table;
    const struct band_id_block *with_ids = t->saved_ids.blocks.at;
    const size_t count = (size_t)t->saved_ids.blocks.len, at = band_table_find(t, offset);
    const size_t first = LOWER_BOUND(i, count, with_ids[i].end <= offset);
    const int64_t start = plog_start(x->partition->log);
    uint8_t head[REPLY_HEAD_BYTES];
    struct wire_writer w = wire_writer_of(head, sizeof(head));

    wire_put_u8(&w, x->copy.state == COPY_IDLE && !x->has_unsynced_files &&
                        band_store_saved_end(x) >= start);
    wire_put_u64(&w, (uint64_t)start);
    wire_put_u64(&w, (uint64_t)t->end);
    TRY(buf_add(&s->response, (struct bytes){head, sizeof(head)}));
    if (first < count && with_ids[first].end <= t->from) {
        s->place = with_ids[first].place;
    } else if (at < x->saved) {
        s->place = band_table_at(t, at)->place;
    } else if (at < band_table_count(t)) {
        TRY(band_block_encode(&band_table_at(t, at)->summary, band_table_at(t, at)->detail,
                              &s->response));
    }
    return OK;
}

void band_peer_serve(struct core *on, const struct peer_message *m, struct peer_request *q)
{
    const struct partition *p = partition_find(on, &m->group, m->partition);
    const struct band_index *x = p == NULL ? NULL : band_index_find(p);
    struct wire_reader r = wire_reader_of(m->head);
    const int32_t epoch = wire_i32(&r);
    const int64_t offset = wire_i64(&r);
    const bool may_answer = r.err == OK && !on->stopping && x != NULL &&
                            x->state == BAND_INDEX_LOADED && plog_bound_last(p->log).term == epoch;
    struct serving *s = may_answer ? mem_alloc(sizeof(*s)) : NULL;

    if (s == NULL) {
        peers_respond(on, q, BYTES(""));
        return;
    }
    *s = (struct serving){.task = {read_block, respond}, .core = on, .request = q, .key = p->key};
    buf_init(&s->response, REPLY_HEAD_BYTES + BAND_BLOCK_BYTES_MAX);
    enum err e = prepare(x, offset, s);

    if (e != OK || s->place.bytes == 0 || (e = plog_task_start(p->log, &s->task)) != OK) {
        respond(&s->task, e);
    }
}
