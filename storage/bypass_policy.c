/* storage/bypass_policy.c: decides which logs bypass the journal or the page cache, and times the rounds of journal bypass.
 *
 * COSTS    The journal writes every byte twice, but needs one fsync for all logs. A bypass writes it once, but updates file metadata
 *          in every round, and its producers wait for two fsyncs. So a log bypasses the journal if it alone adds bypass_bytes to a
 *          group. A log with a moderate part of that does so if the disk was measured to be faster that way (bypass_trial.c).
 * LINGER   Producers send again as soon as they get a response. If rounds ran back to back, each would find only half of the bytes
 *          in flight, at the same fixed cost. So a log with little to write waits until its last round is acknowledged, and then
 *          for as many bytes as were in flight, but no longer than a round takes. The other small logs of the core wait
 *          with it, so that all share one commit of the file system and one journal group.
 * CROWDED  When many logs become busy at once, the journal refuses some appends. Then a single large group starts a bypass, and a
 *          log whose bypass is starting leaves the journal to the others. Otherwise the same few logs would fill every group.
 * CACHE    Consumers at the end of a log read from memory, so the page cache serves only those that lag. Rounds and large flushes
 *          of busy logs or on a busy core use direct I/O (direct.c), unless the log's files were read recently.
 */
#include "storage/bypass_policy.h"

/* Sizes are fractions or multiples of bypass_bytes; the comments give the defaults. */
enum {
    MODERATE_PART = 20,     /* 26 KB from one log in a group or round: two batches of 16 KB */
    LARGE_FLUSH_PART = 8,   /* 64 KiB */
    LARGE_FILE_GROUPS = 16, /* 8 MiB */
};

enum {
    READ_RECENTLY_US = 10 * 1000 * 1000,
    WRITTEN_RECENTLY_US = 1000 * 1000,
    CROWDED_US = 100 * 1000,
    LINGER_US_MAX = 2000,
    EXPECTED_SLACK_PART = 8,
    ROUNDS_MAX = 2,
    HUGE_APPEND_BYTES_MIN = 128 << 10,
    HUGE_CHUNKS_PER_LOG = 2,
};

static uint64_t heavy_bytes(const struct store *s)
{
    return s->config.bypass_bytes == 0 ? (uint64_t)STORE_BYPASS_BYTES : s->config.bypass_bytes;
}

uint64_t bypass_large_file_bytes(const struct store *s)
{
    return MIN(heavy_bytes(s), UINT64_MAX / LARGE_FILE_GROUPS) * LARGE_FILE_GROUPS;
}

static bool is_within(const struct store *s, uint64_t then_us, uint64_t span_us)
{
    return then_us != 0 && s->now_us - then_us < span_us;
}

bool bypass_passes_cache(const struct plog *l, uint64_t bytes)
{
    const struct store *s = l->store;
    uint64_t large_bytes = MIN(heavy_bytes(s), (uint64_t)STORE_BYPASS_BYTES) / LARGE_FLUSH_PART;
    bool is_large = l->role == PLOG_RECORDS && bytes >= large_bytes &&
                    (is_within(s, l->files_written_us, WRITTEN_RECENTLY_US) ||
                     s->chunks->dirty_bytes >= STORE_BYPASS_BYTES + bytes);

    return (bypass_flows(l) || is_large) && !is_within(s, l->files_read_us, READ_RECENTLY_US) &&
           l->flushed_at >= l->flush_failed_at;
}

bool bypass_is_crowded(const struct store *s)
{
    return is_within(s, s->crowded_us, CROWDED_US);
}

bool bypass_journal_takes(const struct plog *l, size_t bytes)
{
    struct store *s = l->store;
    bool heavy = bytes >= heavy_bytes(s);

    if (heavy && l->bypass.way == BYPASS_BEGINS && bypass_is_crowded(s)) {
        return false;
    }
    bool takes = journal_wants(&s->journal, bytes);
    if (!takes && heavy && l->bypass.way == BYPASS_NOT) {
        s->crowded_us = s->now_us;
    }
    return takes;
}

