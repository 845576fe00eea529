/* storage/journal/group.c: joins the members' parts into groups, and tells each member the result.
 *
 * STEPS    1 Members hand in their parts. 2 When no group is in flight and no member is awaited (gather.c), a member becomes the writer.
 *          3 It writes and syncs all parts as one group. 4 It wakes their members.
 * QUEUE    While a group is in flight, members keep their parts open, so that later entries still join them. They are woken and awaited
 *          when it ends. A member that comes too late for the next group may hand in at any time, so a slow core is not left out for ever.
 * FAILURE  A failed group fails every member that has a part or credit, because the room that they were promised is gone.
 * OWING    A failed group may have reached the disk, or only the page cache, and startup secures only a journal's last group
 *          (last_group.c). So the next group must repeat or truncate all of it: it waits for a part of each of its members.
 * FULL     All members learn of a full disk together, and release their reserves. If some went on accepting records, they would spend
 *          the reserves of the others on journal files, which those others pin until they have room to flush.
 */
#include "storage/journal/shared_journal.h"

#include "base/log.h"

#include <stdio.h>

enum {
    ERRORS_FORGOTTEN_US = 60 * 1000 * 1000,
    FIRST_ERROR_QUIET_US = 1000 * 1000,
    NO_MEMORY_PAUSE_US = 1000,
    NO_ROOM_PAUSE_US = 10 * 1000,
};

static void wake(struct shared_journal *j, uint64_t members)
{
    shared_journal_notify(j, members);
    j->to_wake |= members;
}

static uint64_t now_us(const struct shared_journal *j)
{
    return env_now_us(j->files.env);
}

/* -- failures -- */

void group_withdraw(struct journal_member *m)
{
    struct shared_journal *j = m->shared;

    if (list_linked(&m->link)) {
        list_remove(&j->waiting, &m->link);
        j->handed_in &= ~m->bit;
        j->files.promised -= journal_padded(m->flying.len);
    }
}

static void fail_members(struct shared_journal *j, uint64_t members, enum err e, const char *cause,
                         bool is_first_error)
{
    for (uint64_t rest = members; rest != 0; rest &= rest - 1) {
        struct journal_member *m = shared_journal_first(j, rest);

        group_withdraw(m);
        m->news.err = e;
        m->news.error_count = j->error_count;
        m->news.is_first_error = is_first_error;
        (void)snprintf(m->news.cause, sizeof(m->news.cause), "%s", cause);
    }
    wake(j, members);
}

/* Counts an I/O error towards JOURNAL_ERRORS_MAX. Returns journal_news.is_first_error. */
static bool count_io_error(struct shared_journal *j)
{
    const uint64_t quiet_us = j->owing != 0         ? 0
                              : j->error_count == 0 ? UINT64_MAX
                                                    : now_us(j) - j->error_us;

    j->error_count = quiet_us >= ERRORS_FORGOTTEN_US ? 1 : j->error_count + 1;
    j->error_us = now_us(j);
    return quiet_us >= FIRST_ERROR_QUIET_US && j->error_count < JOURNAL_ERRORS_MAX;
}

static bool is_io_error(enum err e)
{
    return e != OK && e != ERR_NOSPACE && e != ERR_LIMIT && e != ERR_NOMEM;
}

/* A member whose news has ERR_NOSPACE releases its reserve anyway. */
static void tell_full(struct shared_journal *j, uint64_t members)
{
    for (uint64_t rest = members; rest != 0; rest &= rest - 1) {
        struct journal_news *news = &shared_journal_first(j, rest)->news;

        news->was_full |= news->err != ERR_NOSPACE;
    }
    wake(j, members);
}

void journal_declare_full(struct journal_member *m)
{
    (void)journal_lock(m);
    tell_full(m->shared, m->shared->present & ~m->bit);
    journal_unlock(m);
}

static void fail_group(struct shared_journal *j, enum err e, const char *cause)
{
    const bool is_first_error = is_io_error(e) && count_io_error(j);
    uint64_t affected = j->in_group | j->handed_in;

    for (uint64_t rest = j->present; rest != 0; rest &= rest - 1) {
        const struct journal_member *m = shared_journal_first(j, rest);

        affected |= m->credit > 0 || j->error_count >= JOURNAL_ERRORS_MAX ? m->bit : 0;
    }
    /* The logs that lost entries cannot release old files before the retry, so a full journal needs room for that. */
    if (is_io_error(e) || journal_abandoned_count(&j->files) < JOURNAL_ERRORS_MAX) {
        journal_abandon(&j->files);
    }
    journal_fail(&j->files);
    j->owing |= j->in_group;
    fail_members(j, affected, e, cause, is_first_error);
}

