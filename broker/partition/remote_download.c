/* broker/partition/remote_download.c: starts the remote cache's downloads in order, within its memory and the broker's quota.
 *
 * A piece of an object without an index first downloads the index, and keeps its place in the queue. A piece that covers all batches
 * of its object gets both with one request.
 */
#include "base/log.h"
#include "base/mem.h"
#include "broker/image/config_view.h"
#include "broker/partition/remote_cache_internal.h"
#include "broker/security/quota_buckets.h"

#include <stdio.h>

enum {
    DOWNLOADS_MAX = 32,
    CORRUPT_TRIES_MAX = 3, /* the network may have damaged the bytes */
    /* Retry interval while the cache is full; protected pieces become evictable over time. */
    RETRY_US = 50 * 1000,
    WARN_US = 10 * 1000 * 1000,
    NS_PER_US = 1000,
};

static const double ns_per_second = 1e9;
static const uint64_t quota_debt_ns_max = UINT64_C(3600) * 1000 * 1000 * 1000;

int64_t download_bytes_per_second(const struct core *c)
{
    struct config_view view = config_view_of(c->config, c->image);

    return config_view_i64(&view, CONFIG_REMOTE_LOG_MANAGER_FETCH_MAX_BYTES_PER_SECOND);
}

/* Counts `bytes` against the quota of all cores. Returns how many microseconds the next download must wait. */
static uint64_t quota_charge(struct core *c, size_t bytes)
{
    int64_t rate = download_bytes_per_second(c);

    if (rate == INT64_MAX) {
        return 0;
    }
    struct quota_buckets *buckets = quota_buckets_of(c);

    if (buckets == NULL) {
        return RETRY_US;
    }
    /* The rate is part of the key, so that a debt from a lower quota ends when the quota is changed. */
    uint64_t key = bytes_hash(BYTES("remote fetch"), quota_buckets_seed(buckets) + (uint64_t)rate);
    uint64_t cost_ns = (uint64_t)((double)bytes * ns_per_second / (double)MAX(rate, (int64_t)1));

    return quota_bucket_charge(buckets, key, c->now_us * NS_PER_US, MIN(cost_ns, quota_debt_ns_max),
                               quota_debt_ns_max) /
           NS_PER_US;
}

void download_failed(struct remote_cache *cache, struct remote_piece *piece, enum err e,
                     const char *why)
{
    struct core *c = cache->core;
    bool retries = e == ERR_CORRUPT && ++piece->corrupt_count < CORRUPT_TRIES_MAX;

    c->stats.remote_fetch_errors++;
    if (!retries && (cache->warned_us == 0 || c->now_us - cache->warned_us >= WARN_US)) {
        cache->warned_us = c->now_us;
        log_warn(e == ERR_NOT_FOUND
                     ? "an object is missing from the object store; its records cannot be read"
                     : "cannot read from the object store; consumers get a storage error and retry",
                 "key=%.*s error=%s reason=\"%s\"", BYTES_ARG(piece->object->object.key),
                 err_name(e), why);
    }
    if (why != piece->request.why) { /* keep the reason for remote_cache_failure() */
        piece->request.err = e;
        (void)snprintf(piece->request.why, sizeof(piece->request.why), "%s", why);
    }
    piece_release_bytes(cache, piece);
    piece_set_state(cache, piece, retries ? PIECE_QUEUED : PIECE_FAILED);
    if (!retries) {
        remote_waits_wake(c, &piece->waits);
    }
    core_chore_wake(&cache->chore);
}

static enum err index_adopt(struct remote_cache *cache, struct cached_object *o, struct bytes tail)
{
    uint8_t *copy = mem_alloc(tail.len);

    if (copy == NULL) {
        return fail(ERR_NOMEM, "out of memory for the index of an object");
    }
    memcpy(copy, tail.at, tail.len);
    enum err e = remote_index_parse((struct bytes){copy, tail.len}, &o->index);

