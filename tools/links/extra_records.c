/* tools/links/extra_records.c: compares the end of each partition on both clusters, and writes the difference to a file.
 *
 * Usually the logs are equal up to the offset at which copying ended. If the last copied record differs, or the mirror had stopped
 * before, nothing is assumed, and the whole partition is compared.
 */
#include "tools/links/extra_records.h"

#include "base/durable_file.h"
#include "protocol/record_batch.h"
#include "schema/fetch.h"
#include "tools/cli/data_folder.h"
#include "tools/records/record_json.h"

#include <stdlib.h>

enum { SCRATCH_BYTES_MAX = 1 << 30, FETCH_VERSION_WITH_NAMES = 12 };

/* The key of a transaction marker is a version and a type, each of 16 bits. */
#define ABORT_KEY  BYTES("\0\0\0\0")
#define COMMIT_KEY BYTES("\0\0\0\1")

struct marker {
    int64_t producer_id, offset;
    bool commits;
};

struct search {
    const struct extra_records *x;
    struct arena scratch;
    int64_t stable;     /* the last stable offset of the old cluster's current partition */
    struct buf markers; /* those after it, by producer and offset */
    int64_t counts[EXTRA_KINDS];
    FILE *to; /* NULL: only count */
    enum extra_kind written;
    int file;
    uint64_t position;
    enum err write_error;
};

/* ---- where the logs part ---- */

static int64_t copy_end(const struct extra_records *x, int32_t partition)
{
    const struct describe_links_response_partitions *copied = &x->mirror->partitions;

    return partition < copied->len && partition < x->new.topic.partitions.len
               ? MAX(copied->at[partition].copy_end_offset, (int64_t)0)
               : 0;
}

static enum err note_difference(void *differs, const struct consumed *old,
                                const struct consumed *new)
{
    *(bool *)differs |= old != NULL && new != NULL &&records_difference(old, new) != NULL;
    return OK;
}

static enum err has_diverged(const struct extra_records *x, int32_t partition, bool *out)
{
    const int64_t end = copy_end(x, partition);

    *out = bytes_equal(x->mirror->stop_reason, BYTES("diverged")) ||
           bytes_equal(x->mirror->stop_reason, BYTES("extra-records")) ||
           x->old.ends[partition].offset < end;
    if (*out || end <= x->old.starts[partition].offset || end <= x->new.starts[partition].offset) {
        return OK;
    }
    return partition_pair_walk(
        partition, (struct partition_cursor){.side = &x->old, .from = end - 1, .to = end},
        (struct partition_cursor){.side = &x->new, .from = end - 1, .to = end}, note_difference,
        out);
}

enum err extra_records_can_continue(const struct extra_records *x, bool *out)
{
    *out = x->old.topic.partitions.len <= x->new.topic.partitions.len;
    for (int32_t i = 0; *out && i < x->old.topic.partitions.len; i++) {
        bool differs = x->old.ends[i].offset != copy_end(x, i);

        TRY(differs ? OK : has_diverged(x, i, &differs));
        *out = !differs;
    }
    return OK;
}

/* Lowers *from to the first offset of the transactions that the failover aborted. Their markers follow the copied records, so a
 * read_committed fetch at that offset lists them. */
static enum err include_aborted(struct search *s, int32_t partition, int64_t *from)
{
    const struct topic_side *new = &s->x->new;
    struct fetch_request rq;
    struct fetch_response rs;
    struct client_call call = {.broker = new->ends[partition].leader,
                               .api = API_FETCH,
                               .version_max = FETCH_VERSION_WITH_NAMES,
                               .request = &rq,
                               .response = &rs};

    arena_reset(&s->scratch);
    fetch_request_init(&rq);
    rq.isolation_level = CLUSTER_READ_COMMITTED;
    rq.topics = fetch_request_topics_new(&s->scratch, 1);
    struct fetch_request_partitions partitions = fetch_request_partitions_new(&s->scratch, 1);
    if (s->scratch.exhausted) {
        return fail(ERR_NOMEM, "out of memory");
    }
    partitions.at[0].partition = partition;
    partitions.at[0].fetch_offset = *from;
    partitions.at[0].partition_max_bytes = 1 << 20;
    rq.topics.at[0].topic = new->topic.name;
    rq.topics.at[0].partitions = partitions;
    TRY(client_do(new->cli->client, &call, &s->scratch));
    if (rs.responses.len != 1 || rs.responses.at[0].partitions.len != 1 ||
        rs.responses.at[0].partitions.at[0].error_code != KAFKA_NONE) {
        return fail(ERR_CLOSED, "%.*s refused a fetch of partition %d",
                    BYTES_ARG(cli_bootstrap(new->cli)), partition);
    }
    const struct fetch_response_partition *fetched = &rs.responses.at[0].partitions.at[0];
    for (int32_t i = 0; i < fetched->aborted_transactions.len; i++) {
        *from = MIN(*from, fetched->aborted_transactions.at[i].first_offset);
    }
    return OK;
}