void journal_drop(struct journal_member *m, bool keep)
{
    struct shared_journal *j = m->shared;

    (void)journal_lock(m);
    ASSERT(((j->handed_in | j->in_group) & m->bit) == 0);
    credit_return(m);
    m->open.len = m->open.entry_count = 0;
    j->invited &= ~m->bit;
    m->busy = false;
    m->kept = keep;
    m->placed_in = keep ? m->placed_in : 0;
    journal_unlock(m);
}

void journal_retry_needless(struct journal_member *m)
{
    (void)journal_lock(m);
    m->shared->owing &= ~m->bit;
    journal_unlock(m);
}

void journal_retry_impossible(struct journal_member *m, const char *cause)
{
    struct shared_journal *j = m->shared;

    (void)journal_lock(m);
    if ((j->owing & m->bit) != 0) {
        fail_members(j, j->handed_in, ERR_NOSPACE, cause, false);
    }
    journal_unlock(m);
}

/* -- step 1: submitting parts -- */

/* Announcements are ignored once a part waits. Otherwise a stream of requests could delay that part for ever. */
void shared_journal_expect(struct shared_journal *j, uint64_t members)
{
    mutex_lock(&j->lock);
    if (j->handed_in == 0) {
        gather_await(&j->gather, members, now_us(j));
        shared_journal_notify(j, members);
    }
    mutex_unlock(&j->lock);
}

static void add_part(struct journal_member *m, struct journal_offer offer)
{
    struct shared_journal *j = m->shared;

    if (!m->kept) {
        const struct journal_buffer empty = {.at = m->flying.at, .room = m->flying.room};

        ASSERT(journal_padded(m->open.len) <= m->credit);
        m->flying = m->open;
        m->open = empty;
    }
    if (j->member_count > 1) {
        const bool overlaps = (j->handed_in | j->in_group | j->invited) != 0;

        gather_add(&j->gather, (struct gather_part){m->bit, offer.is_copy, overlaps}, now_us(j));
    }
    m->kept = false;
    m->busy = true;
    list_add_last(&j->waiting, &m->link);
    j->files.promised += journal_padded(m->flying.len);
    j->handed_in |= m->bit;
    j->invited &= ~m->bit;
    j->wants_written = offer.wants_written ? j->wants_written | m->bit : j->wants_written & ~m->bit;
}

bool journal_hand_in(struct journal_member *m, struct journal_offer offer)
{
    struct shared_journal *j = m->shared;
    bool has_part =
        offer.is_allowed && !m->busy && !m->is_queued && (m->kept || m->open.entry_count > 0);

    m->refused_bytes = 0;
    if (!has_part && !m->is_awaited && (m->credit == 0 || m->open.entry_count > 0)) {
        return false;
    }
    (void)journal_lock(m);
    has_part = has_part && m->news.err == OK; /* the entries may follow some that have failed */
    if (has_part && j->files.busy && (j->invited & m->bit) == 0) {
        j->queued |= m->bit;
        has_part = false;
    }
    if (has_part) {
        add_part(m, offer);
    }
    if (m->open.entry_count == 0) {
        j->to_wake |= !has_part && m->credit > 0 ? j->refused : 0;
        credit_return(m);
    }
    if (j->member_count > 1) {
        gather_arrive(&j->gather, m->bit, now_us(j));
    }
    journal_unlock_same_files(m);
    return has_part;
}

/* -- step 2: starting the next group -- */

/* Chooses the oldest parts that fit into a group and into a file. After a failure, chooses the parts of the failed
 * group's members. Sets *len to the size of the group without padding. */
static uint64_t choose_parts(const struct shared_journal *j, size_t *len)
{
    uint64_t chosen = 0;

    *len = JOURNAL_GROUP_HEADER_BYTES;
    list_for_each (&j->waiting, link) {
        const struct journal_member *m = CONTAINER_OF(link, const struct journal_member, link);
        const size_t with = *len + m->flying.len - JOURNAL_GROUP_HEADER_BYTES;

        if (j->owing != 0 && (j->owing & m->bit) == 0) {
            continue;
        }
        if (j->owing == 0 && chosen != 0 &&
            (with > JOURNAL_GROUP_BYTES_MAX || !journal_fits(&j->files, journal_padded(with)))) {
            break;
        }
        chosen |= m->bit;
        *len = with;
    }
    return chosen;
}

uint64_t group_due_us(const struct shared_journal *j)
{
    if (j->files.busy || j->handed_in == 0 || (j->owing & ~j->handed_in) != 0) {
        return UINT64_MAX;
    }
    /* At shutdown no other core runs, so waiting is useless. */
    return j->lane == NULL ? 0 : MAX(j->paused_until_us, gather_due_us(&j->gather));
}

/* The writer reads the parts without the lock: a member does not touch `flying` until it is notified of the result. */
static enum err begin_group(struct journal_member *writer, uint64_t chosen, size_t len)
{
    struct shared_journal *j = writer->shared;
    struct journal_write *w = &j->files.write;