bool bypass_is_moderate(const struct store *s, uint64_t bytes)
{
    return bytes > heavy_bytes(s) / MODERATE_PART && bytes < heavy_bytes(s);
}

bool bypass_is_heavy(const struct store *s, uint64_t bytes)
{
    return bypass_is_moderate(s, bytes) ? s->rounds.is_preferred : bytes >= heavy_bytes(s);
}

bool bypass_wants_huge_chunk(const struct plog *l, size_t bytes)
{
    const struct store *s = l->store;

    return bypass_flows(l) && bytes >= HUGE_APPEND_BYTES_MIN && bytes <= CHUNK_BYTES_HUGE &&
           s->bypasses.len * HUGE_CHUNKS_PER_LOG * CHUNK_BYTES_HUGE <= store_dirty_max(s) &&
           s->chunks->dirty_bytes + CHUNK_BYTES_HUGE <= store_dirty_max(s);
}

/* -- rounds -- */

void bypass_policy_update(struct store *s)
{
    struct bypass_rounds *r = &s->rounds;
    bool was_preferred = r->is_preferred;

    r->is_preferred = bypass_is_preferred(s);
    r->due_us = r->waiting_bytes = 0;
    list_for_each (&s->bypasses, link) {
        struct plog *l = CONTAINER_OF(link, struct plog, bypass.link);
        struct bypass *m = &l->bypass;

        if (m->acknowledged_at != l->stable.at) {
            m->expected_bytes = l->end.at - MIN(m->acknowledged_at, l->stable.at);
            m->acknowledged_at = l->stable.at;
            m->due_us = s->now_us + MIN(r->took_us, (uint64_t)LINGER_US_MAX);
        }
        if (was_preferred && !r->is_preferred && bypass_flows(l)) {
            m->heavy =
                BYPASS_LIGHT_ROUNDS; /* a speed trial cannot wait for the usual run of small rounds */
        }
        r->waiting_bytes += l->flush_busy || !bypass_flows(l) ? 0 : l->end.at - l->flushed_at;
    }
}

/* True if the round should wait for a log whose producers are about to send again. No log with urgent work waits for another. */
static bool awaits_a_log(struct store *s)
{
    bool awaits = false;

    list_for_each (&s->bypasses, link) {
        struct plog *l = CONTAINER_OF(link, struct plog, bypass.link);

        if (!bypass_flows(l) || l->bypass.loose || l->bypass.has_goal ||
            l->end.at - l->journaled.at >= heavy_bytes(s)) {
            return false;
        }
        awaits = bypass_lingers(l) || awaits;
    }
    return awaits;
}

/* Appends accumulate while a round is in flight, as they do for the journal. A second round is queued only if it is full. */
bool bypass_round_is_due(struct store *s)
{
    return (s->rounds.count == 0 && !awaits_a_log(s)) ||
           (s->rounds.count < ROUNDS_MAX && s->rounds.waiting_bytes >= BYPASS_ROUND_BYTES);
}

bool bypass_lingers(struct plog *l)
{
    struct store *s = l->store;
    const struct bypass *m = &l->bypass;
    uint64_t bytes = l->end.at - l->journaled.at;

    if (!bypass_flows(l) || m->loose || s->inline_jobs || bytes >= heavy_bytes(s)) {
        return false;
    }
    if (l->stable.at < l->journaled.at) {
        return true;
    }
    if (bytes >= m->expected_bytes - m->expected_bytes / EXPECTED_SLACK_PART ||
        s->now_us >= m->due_us) {
        return false;
    }
    s->rounds.due_us = s->rounds.due_us == 0 ? m->due_us : MIN(s->rounds.due_us, m->due_us);
    return true;
}

uint64_t bypass_deadline_us(const struct store *s)
{
    return s->rounds.due_us == 0 ? UINT64_MAX : s->rounds.due_us;
}