static enum err stable_offset(struct search *s, const struct topic_side *side, int32_t partition,
                              int64_t *out)
{
    struct cluster_offset stable = side->ends[partition];

    arena_reset(&s->scratch);
    TRY(cluster_offsets(side->cli->client, &s->scratch, &stable, 1, CLUSTER_READ_COMMITTED));
    if (stable.error != KAFKA_NONE || stable.offset < 0) {
        return fail(ERR_CLOSED, "%.*s has no last stable offset for partition %d",
                    BYTES_ARG(cli_bootstrap(side->cli)), partition);
    }
    *out = MIN(stable.offset, side->ends[partition].offset);
    return OK;
}

/* ---- transactions after the last stable offset, which no fetch lists ---- */

static int compare_markers(const void *a, const void *b)
{
    const struct marker *x = a, *y = b;

    return x->producer_id != y->producer_id
               ? (x->producer_id > y->producer_id) - (x->producer_id < y->producer_id)
               : (x->offset > y->offset) - (x->offset < y->offset);
}

static enum err take_marker(void *markers, const struct consumed *old, const struct consumed *new)
{
    const struct marker m = {old->batch->producer_id, old->offset,
                             bytes_equal(old->key, COMMIT_KEY)};

    (void)new;
    return batch_is_control(old->batch) && (m.commits || bytes_equal(old->key, ABORT_KEY))
               ? buf_add(markers, (struct bytes){(const uint8_t *)&m, sizeof(m)})
               : OK;
}

static enum err read_markers(struct search *s, int32_t partition, struct partition_cursor old)
{
    old.reading = READ_EVERYTHING;
    buf_reset(&s->markers);
    TRY(partition_pair_walk(partition, old, (struct partition_cursor){0}, take_marker,
                            &s->markers));
    if (s->markers.len > 0) {
        qsort(s->markers.at, s->markers.len / sizeof(struct marker), sizeof(struct marker),
              compare_markers);
    }
    return OK;
}

