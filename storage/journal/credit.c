/* storage/journal/credit.c: a member's open part, and the room in the journal and in memory that it borrows for that.
 *
 * ROOM     The credit of all members and their waiting parts (journal.promised) always fit into one file together. Each is counted in
 *          whole blocks with a group header, so it does not matter how the parts are divided into groups.
 * SIZE     The credit and the waiting parts together are about one group at most, which bounds the memory whatever the
 *          number of members. A single busy member may take that whole amount.
 * FAIRNESS Beyond that, each member may have a small part, so that light traffic never waits for heavy traffic. And for each group, one
 *          of the members that were refused may add an entry of any size. They take turns.
 */
#include "storage/journal/shared_journal.h"

#include "base/mem.h"

enum {
    SMALL_PARTS_BYTES = 1 << 20, /* divided equally among the members (see FAIRNESS) */
    /* If all buffers together exceed this size, members free their large buffers after each write. */
    BUFFERS_BYTES_MAX = 8 << 20,
    CREDIT_AHEAD_MIN = 16 << 10, /* extra credit to borrow, so that the next entries need no lock */
    CREDIT_AHEAD_MAX = 256 << 10,
};

static size_t small_part_bytes(const struct shared_journal *j)
{
    return SMALL_PARTS_BYTES / j->member_count;
}

/* -- credit -- */

/* Raises the member's credit to at least `need` bytes. Returns false if the journal would then have fewer than
 * `beside` bytes free. The caller holds the lock. */
static bool borrow(struct journal_member *m, size_t need, uint64_t beside)
{
    struct journal *f = &m->shared->files;
    const uint64_t others = f->promised - m->credit;
    const size_t ample = need + MIN(MAX(need, (size_t)CREDIT_AHEAD_MIN), (size_t)CREDIT_AHEAD_MAX);

    if (!journal_fits(f, others + need + beside)) {
        f->wanted = true;
        return false;
    }
    const bool has_plenty = !f->sparing && others + ample <= f->file_bytes / 4 &&
                            journal_fits(f, others + ample + journal_spared_bytes(f));
    m->credit = has_plenty ? ample : need;
    f->promised = others + m->credit;
    m->pin = MIN(m->pin, journal_generation(f));
    return true;
}

/* Like borrow(), for an entry that can wait for a later group. Applies the FAIRNESS rule above. The caller holds the lock. */
static bool borrow_fairly(struct journal_member *m, size_t need)
{
    struct shared_journal *j = m->shared;
    const uint64_t others = j->files.promised - m->credit;
    const bool exceeds =
        others > 0 && others + need > JOURNAL_GROUP_BYTES_MAX && need > small_part_bytes(j);

    if ((exceeds && (j->favored & m->bit) == 0) ||
        !borrow(m, need, journal_spared_bytes(&j->files))) {
        j->refused |= m->bit;
        return false;
    }
    j->favored = exceeds ? 0 : j->favored;
    return true;
}

void credit_return(struct journal_member *m)
{
    ASSERT(m->shared->files.promised >= m->credit);
    m->shared->files.promised -= m->credit;
    m->credit = 0;
}

void credit_renew(struct shared_journal *j)
{
    const uint64_t later = j->refused & ~(2 * j->last_favored - 1);
    const uint64_t next = later != 0 ? later : j->refused;

    if (next != 0) {
        j->last_favored = next & -next;
    }
    j->favored = j->files.promised > JOURNAL_GROUP_BYTES_MAX ? 0
                 : next != 0                                 ? j->last_favored
                                                             : UINT64_MAX;
    j->to_wake |= j->refused;
    j->refused = 0;
}

/* -- entries -- */

static size_t len_with(const struct journal_member *m, size_t payload)
{
    return (m->open.entry_count == 0 ? JOURNAL_GROUP_HEADER_BYTES : m->open.len) +
           journal_entry_bytes(payload);
}

static bool part_takes(const struct journal_member *m, size_t payload)
{
    return m->open.entry_count == 0 || len_with(m, payload) <= JOURNAL_GROUP_BYTES_MAX;
}

bool journal_wants(struct journal_member *m, size_t payload)
{
    const size_t need = journal_padded(len_with(m, payload));

    if (!part_takes(m, payload)) {
        return false;
    }
    if (need > m->credit && (m->refused_bytes == 0 || need < m->refused_bytes)) {
        (void)journal_lock(m);
        m->refused_bytes = borrow_fairly(m, need) ? m->refused_bytes : need;
        journal_unlock_same_files(m);
    }
    return need <= m->credit;
}

