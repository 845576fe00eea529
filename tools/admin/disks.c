/* tools/admin/disks.c: reads a DescribeLogDirs response.
 *
 * The response lists a moving replica twice: where it is, and as a future replica in its target.
 */
#include "tools/admin/disks.h"

#include "base/array.h"
#include "base/sort.h"

#include <stdlib.h>

int32_t disks_find(const struct node_disks *d, struct bytes path)
{
    for (int32_t i = 0; i < d->count; i++) {
        if (bytes_equal(d->at[i].path, path)) {
            return i;
        }
    }
    return DISK_NONE;
}

int32_t disks_offline_count(const struct node_disks *d)
{
    int32_t count = 0;

    for (int32_t i = 0; i < d->count; i++) {
        count += d->at[i].error != KAFKA_NONE;
    }
    return count;
}

static bool adds_space(const struct node_disk *d)
{
    return d->takes_replicas && d->total_bytes > 0;
}

void disks_space(const struct node_disks *d, int64_t *total_bytes, int64_t *free_bytes)
{
    *total_bytes = *free_bytes = -1;
    for (int32_t i = 0; i < d->count; i++) {
        bool counts = adds_space(&d->at[i]);

        for (int32_t k = 0; counts && k < i; k++) {
            counts = !adds_space(&d->at[k]) || d->at[k].file_system != d->at[i].file_system;
        }
        if (counts) {
            *total_bytes = MAX(*total_bytes, 0) + d->at[i].total_bytes;
            *free_bytes = MAX(*free_bytes, 0) + d->at[i].free_bytes;
        }
    }
}

const char *disk_state(const struct node_disk *d)
{
    if (d->error != KAFKA_NONE) {
        return "offline";
    }
    if (d->is_stalled || d->is_full) {
        return d->is_stalled ? "stalled" : "full";
    }
    return !d->is_cordoned ? "online" : d->moving_out > 0 ? "draining" : "cordoned";
}

static void take_directories(const struct describe_log_dirs_response *rs, struct node_disks *d)
{
    for (int32_t i = 0; i < rs->results.len; i++) {
        const struct describe_log_dirs_response_result *dir = &rs->results.at[i];

        d->at[d->count++] =
            (struct node_disk){.path = dir->log_dir,
                               .error = dir->error_code,
                               .is_cordoned = dir->is_cordoned,
                               .has_metadata = rs->weir_version.len > 0 && rs->weir_disks.len <= 0,
                               .takes_replicas = true,
                               .file_system = i,
                               .total_bytes = dir->total_bytes,
                               .free_bytes = dir->usable_bytes};
    }
    for (int32_t i = 0; i < rs->weir_disks.len; i++) {
        const struct describe_log_dirs_response_disk *more = &rs->weir_disks.at[i];
        int32_t at = disks_find(d, more->path);

        if (at == DISK_NONE) {
            at = d->count++;
            d->at[at] = (struct node_disk){.path = more->path,
                                           .total_bytes = more->total_bytes,
                                           .free_bytes = more->usable_bytes};
        }
        d->at[at].has_metadata = i == 0;
        d->at[at].file_system = more->file_system;
        d->at[at].is_full = more->is_full;
        d->at[at].is_stalled = more->is_stalled;
    }
}

static int by_partition(const void *left, const void *right)
{
    const struct disk_replica *a = left, *b = right;
    const int order = bytes_compare(a->topic, b->topic);

    return order != 0 ? order : COMPARE(a->partition, b->partition);
}

static void take_future(struct node_disks *d, const struct disk_replica *copy)
{
    struct disk_replica *r =
        d->replica_count == 0
            ? NULL
            : bsearch(copy, d->replicas, (size_t)d->replica_count, sizeof(*r), by_partition);

    d->at[copy->from].moving_in++;
    if (r != NULL) {
        r->to = copy->from;
        r->copied = MIN(copy->bytes, r->bytes);
        d->at[r->from].moving_out++;
    }
}

static void take_topic(struct arena *arena, const struct describe_log_dirs_response_topic *t,
                       int32_t at, bool futures, struct node_disks *d)
{
    for (int32_t k = 0; k < t->partitions.len; k++) {
        const struct describe_log_dirs_response_partition *p = &t->partitions.at[k];
        const struct disk_replica r = {.topic = t->name,
                                       .partition = p->partition_index,
                                       .from = at,
                                       .to = DISK_NONE,
                                       .bytes = p->partition_size,
                                       .move_error = p->weir_move_error};

        const bool is_offline = bytes_equal(p->weir_fault, BYTES("missing"));

        d->offline_replica_count += is_offline && !futures;
        if (p->is_future_key != futures || is_offline) {
            continue;
        }
        /* A node with one directory reports its state only through the replicas. */
        d->at[at].is_full |= d->count == 1 && bytes_equal(p->weir_fault, BYTES("full"));
        d->at[at].bytes += r.bytes;
        if (futures) {
            take_future(d, &r);
        } else {
            d->at[at].replicas++;
            (void)ARRAY_APPEND(arena, d->replicas, d->replica_count, d->replica_capacity, r);
        }
    }
}

static void take_replicas(struct arena *arena, const struct describe_log_dirs_response *rs,
                          bool futures, struct node_disks *d)
{
    for (int32_t at = 0; at < rs->results.len; at++) {
        for (int32_t i = 0; i < rs->results.at[at].topics.len; i++) {
            take_topic(arena, &rs->results.at[at].topics.at[i], at, futures, d);
        }
    }
}

enum err disks_query(struct cli *c, int32_t node, bool with_replicas, struct node_disks *out)
{
    const struct describe_log_dirs_request rq = {
        .topics.len = with_replicas ? -1 : 0, .weir_faults = with_replicas, .weir_version = true};
    struct describe_log_dirs_response rs;
    struct client_call call = {
        .broker = node, .api = API_DESCRIBE_LOG_DIRS, .request = &rq, .response = &rs};

    *out = (struct node_disks){0};
    TRY(client_do(c->client, &call, c->arena));
    out->error = rs.error_code;
    out->version = rs.weir_version;
    out->at = ARENA_ARRAY(c->arena, struct node_disk, rs.results.len + rs.weir_disks.len);
    if (out->at != NULL && out->error == KAFKA_NONE) {
        take_directories(&rs, out);
        take_replicas(c->arena, &rs, false, out);
        if (out->replica_count > 0 && out->count > 1) {
            qsort(out->replicas, (size_t)out->replica_count, sizeof(*out->replicas), by_partition);
        }
        take_replicas(c->arena, &rs, true, out);
    }
    return c->arena->exhausted ? fail(ERR_NOMEM, "out of memory for the list of replicas") : OK;
}

int disks_load(struct cli *c, int32_t node, bool with_replicas, struct node_disks *out)
{
    const char *what = cli_cstr(c->arena, arena_format(c->arena, "node %d", node));

    CLI_TRY(cli_check(c, disks_query(c, node, with_replicas, out), what));
    return cli_check_kafka(c, bytes_of(what), out->error, BYTES_NULL);
}
