/* storage/stream.c: a log that gets much goes to its segment files at once; the journal only names how far they are synced.
 *
 * WHY      The journal saves syncs: one for everything of a turn. A log with a large part of a turn's bytes gains nothing
 *          from that and pays for them twice, in disk time and in copies.
 * ROUND    An append goes into memory alone. What has gathered is written to the files and synced there; then an entry
 *          SYNCED of the journal says up to where, and with that entry's group the appends are durable.
 * NAMED    The files may hold more than was acknowledged, so a start must know where the log ends: the newest durable
 *          SYNCED entry stays in the journal as long as the log streams, with all entries of the log past its position.
 *          The first one comes before the first byte.
 * WAYS     NOT -> (much in several groups in a row) BEGINS -> (its SYNCED entry is durable) FLOWS -> (little in several
 *          rounds; what waits goes into the journal) ENDS -> (all of that is durable) NOT. A stream that rests ends when
 *          a journal file is wanted back.
 * ROOM     A full journal gets a file back when no stream needs it any more, and for that they must be named anew. So some
 *          room is kept for SYNCED entries, and there are no more streams than it suffices for.
 * CROWD    When many logs begin to get much at once, the journal turns some away. Then one heavy group begins a stream, and a log
 *          whose stream begins leaves the journal to those that have none yet. Else the same few fill every group.
 * CACHE    Readers at the end of a log find it in memory, so the page cache serves only those that lag behind. It costs more
 *          processor time than all the rest, and what gathers there holds up the journal when it is synced. So large pieces
 *          of a busy log, stream or not, are written past it (direct.c), unless readers come for the files.
 * FAILURE  The sync of a stream's file fails: that log fails (failure.c). What was not named is taken back when the rest is
 *          durable, and the log's owner is told in the same call: Raft counts on every entry until it hears otherwise.
 */
#include "base/mem.h"
#include "storage/storage_internal.h"

enum {
    HEAVY_GROUPS = 2,       /* in a row, before a log begins to stream */
    LIGHT_ROUNDS = 16,      /* in a row, before it ends */
    LIGHT_PART = 8,         /* of what makes a group heavy */
    LARGE_FILE_GROUPS = 16, /* heavy ones that make a large file */
    READ_RECENTLY_US = 10 * 1000 * 1000,
    WRITTEN_RECENTLY_US = 1000 * 1000,
    CROWDED_US = 100 * 1000,
    CLOSE_ROUNDS_MAX = 100000,
};

static uint64_t heavy_bytes(const struct store *s)
{
    return s->config.stream_bytes == 0 ? (uint64_t)STORE_STREAM_BYTES : s->config.stream_bytes;
}

uint64_t stream_large_file_bytes(const struct store *s)
{
    return MIN(heavy_bytes(s), UINT64_MAX / LARGE_FILE_GROUPS) * LARGE_FILE_GROUPS;
}

static bool is_within(const struct store *s, uint64_t then_us, uint64_t span_us)
{
    return then_us != 0 && s->now_us - then_us < span_us;
}

bool stream_passes_cache(const struct plog *l, uint64_t bytes)
{
    const struct store *s = l->store;
    bool is_busy = stream_flows(l) || (l->role == PLOG_RECORDS &&
                                       is_within(s, l->files_written_us, WRITTEN_RECENTLY_US));

    return is_busy && bytes >= heavy_bytes(s) / LIGHT_PART &&
           !is_within(s, l->files_read_us, READ_RECENTLY_US) && l->flushed_at >= l->flush_failed_at;
}

static bool is_crowded(const struct store *s)
{
    return is_within(s, s->crowded_us, CROWDED_US);
}

bool stream_journal_takes(const struct plog *l, size_t bytes)
{
    struct store *s = l->store;
    bool heavy = bytes >= heavy_bytes(s);

    if (heavy && l->stream.way == STREAM_BEGINS && is_crowded(s)) {
        return false;
    }
    bool takes = journal_wants(&s->journal, bytes);
    if (!takes && heavy && l->stream.way == STREAM_NOT) {
        s->crowded_us = s->now_us;
    }
    return takes;
}

void stream_note_group(struct plog *l, uint64_t bytes)
{
    struct stream *m = &l->stream;

    /* Each may need a group of its own in what the journal keeps. */
    size_t streams_max = journal_kept_bytes(&l->store->journal) / JOURNAL_BLOCK_BYTES;

    if (m->way != STREAM_NOT || l->store->streams.len >= streams_max || l->failure != OK ||
        l->role != PLOG_RECORDS) {
        return;
    }
    m->heavy = bytes >= heavy_bytes(l->store) ? m->heavy + 1 : 0;
    if (m->heavy >= (is_crowded(l->store) ? 1 : HEAVY_GROUPS)) {
        *m = (struct stream){.way = STREAM_BEGINS};
        list_add_last(&l->store->streams, &m->link);
    }
}