/* Returns the marker that ends the record's transaction, or NULL if it is open. */
static const struct marker *marker_of(const struct search *s, const struct consumed *record)
{
    const struct marker *all = (const void *)s->markers.at;
    const struct marker key = {.producer_id = record->batch->producer_id, .offset = record->offset};
    const size_t count = s->markers.len / sizeof(*all);
    size_t low = 0;

    for (size_t high = count; low < high;) {
        const size_t middle = low + (high - low) / 2;

        if (compare_markers(&all[middle], &key) < 0) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low < count && all[low].producer_id == key.producer_id ? &all[low] : NULL;
}

/* ---- the records ---- */

static enum err take_record(void *context, const struct consumed *old, const struct consumed *new)
{
    struct search *s = context;

    if (old == NULL || (new != NULL &&records_difference(old, new) == NULL)) {
        return OK;
    }
    enum extra_kind kind = EXTRA_COMMITTED;

    if (old->offset >= s->stable && (old->batch->attributes & BATCH_TRANSACTIONAL) != 0) {
        const struct marker *marker = marker_of(s, old);

        if (marker != NULL && !marker->commits) {
            return OK;
        }
        kind = marker == NULL ? EXTRA_UNFINISHED : EXTRA_COMMITTED;
    }
    s->counts[kind]++;
    if (s->to == NULL || kind != s->written) {
        return OK;
    }
    arena_reset(&s->scratch);
    const struct record_json record = {.topic = s->x->old.topic.name,
                                       .partition = old->partition,
                                       .offset = old->offset,
                                       .timestamp_ms = old->timestamp_ms,
                                       .key = old->key,
                                       .value = old->value,
                                       .headers = consumed_headers(&s->scratch, old),
                                       .header_count = old->header_count};
    TRY(s->scratch.exhausted ? fail(ERR_NOMEM, "out of memory")
                             : record_json_print(s->to, &s->scratch, &record));
    (void)fputc('\n', s->to);
    return s->write_error;
}

/* Takes the old cluster's records in the range, except those that the new cluster has copied and shows. */
static enum err search_range(struct search *s, int32_t partition, struct partition_cursor old)
{
    struct partition_cursor new = {.side = &s->x->new, .reading = READ_COMMITTED};

    if (old.from < copy_end(s->x, partition)) {
        TRY(stable_offset(s, new.side, partition, &new.to));
        new.from = MAX(old.from, new.side->starts[partition].offset);
        new.to = MIN(new.to, MIN(old.to, copy_end(s->x, partition)));
    }
    return partition_pair_walk(partition, old, new, take_record, s);
}

static enum err search_partition(struct search *s, int32_t partition)
{
    const struct extra_records *x = s->x;
    int64_t from = copy_end(x, partition);
    bool is_diverged;

    TRY(has_diverged(x, partition, &is_diverged));
    if (is_diverged || (from > 0 && from < x->new.starts[partition].offset)) {
        from = 0;
    } else if (from > 0 && from < x->new.ends[partition].offset) {
        TRY(include_aborted(s, partition, &from));
    }
    from = MAX(from, x->old.starts[partition].offset);
    TRY(stable_offset(s, &x->old, partition, &s->stable));

    const struct partition_cursor stable = {
        .side = &x->old, .from = from, .to = s->stable, .reading = READ_COMMITTED};
    const struct partition_cursor rest = {.side = &x->old,
                                          .from = MAX(from, s->stable),
                                          .to = x->old.ends[partition].offset,
                                          .reading = READ_RECORDS};

    TRY(search_range(s, partition, stable));
    TRY(read_markers(s, partition, rest));
    return search_range(s, partition, rest);
}

static enum err search_topic(struct search *s)
{
    enum err e = OK;

    arena_init(&s->scratch, SCRATCH_BYTES_MAX);
    buf_init(&s->markers, SCRATCH_BYTES_MAX);
    for (int32_t i = 0; e == OK && i < s->x->old.topic.partitions.len; i++) {
        e = search_partition(s, i);
    }
    buf_deinit(&s->markers);
    arena_deinit(&s->scratch);
    return e;
}

enum err extra_records_count(const struct extra_records *x, int64_t counts[EXTRA_KINDS])
{
    struct search s = {.x = x};

    TRY(search_topic(&s));
    memcpy(counts, s.counts, sizeof(s.counts));
    return OK;
}

/* ---- the file ---- */

static ssize_t write_to_file(void *context, const char *at, size_t len)
{
    struct search *s = context;
    const struct env_slice slice = {(void *)(uintptr_t)at, len};

    if (s->write_error == OK) {
        s->write_error = env_write(s->x->old.cli->env, s->file, &slice, 1, s->position);
    }
    s->position += len;
    return s->write_error == OK ? (ssize_t)len : 0;
}

static enum err fill_file(void *context, int file)
{
    struct search *s = context;

    s->file = file;
    s->to = fopencookie(s, "w", (cookie_io_functions_t){.write = write_to_file});
    if (s->to == NULL) {
        return fail(ERR_NOMEM, "out of memory");
    }
    enum err e = search_topic(s);
    (void)fclose(s->to);
    return e == OK ? s->write_error : e;
}

/* Syncs every directory on the way to `folder` that may be new. Those that cannot be opened were there before. */
static enum err create_durable_folder(struct cli *c, struct bytes folder)
{
    TRY(create_folders(c, folder));
    for (size_t i = folder.len; i > 0; i--) {
        if (folder.at[i - 1] == '/') {
            (void)env_sync_dir(c->env, cli_cstr(c->arena, bytes_slice(folder, 0, i)));
        }
    }
    (void)env_sync_dir(c->env, ".");
    err_crumbs_reset();
    return env_sync_dir(c->env,
                        cli_cstr(c->arena, arena_format(c->arena, "%.*s/..", BYTES_ARG(folder))));
}

/* The name identifies the content: the topic's id, and the sum of its end offsets. */
static struct bytes file_name(const struct topic_side *old, struct bytes folder,
                              enum extra_kind kind)
{
    char id[UUID_TEXT_BYTES + 1];
    uint64_t ends = 0;

    uuid_text(old->topic.topic_id, id);
    for (int32_t i = 0; i < old->topic.partitions.len; i++) {
        ends += (uint64_t)old->ends[i].offset;
    }
    return arena_format(old->cli->arena, "%.*s/%s-%" PRIu64 ".%s", BYTES_ARG(folder), id, ends,
                        kind == EXTRA_COMMITTED ? "jsonl" : "unfinished");
}

static enum err save_file(const struct extra_records *x, struct bytes directory,
                          enum extra_kind kind, struct bytes *path)
{
    struct cli *c = x->old.cli;
    const struct bytes folder =
        arena_format(c->arena, "%.*s/%.*s", BYTES_ARG(directory), BYTES_ARG(x->old.topic.name));
    const struct bytes name = file_name(&x->old, folder, kind);
    const char *final = cli_cstr(c->arena, name), *parent = cli_cstr(c->arena, folder);
    const char *temporary = cli_cstr(c->arena, arena_format(c->arena, "%s.tmp", final));
    struct search s = {.x = x, .written = kind};
    int file;

    TRY(c->arena->exhausted ? fail(ERR_NOMEM, "out of memory") : create_durable_folder(c, folder));
    if (env_open(c->env, final, ENV_OPEN_READ, &file) == OK) {
        TRY(env_close(c->env, file));
        TRY(env_sync_dir(c->env, parent));
    } else {
        TRY(durable_file_write(c->env, temporary, fill_file, &s));
        TRY(durable_file_publish(c->env, temporary, final, parent));
    }
    *path = name;
    return OK;
}

enum err extra_records_save(const struct extra_records *x, struct bytes directory,
                            int64_t counts[EXTRA_KINDS], struct bytes paths[EXTRA_KINDS])
{
    TRY(extra_records_count(x, counts));
    for (enum extra_kind kind = 0; kind < EXTRA_KINDS; kind++) {
        TRY(counts[kind] == 0 ? OK : save_file(x, directory, kind, &paths[kind]));
    }
    return OK;
}
