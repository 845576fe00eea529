/* broker/tiering/remote_scan.c: reads an object's index, and then runs of its blocks.
 *
 * The network can corrupt a download, so it is repeated before the object counts as corrupt.
 */
#include "broker/tiering/remote_scan.h"

#include "base/mem.h"

enum { RUN_BYTES = 1 << 20, ATTEMPTS_MAX = 5 };

void remote_scan_deinit(struct remote_scan *scan)
{
    mem_free(scan->tail);
    mem_free(scan->data);
}

static void download(struct remote_scan *scan, uint8_t **to, uint64_t position, size_t len,
                     remote_step *next)
{
    mem_free(*to);
    *to = mem_alloc(len);
    if (*to == NULL) {
        remote_job_fail(&scan->job, "out of memory");
        return;
    }
    scan->attempts = 0;
    scan->job.request = (struct object_request){
        .verb = OBJECT_GET, .get = {.position = position, .len = len, .to = *to}};
    remote_job_submit(&scan->job, next);
}

static bool is_complete(const struct remote_job *j)
{
    return j->request.err == OK && j->request.get.got == j->request.get.len;
}

static void repeat(struct remote_scan *scan, remote_step *next)
{
    if (++scan->attempts < ATTEMPTS_MAX) {
        remote_job_submit(&scan->job, next);
    } else {
        scan->is_unreadable = true;
        scan->done(&scan->job);
    }
}

static remote_step index_read, run_read;
static void read_run(struct remote_scan *scan);

void remote_scan_start(struct remote_scan *scan, const struct remote_entry *entry, int64_t from,
                       bool (*visit)(struct remote_scan *scan, const struct batch *b),
                       remote_step *done)
{
    scan->visit = visit;
    scan->done = done;
    scan->summary = entry->summary;
    scan->from = from;
    scan->is_unreadable = false;
    scan->job.key = scan->job.log->session->folder;
    remote_key_add_entry(&scan->job.key, entry);
    download(scan, &scan->tail, entry->summary.data_bytes, entry->summary.index_bytes, index_read);
}

static void index_read(struct remote_job *j)
{
    struct remote_scan *scan = (struct remote_scan *)j;

    if (!is_complete(j) ||
        remote_index_parse((struct bytes){scan->tail, scan->summary.index_bytes}, &scan->index) !=
            OK ||
        !remote_summary_equal(&scan->index.summary, &scan->summary)) {
        repeat(scan, index_read);
        return;
    }
    scan->block = remote_index_find(&scan->index, scan->from);
    read_run(scan);
}

static void read_run(struct remote_scan *scan)
{
    if (scan->block == scan->index.block_count) {
        scan->done(&scan->job);
        return;
    }
    uint32_t from = remote_index_block(&scan->index, scan->block).position, len = 0;

    for (scan->block_end = scan->block;
         scan->block_end < scan->index.block_count && len < RUN_BYTES; scan->block_end++) {
        len = remote_index_block(&scan->index, scan->block_end).end_position - from;
    }
    download(scan, &scan->data, from, len, run_read);
}

static void run_read(struct remote_job *j)
{
    struct remote_scan *scan = (struct remote_scan *)j;

    for (; scan->block < scan->block_end; scan->block++) {
        struct remote_block block = remote_index_block(&scan->index, scan->block);
        struct bytes rest = {scan->data + (block.position - j->request.get.position),
                             block.end_position - block.position};
        struct batch b;

        if (!is_complete(j) || remote_block_verify(&scan->index, scan->block, rest) != OK) {
            repeat(scan, run_read);
            return;
        }
        while (batch_next(&rest, &b) == OK) {
            if (batch_next_offset(&b.header) > scan->from && !scan->visit(scan, &b)) {
                scan->done(j);
                return;
            }
        }
    }
    read_run(scan);
}
