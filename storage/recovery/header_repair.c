/* storage/recovery/header_repair.c: rebuilds a corrupt segment header.
 *
 * WHY      Each replica writes its own headers, so no peer has a copy. But the content is known: at startup from the previous
 *          segment, and later from memory. Only the creation time is lost, which is informational.
 * LENGTH   It depends on the Raft configuration in force at the time, and older ones are forgotten. So a rebuilt header must end where
 *          the file's first batch begins. If that batch is corrupt too, the header is used only if the configuration is known.
 */
#include "storage/storage_internal.h"

/* Returns the Raft configuration in force at this index, or NULL if there was none or it is forgotten. */
static const struct raft_entry *configuration_at(const struct plog *l, uint64_t index)
{
    const struct raft_entry *found = NULL;

    for (uint32_t i = 0; l->raft != NULL && i < l->raft->configuration_count; i++) {
        const struct raft_entry *c = &l->raft->configurations[i];

        found = c->index <= index ? c : found;
    }
    return found;
}

enum err header_anew(const struct plog *l, const struct segment *g, int64_t log_start,
                     struct segment_header_anew *out)
{
    uint64_t index = segment_index(g);
    const struct raft_entry *c = configuration_at(l, index);
    const struct mirror_change mirror = mirror_change_at(l, index);
    int32_t epoch = MAX(l->first_term, 0), before = epoch;
    struct segment_header h = {.base_raft_index = (int64_t)index,
                               .delta = g->delta,
                               .log_start_offset = log_start,
                               .topic_id = l->key.topic_id,
                               .partition = l->key.partition,
                               .created_ms = env_wall_ms(l->store->env)};

    for (uint32_t i = 0; i < l->epoch_count && run_index(&l->epochs[i]) <= index; i++) {
        before = run_index(&l->epochs[i]) < index ? l->epochs[i].epoch : before;
        epoch = l->epochs[i].epoch;
    }
    h.base_term = before;
    h.mirror_index = mirror.index;
    h.mirror = mirror.entry;
    out->base = g->summary.base_offset;
    out->sure = index == 0 || l->raft == NULL || c != NULL ||
                (l->raft->mirror_count > 0 && l->raft->configuration_count == 0);
    buf_init(&out->plain, SEGMENT_HEADER_BATCH_BYTES_MAX);
    buf_init(&out->configured, SEGMENT_HEADER_BATCH_BYTES_MAX + PLOG_CONFIGURATION_BYTES_MAX);
    enum err e = segment_header_build(&out->plain, out->base, epoch, &h);
    if (e == OK && c != NULL) {
        h.configuration_index = c->index;
        h.configuration = (struct bytes){c->payload, c->len};
        e = segment_header_build(&out->configured, out->base, epoch, &h);
    }
    return e;
}

void header_anew_deinit(struct segment_header_anew *h)
{
    buf_deinit(&h->plain);
    buf_deinit(&h->configured);
}

struct bytes header_believed(const struct segment_header_anew *h)
{
    return !h->sure ? BYTES_NULL : buf_view(h->configured.len > 0 ? &h->configured : &h->plain);
}

static bool is_followed(struct env *env, const char *path, uint64_t limit,
                        const struct segment_header_anew *h, size_t len)
{
    struct segment_scan c;
    struct batch b;

    if (len == 0 || len >= limit || segment_scan_open(&c, env, path, len, h->base) != OK) {
        return len > 0 && len == limit;
    }
    bool follows = segment_scan_next(&c, &b) == OK;
    segment_scan_close(&c);
    return follows;
}

enum err header_write_anew(struct env *env, const char *path, uint64_t limit,
                           const struct segment_header_anew *h)
{
    struct bytes fits = is_followed(env, path, limit, h, h->configured.len)
                            ? buf_view(&h->configured)
                        : is_followed(env, path, limit, h, h->plain.len) ? buf_view(&h->plain)
                                                                         : header_believed(h);
    int file;

    if (fits.len == 0 || fits.len > limit) {
        return fail(ERR_NOT_FOUND, "%s: the segment header cannot be reconstructed", path);
    }
    TRY(env_open(env, path, ENV_OPEN_WRITE, &file));
    enum err e =
        env_write(env, file, &(struct env_slice){(uint8_t *)(uintptr_t)fits.at, fits.len}, 1, 0);
    e = e == OK ? sync_once(env_sync(env, file)) : e;
    enum err closed = env_close(env, file);
    return e == OK ? closed : e;
}