static void end(struct plog *l)
{
    list_remove(&l->store->streams, &l->stream.link);
    l->stream = (struct stream){.way = STREAM_NOT};
}

/* -- a round -- */

/* What waits is so little that the journal takes it, as it will take what comes. False: it has no room. */
static bool fall_back(struct plog *l)
{
    uint64_t at = l->journaled.at;
    int64_t offset = l->journaled.offset;

    list_for_each (&l->chunks, link) {
        const struct chunk *c = CONTAINER_OF(link, struct chunk, in_log);

        if (!c->dirty || c->log_at + c->used <= at) {
            continue;
        }
        ASSERT(c->log_at <= at);
        const struct segment *g = plog_segment_at(l, at);
        if (plog_journal(l, &(struct journal_entry){
                                .kind = JOURNAL_APPEND,
                                .topic_id = l->key.topic_id,
                                .partition = l->key.partition,
                                .segment_base = g->summary.base_offset,
                                .position = at - g->at,
                                .offset = offset,
                                .payload = {c->at + (at - c->log_at),
                                            (size_t)(c->log_at + c->used - at)}}) != OK) {
            return false; /* what is in the journal now is there twice */
        }
        at = c->log_at + c->used;
        offset = c->next_offset;
    }
    ASSERT(at == l->end.at);
    l->journaled = l->end;
    l->stream.way = STREAM_ENDS;
    return true;
}

static void set_goal(struct plog *l, const struct mark *to)
{
    l->stream.goal = *to;
    l->stream.goal_from = journal_generation(&l->store->journal);
    l->stream.has_goal = true;
    l->stream.synced = false;
}

/* True: there is something to do. */
static bool take_goal(struct plog *l)
{
    struct stream *m = &l->stream;

    if (m->way == STREAM_BEGINS) {
        if (m->named_next == 0) {
            set_goal(l, &l->stable);
            m->named_from = m->named_from == 0 ? m->goal_from : m->named_from;
        }
        return m->has_goal;
    }
    uint64_t waits = l->end.at - l->journaled.at;
    if (m->way == STREAM_ENDS || (waits == 0 && (!m->loose || m->named_next != 0))) {
        return false;
    }
    m->heavy = waits >= heavy_bytes(l->store) / LIGHT_PART ? 0 : m->heavy + 1;
    if (m->heavy >= LIGHT_ROUNDS && !m->loose && m->reached <= l->journaled.at && fall_back(l)) {
        return false;
    }
    set_goal(l, &l->end);
    return true;
}

/* Its files hold no more than was acknowledged, and the newest SYNCED entry covers all that older ones do. */
static bool rests(const struct plog *l)
{
    return l->end.at == l->stable.at && l->stream.named_next == 0 && !l->stream.loose &&
           l->stream.reached <= l->stable.at && !l->cut.pending;
}

static bool is_synced(const struct plog *l)
{
    list_for_each (&l->segments, link) {
        if (list_linked(&CONTAINER_OF(link, struct segment, link)->unsynced_link)) {
            return false;
        }
    }
    return true;
}

/* All of it up to the goal stands in synced files. Without room in the journal it is said with a later turn. */
static void name(struct plog *l)
{
    struct stream *m = &l->stream;
    const struct segment *g = plog_segment_at(l, m->goal.at - 1);

    if (g == NULL) { /* it is deleted meanwhile; the next round covers what is left */
        m->has_goal = false;
        return;
    }

    struct journal *j = &l->store->journal;
    if (!journal_wants(j, 0) && m->named_from >= journal_generation(j)) {
        return; /* what is kept back is for streams that hold an older file */
    }
    if (plog_journal(l, &(struct journal_entry){.kind = JOURNAL_SYNCED,
                                                .topic_id = l->key.topic_id,
                                                .partition = l->key.partition,
                                                .segment_base = g->summary.base_offset,
                                                .position = m->goal.at - g->at,
                                                .offset = m->goal.offset,
                                                .append_ms = g->summary.append_ms}) != OK) {
        return;
    }
    l->store->stats.stream_rounds++;
    m->has_goal = false;
    if (m->named_next == 0) {
        m->named_next = m->goal_from;
        m->named_ticket = store_ticket(l->store);
    }
    if (m->way == STREAM_FLOWS) {
        l->journaled = m->goal;
    }
}

/* True: its files wait for a sync. */
static bool step(struct plog *l)
{
    struct store *s = l->store;

    if (!l->stream.has_goal && !take_goal(l)) {
        return false;
    }
    if (l->flushed_at < l->stream.goal.at || l->cut.pending) {
        if (!l->flush_busy && s->flushes < FLUSHES_MAX && segment_room(s)) {
            flush_start(l);
        }
        return false;
    }
    if (!l->stream.synced && !is_synced(l)) {
        return true;
    }
    name(l);
    return false;
}