    if (e == OK && !remote_summary_equal(&o->index.summary, &o->object.summary)) {
        e = fail(ERR_CORRUPT, "the object is not the one that was uploaded under this key");
    }
    if (e != OK) {
        mem_free(copy);
        return e;
    }
    o->index_bytes = copy;
    cache_account(cache, (ptrdiff_t)tail.len, true);
    return OK;
}

static void downloaded(struct core *c, struct object_request *r)
{
    struct remote_cache *cache = c->partitions.remote_cache;
    struct remote_piece *piece = CONTAINER_OF(r, struct remote_piece, request);
    struct cached_object *o = piece->object;
    const struct remote_summary *s = &o->object.summary;
    bool has_index = r->get.position + r->get.len > s->data_bytes;
    bool has_batches = r->get.position < s->data_bytes;

    o->is_index_loading = o->is_index_loading && !has_index;
    c->stats.remote_fetch_requests += r->attempts;
    if (r->err != OK) {
        download_failed(cache, piece, r->err, r->why);
        return;
    }
    c->stats.remote_fetch_bytes += r->get.got;
    enum err e = r->get.got == r->get.len ? OK : fail(ERR_CORRUPT, "the object is too short");

    if (e == OK && has_index) {
        e = index_adopt(cache, o,
                        (struct bytes){piece->bytes + r->get.len - s->index_bytes, s->index_bytes});
    }
    if (e != OK) {
        download_failed(cache, piece, e, err_reason());
        return;
    }
    if (!has_batches) {
        piece_release_bytes(cache, piece);
    }
    piece_set_state(cache, piece, has_batches ? PIECE_READY : PIECE_QUEUED);
    remote_waits_wake(c, &piece->waits);
    if (has_index) {
        pieces_place(cache, o);
    }
    core_chore_wake(&cache->chore);
}

/* What the piece's next request reads. */
static struct object_get range_of(const struct remote_piece *piece)
{
    const struct remote_summary *s = &piece->object->object.summary;

    if (piece->object->index_bytes != NULL) {
        return (struct object_get){.position = piece->from, .len = piece->to - piece->from};
    }
    return piece->from == 0 && piece->to == s->data_bytes
               ? (struct object_get){.position = 0, .len = remote_object_bytes(s)}
               : (struct object_get){.position = s->data_bytes, .len = s->index_bytes};
}

static void start(struct remote_cache *cache, struct remote_piece *piece, struct object_get get)
{
    struct cached_object *o = piece->object;

    if (!piece_allocate(cache, piece, get.len)) {
        download_failed(cache, piece, ERR_NOMEM, "out of memory");
        return;
    }
    get.to = piece->bytes;
    o->is_index_loading = o->index_bytes == NULL;
    piece->request = (struct object_request){
        .verb = OBJECT_GET, .key = o->object.key, .get = get, .done = downloaded};
    piece_set_state(cache, piece, PIECE_LOADING);
    (void)quota_charge(cache->core, get.len);
    object_store_submit(cache->core, &piece->request);
}

uint64_t downloads_start(struct remote_cache *cache)
{
    cache->is_blocked = false;
    list_for_each (&cache->pieces[PIECE_QUEUED], link) {
        struct remote_piece *piece = piece_in_state(link);

        if (piece->object->is_index_loading) {
            continue;
        }
        struct object_get get = range_of(piece);
        uint64_t quota_us = quota_charge(cache->core, 0);

        if (quota_us > 0 || cache->pieces[PIECE_LOADING].len >= DOWNLOADS_MAX) {
            cache->is_blocked = true;
            return quota_us > 0 ? quota_us : UINT64_MAX;
        }
        if (cache_make_room(cache, piece, get.len)) {
            start(cache, piece, get);
        } else if (piece->is_wanted) {
            cache->is_blocked = true;
            return RETRY_US;
        } else {
            piece_free(cache, piece);
        }
    }
    return UINT64_MAX;
}