/* The Raft core cannot postpone a vote, a truncation, a snapshot or its own entries. If the journal refuses such
 * an entry, the replica has to restart. */
static bool is_urgent(const struct journal_entry *entry)
{
    return entry->is_urgent || entry->kind == JOURNAL_NOTE || entry->kind == JOURNAL_TRUNCATE ||
           entry->kind == JOURNAL_RESET;
}

enum err journal_add(struct journal_member *m, const struct journal_entry *entry)
{
    struct journal_buffer *b = &m->open;
    const size_t len = len_with(m, entry->payload.len), need = journal_padded(len);

    if (entry->payload.len > JOURNAL_PAYLOAD_BYTES_MAX) {
        return fail(ERR_LIMIT, "an append of %zu bytes is too large for the journal",
                    entry->payload.len);
    }
    if (!is_urgent(entry) && !part_takes(m, entry->payload.len)) {
        return ERR_LIMIT;
    }
    if (need > m->credit) {
        const struct journal *f = journal_lock(m);
        bool has_room = borrow(m, need, entry->kind == JOURNAL_SYNCED ? 0 : journal_kept_bytes(f));

        m->shared->refused |= has_room ? 0 : m->bit;
        journal_unlock_same_files(m);
        if (!has_room) {
            return ERR_LIMIT;
        }
    }
    TRY(journal_buffer_reserve(b, need, m->shared->member_count == 1));
    b->entries_crc = journal_entry_write(b->at + len - journal_entry_bytes(entry->payload.len),
                                         entry, b->entry_count == 0 ? 0 : b->entries_crc);
    b->len = len;
    b->entry_count++;
    m->has_deletion |= entry->kind == JOURNAL_LOGSTART || entry->kind == JOURNAL_RESET;
    return OK;
}

bool journal_bypass_add(struct journal_member *m)
{
    const struct journal *f = journal_lock(m);
    const bool has_block = m->shared->bypass_count < journal_kept_bytes(f) / JOURNAL_BLOCK_BYTES;

    m->shared->bypass_count += has_block;
    m->bypass_count += has_block;
    journal_unlock(m);
    return has_block;
}

void journal_bypass_keep(struct journal_member *m, size_t count)
{
    if (count < m->bypass_count) {
        (void)journal_lock(m);
        m->shared->bypass_count -= m->bypass_count - count;
        m->bypass_count = count;
        journal_unlock(m);
    }
}

/* -- memory -- */

static void count_buffers(struct journal_member *m, size_t bytes)
{
    m->shared->buffer_bytes += bytes - m->counted_bytes;
    m->counted_bytes = bytes;
}

bool credit_count_buffers(struct journal_member *m)
{
    const struct shared_journal *j = m->shared;
    const size_t room = m->flying.room;
    const bool is_oversized = m->flying.len < room / 4;

    count_buffers(m, m->open.room + room);
    const bool frees =
        j->member_count == 1
            ? room > MEM_HUGE_PAGE_BYTES && is_oversized
            : room > small_part_bytes(j) &&
                  j->buffer_bytes > (is_oversized ? BUFFERS_BYTES_MAX / 2 : BUFFERS_BYTES_MAX);
    if (frees) {
        count_buffers(m, m->open.room);
    }
    return frees;
}

size_t journal_memory_bytes(const struct journal_member *m)
{
    return m->open.room + m->flying.room + (m->bit == 1 ? m->view.merged_bytes : 0);
}

bool journal_shrink(struct journal_member *m)
{
    struct shared_journal *j = m->shared;
    struct journal_buffer merged = {0};
    const bool had_buffers = m->open.at != NULL || m->flying.at != NULL;

    if (m->busy || m->kept || m->open.entry_count > 0) {
        return false;
    }
    (void)journal_lock(m);
    count_buffers(m, 0);
    if (j->buffer_bytes == 0 && !j->files.busy) {
        merged = j->merged;
        j->merged = (struct journal_buffer){0};
    }
    journal_unlock(m);
    journal_buffer_free(&merged);
    journal_buffer_free(&m->open);
    journal_buffer_free(&m->flying);
    return had_buffers;
}