/* No sync will make it durable, or not soon: it is taken back, and its producers are told. */
static void refuse(struct plog *l, enum err e)
{
    if (l->end.at > l->journaled.at) {
        plog_take_back(l, &l->journaled);
        plog_tell(l, e);
    }
}

/* What the journal has is told first. */
static void part(struct plog *l)
{
    if (l->stable.at == l->journaled.at) {
        plog_take_back(l, &l->journaled);
        end(l);
        plog_tell(l, l->failure);
    }
}

void stream_run(struct store *s)
{
    enum err e = store_refusal(s);
    bool wait = false, writes = false;

    list_for_each (&s->streams, link) {
        struct plog *l = CONTAINER_OF(link, struct plog, stream.link);

        if (l->stream.broken) {
            l->stream.broken = false;
            plog_fail(l, "out of memory for truncating its files");
        }
        if (l->stream.way == STREAM_LOST) {
            part(l);
        } else if (e != OK) {
            refuse(l, e);
        } else if (!s->sync_busy) {
            l->stream.waits = step(l);
            wait = wait || l->stream.waits;
            writes = writes || l->flush_busy;
        }
    }
    /* One sync for all of them: it would wait in the lane for the flushes that are under way anyhow. */
    if (wait && !writes) {
        sync_start_streams(s);
    }
}

static bool any_waits(const struct store *s)
{
    list_for_each (&s->streams, link) {
        const struct plog *l = CONTAINER_OF(link, struct plog, stream.link);

        if (l->stream.way == STREAM_LOST || !rests(l)) {
            return true;
        }
    }
    return false;
}

enum err stream_close(struct store *s)
{
    ASSERT(s->inline_jobs);
    for (int tries = 0; any_waits(s); tries++) {
        if (tries == CLOSE_ROUNDS_MAX) {
            return fail(ERR_LIMIT, "the journal has no room for the last appends of a log");
        }
        stream_run(s);
        commit_start(s);
        sync_run(s);
        TRY(store_refusal(s));
    }
    while (!list_empty(&s->streams)) {
        end(CONTAINER_OF(list_first(&s->streams), struct plog, stream.link));
    }
    return OK;
}

void stream_synced(struct store *s)
{
    list_for_each (&s->streams, link) {
        struct stream *m = &CONTAINER_OF(link, struct plog, stream.link)->stream;

        m->synced = m->waits;
        m->waits = false;
    }
}

/* What the journal names stays there until the new beginning is in files. */
void stream_drop(struct plog *l)
{
    uint64_t named = l->stream.named_from;

    if (l->stream.way == STREAM_NOT) {
        return;
    }
    if (named != 0 && l->unflushed_from != 0) {
        l->unflushed_from = MIN(l->unflushed_from, named);
        l->after_flush = l->after_flush == 0 ? 0 : MIN(l->after_flush, named);
    }
    end(l);
}

void stream_lose(struct plog *l)
{
    if (l->stream.way == STREAM_NOT) {
        return;
    }
    l->stream.way = STREAM_LOST;
    l->stream.named_from = l->stream.named_next = 0;
}

/* -- its end in the files -- */

void stream_durable(struct plog *l)
{
    struct stream *m = &l->stream;

    if (m->named_next != 0 && m->named_ticket <= l->store->ticket_durable) {
        m->named_from = m->named_next;
        m->named_next = 0;
        m->loose = m->way == STREAM_BEGINS;
        m->way = m->way == STREAM_BEGINS ? STREAM_FLOWS : m->way;
        plog_drop_old(l);
    }
    if (m->way == STREAM_ENDS && m->reached <= l->stable.at && !l->cut.pending) {
        end(l);
    }
}

void stream_rest(struct store *s, uint64_t below)
{
    list_for_each (&s->streams, link) {
        struct plog *l = CONTAINER_OF(link, struct plog, stream.link);

        if (l->stream.named_from < below && rests(l)) {
            end(l);
        }
    }
}

uint64_t stream_needed_from(const struct plog *l)
{
    return l->stream.way == STREAM_NOT || rests(l) ? 0 : l->stream.named_from;
}

void stream_cut(struct plog *l, const struct mark *to)
{
    if (l->journaled.at > to->at) {
        l->journaled = *to;
    }
    if (l->stream.has_goal && l->stream.goal.at > to->at) {
        l->stream.has_goal = false;
    }
    if (l->stream.named_from != 0 && l->stream.reached > to->at) {
        l->stream.broken = plog_cut_files(l, to) != OK;
        l->stream.reached = to->at;
        flush_want(l);
    }
}