    if ((chosen & (chosen - 1)) != 0) {
        TRY(journal_buffer_reserve(&j->merged, journal_padded(len), true));
    }
    TRY(journal_begin(&j->files, len, writer->makes_way));
    w->merged = j->merged.at;
    w->reports_written = (chosen & j->wants_written) != 0;
    for (uint64_t rest = chosen; rest != 0; rest &= rest - 1) {
        struct journal_member *m = shared_journal_first(j, rest);

        ASSERT(m->pin <= w->group.generation);
        group_withdraw(m);
        m->placed_in = m->placed_in != 0 ? m->placed_in : w->group.generation;
        w->parts[w->part_count++] = &m->flying;
    }
    j->in_group = chosen;
    j->writer = writer->bit;
    gather_end(&j->gather);
    credit_renew(j);
    return OK;
}

/* A group may have to wait for a free file: no room is reserved for a part that is retried, and a file that is
 * created on a full disk is smaller than planned. */
static bool try_begin(struct journal_member *writer)
{
    struct shared_journal *j = writer->shared;
    size_t len;
    const uint64_t chosen = choose_parts(j, &len);

    if (!journal_fits(&j->files, journal_padded(len))) {
        j->files.wanted = true;
        j->paused_until_us = now_us(j) + NO_ROOM_PAUSE_US;
        if (j->owing != 0) {
            fail_members(j, j->handed_in & ~j->owing, ERR_NOSPACE, "the journal is full", false);
        }
        return false;
    }
    const bool begun = begin_group(writer, chosen, len) == OK;
    j->paused_until_us = begun ? 0 : now_us(j) + NO_MEMORY_PAUSE_US;
    return begun;
}

static bool is_due(const struct shared_journal *j, uint64_t due_us)
{
    return due_us == 0 || (due_us != UINT64_MAX && due_us <= now_us(j));
}

struct journal_write *journal_group_begin(struct journal_member *m)
{
    struct shared_journal *j = m->shared;

    if (!is_due(j, m->due_us)) {
        return NULL;
    }
    (void)journal_lock(m);
    const bool begun = is_due(j, group_due_us(j)) && try_begin(m);
    if (begun && j->files.write.header == NULL) {
        journal_unlock_same_files(m);
    } else {
        journal_unlock(m);
    }
    return begun ? &j->files.write : NULL;
}

/* -- step 4: reporting the result -- */

/* False only at shutdown, if another member has adopted the group. */
static bool is_writing(const struct journal_member *m)
{
    return m->shared->files.busy && m->shared->writer == m->bit;
}

void journal_group_written(struct journal_member *m)
{
    struct shared_journal *j = m->shared;

    (void)journal_lock(m);
    const uint64_t told = is_writing(m) ? j->in_group & j->wants_written : 0;
    for (uint64_t rest = told; rest != 0; rest &= rest - 1) {
        shared_journal_first(j, rest)->news.is_written = true;
    }
    wake(j, told);
    journal_unlock_same_files(m);
}

static enum err end_group(struct shared_journal *j, const char *cause)
{
    const struct journal_write *w = &j->files.write;
    const enum err e = w->err == OK && !w->is_synced ? ERR_IO : w->err;

    if (e != OK) {
        fail_group(j, e, cause);
    } else {
        journal_end(&j->files);
        for (uint64_t rest = j->in_group; rest != 0; rest &= rest - 1) {
            shared_journal_first(j, rest)->news.is_durable = true;
        }
        j->owing = 0;
    }
    if (w->was_full || e == ERR_NOSPACE) {
        tell_full(j, j->present);
    }
    wake(j, j->in_group | j->queued | j->writer);
    if (j->member_count > 1) {
        gather_await(&j->gather, j->in_group | j->queued, now_us(j));
    }
    j->invited |= j->queued;
    j->in_group = j->queued = 0;
    return e;
}

void journal_group_end(struct journal_member *m, const char *cause)
{
    struct shared_journal *j = m->shared;

    (void)journal_lock(m);
    const enum err e = is_writing(m) ? end_group(j, cause) : OK;
    const uint32_t errors = j->error_count;
    if (e == OK && j->files.write.header == NULL) {
        journal_unlock_same_files(m);
        return;
    }
    journal_unlock(m);
    if (is_io_error(e) && errors < JOURNAL_ERRORS_MAX) {
        log_error("a journal write or fsync failed; continuing in another journal file",
                  "journal=%" PRIu32 " errors=%" PRIu32 " cause=\"%s\"", j->files.core, errors,
                  cause);
    } else if (is_io_error(e)) {
        log_error(
            "the journal keeps failing; its partitions accept no writes until the broker "
            "restarts",
            "journal=%" PRIu32 " errors=%" PRIu32 " cause=\"%s\"", j->files.core, errors, cause);
    }
}

void journal_group_adopt(struct journal_member *m)
{
    ASSERT(m->shared->lane == NULL);
    m->shared->writer = m->bit;
    journal_group_end(m, "the last write to the journal before shutdown failed");
}
