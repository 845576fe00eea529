/* base/memory_budget.c: the table of kinds, their limits, and borrowing.
 *
 * THREADS  lent_bytes is the only shared state. A borrower adds first and checks the limit afterwards, so two threads can never both
 *          take the last bytes. At worst both are refused.
 */
#include "base/memory_budget.h"

#include <stdatomic.h>
#include <string.h>

enum {
    LEFT_FREE_PART = 8,          /* a kind leaves 1/8 of the available memory to the others */
    UNGUARANTEED_PERMILLE = 419, /* what the minimums of the buffer kinds leave, less rounding */
    SMALL_PART = 8,              /* of state_bytes: the room of the small kinds */
    PRODUCERS_PART = 16, /* of state_bytes: what producers may use however large other state is */
    /* Each core may hold two unused chunks per kind. That wastes up to 0.2 % of the pool for a kind of state, and
     * 0.8 % for a kind of buffer. */
    STATE_CHUNKS_PER_CORE = 1024,
    BUFFER_CHUNKS_PER_CORE = 256,
    CHUNK_BYTES_MAX = 4 << 20,
};

static const struct memory_kind_info kinds[MEMORY_KIND_COUNT] = {
    /* Replicas, their segment lists and their index samples. */
    [MEMORY_PARTITIONS] = {"partitions", 20, "new partitions are refused"},
    /* The sequence numbers of idempotent producers, in each partition. */
    [MEMORY_PRODUCERS] = {"producers", 15, "idle producers and aborted transactions move to disk"},
    /* Transactional ids and the partitions of their open transactions. */
    [MEMORY_TRANSACTIONS] = {"transactions", 10, "new transactional ids are refused"},
    /* Groups of all types, with their members, subscriptions and assignments. */
    [MEMORY_GROUPS] = {"groups", 15, "new groups and members are refused"},
    /* Committed offsets and their metadata. */
    [MEMORY_OFFSETS] = {"offsets", 15, "commits for new partitions are refused"},
    /* Settings, ACLs, users, quotas, and the definitions of queues and links. */
    [MEMORY_METADATA] = {"metadata", 3, "new settings, ACLs, users, quotas and queues are refused"},
    /* The delivery state of share groups and queues. */
    [MEMORY_QUEUES] = {"queues", 15,
                       "new share groups are refused, and queues deliver fewer records at a time"},
    /* The ids by which queues and topics recognize a repeated message. */
    [MEMORY_DEDUPLICATION] = {"deduplication", 10,
                              "ids are looked up on disk, and fast senders are throttled"},
    /* Fetch sessions and share sessions. */
    [MEMORY_SESSIONS] = {"sessions", 10,
                         "consumers fetch without a session, and new share sessions are refused"},
    /* Client connections, without their requests. */
    [MEMORY_CONNECTIONS] = {"connections", 10, "new connections are refused"},
    /* TLS sessions and handshakes. */
    [MEMORY_TLS] = {"tls", 10, "new TLS connections are refused"},
    /* The registry's schemas. */
    [MEMORY_SCHEMAS] = {"schemas", 5, "new schemas are refused"},
    /* The lists of the objects that tiered partitions have in the bucket. */
    [MEMORY_OBJECT_LISTS] = {"object_lists", 5, "uploads pause"},
    /* Metrics that clients push. */
    [MEMORY_TELEMETRY] = {"telemetry", 2, "client metrics are dropped"},

    /* Requests that are being read or served. */
    [MEMORY_REQUESTS] = {"requests", 120, "requests wait"},
    /* Fetches that wait for records. */
    [MEMORY_WAITING_FETCHES] = {"waiting_fetches", 20, "fetches are answered early"},
    /* Records in responses that clients have not read yet. */
    [MEMORY_RESPONSES] = {"responses", 120, "fetches get fewer records, or wait"},
    /* The newest records, and read-ahead buffers. */
    [MEMORY_LOG_CACHE] = {"log_cache", 120, "the oldest records are dropped from the cache"},
    /* Writes on their way to the disk. */
    [MEMORY_JOURNAL] = {"journal", 120, "writes wait"},
    /* Messages to and from other nodes. */
    [MEMORY_REPLICATION] = {"replication", 50, "replication slows down"},
    /* The key maps of compaction. */
    [MEMORY_COMPACTION] = {"compaction", 30, "compaction needs more passes"},
    /* Parsed schemas, and the records that are being validated against them. */
    [MEMORY_VALIDATION] = {"validation", 0, "large records are validated one at a time"},
};

const struct memory_kind_info *memory_kind_info(enum memory_kind kind)
{
    ASSERT(kind < MEMORY_KIND_COUNT);
    return &kinds[kind];
}

static bool is_state(enum memory_kind kind)
{
    return kind < MEMORY_STATE_KIND_COUNT;
}

static size_t less(size_t a, size_t b)
{
    return a > b ? a - b : 0;
}

/* ---- the budget ---- */

void memory_budget_init(struct memory_budget *b, size_t total_bytes, size_t state_bytes, int cores)
{
    ASSERT(state_bytes <= total_bytes && cores >= 1);
    atomic_init(&b->peak_bytes, 0);
    atomic_init(&b->pinned_bytes, 0);
    b->ceiling_bytes = b->total_bytes = total_bytes;
    b->state_bytes = state_bytes;
    b->state_chunk_bytes =
        MIN(state_bytes / (size_t)cores / STATE_CHUNKS_PER_CORE, (size_t)CHUNK_BYTES_MAX);
    b->buffer_chunk_bytes =
        MIN(total_bytes / (size_t)cores / BUFFER_CHUNKS_PER_CORE, (size_t)CHUNK_BYTES_MAX);
    for (enum memory_kind k = 0; k < MEMORY_KIND_COUNT; k++) {
        size_t pool = is_state(k) ? state_bytes : total_bytes - state_bytes;

        b->minimum_bytes[k] = pool / 1000 * (size_t)kinds[k].minimum_permille;
        atomic_init(&b->lent_bytes[k], 0);
    }
}

size_t memory_budget_used(const struct memory_budget *b, enum memory_kind kind)
{
    return atomic_load(&b->lent_bytes[kind]);
}

size_t memory_budget_state_used(const struct memory_budget *b)
{
    size_t bytes = 0;

    for (enum memory_kind k = 0; is_state(k); k++) {
        bytes += memory_budget_used(b, k);
    }
    return bytes;
}

size_t memory_budget_safe_bytes(const struct memory_budget *b)
{
    return b->state_bytes + (b->total_bytes - b->state_bytes) / 1000 * UNGUARANTEED_PERMILLE;
}

/* Returns the bytes by which the kind lowers the limits of others. Pinned producer state first fills the room above state_bytes. */
static size_t counted(const struct memory_budget *b, enum memory_kind kind)
{
    return kind == MEMORY_PRODUCERS
               ? less(atomic_load(&b->pinned_bytes), memory_budget_safe_bytes(b) - b->state_bytes)
               : memory_budget_used(b, kind);
}

size_t memory_budget_state_counted(const struct memory_budget *b)
{
    size_t bytes = 0;

    for (enum memory_kind k = 0; is_state(k); k++) {
        bytes += counted(b, k);
    }
    return bytes;
}

static size_t large_state(const struct memory_budget *b)
{
    size_t bytes = 0;

    for (enum memory_kind k = 0; is_state(k); k++) {
        size_t used = counted(b, k);

        bytes += used > b->state_bytes / SMALL_PART ? used : 0;
    }
    return bytes;
}

size_t memory_budget_state_promised(const struct memory_budget *b)
{
    size_t promised = large_state(b) + b->state_bytes / SMALL_PART;
    size_t used = memory_budget_state_counted(b);

    return MAX(promised, used);
}

/* Returns what the other small kinds leave of their common room. Near the ceiling, half of the free memory stays for buffers. */
static size_t small_room(const struct memory_budget *b, enum memory_kind kind)
{
    size_t most = b->state_bytes / SMALL_PART, large = large_state(b), own = counted(b, kind);
    size_t others = less(memory_budget_state_counted(b), large + (own > most ? 0 : own));

    return less(MIN(most, less(b->ceiling_bytes, large) / 2), others);
}

static size_t all_used(const struct memory_budget *b)
{
    size_t bytes = 0;

    for (enum memory_kind k = 0; k < MEMORY_KIND_COUNT; k++) {
        bytes += memory_budget_used(b, k);
    }
    return bytes;
}

size_t memory_budget_headroom(const struct memory_budget *b)
{
    return less(b->ceiling_bytes, all_used(b));
}

/* With `counts_use` false, the other kinds are taken to be empty. */
static size_t limit_of(const struct memory_budget *b, enum memory_kind kind, bool counts_use)
{
    enum memory_kind first = 0, end = MEMORY_STATE_KIND_COUNT;
    size_t pool = b->state_bytes, others = 0;

    if (!is_state(kind)) {
        first = MEMORY_STATE_KIND_COUNT;
        end = MEMORY_KIND_COUNT;
        pool = less(b->total_bytes, counts_use ? memory_budget_state_used(b) : 0);
    }
    for (enum memory_kind k = first; k < end; k++) {
        size_t used = counts_use ? counted(b, k) : 0;

        others += k == kind ? 0 : MAX(used, b->minimum_bytes[k]);
    }
    if (kind == MEMORY_PRODUCERS) {
        size_t least = MAX(pool / PRODUCERS_PART, b->minimum_bytes[kind]);

        return MAX(less(memory_budget_safe_bytes(b), others), least);
    }
    /* Waiting fetches need a second to give memory back, so they leave half to the buffers that cannot wait. */
    size_t available = less(pool, others) / (kind == MEMORY_WAITING_FETCHES ? 2 : 1);

    /* A node holds these two kinds twice while it installs a metadata snapshot. */
    if (kind == MEMORY_METADATA || kind == MEMORY_SCHEMAS) {
        enum memory_kind other = kind == MEMORY_METADATA ? MEMORY_SCHEMAS : MEMORY_METADATA;
        size_t room = less(memory_budget_safe_bytes(b) / 2, counts_use ? counted(b, other) : 0);

        available = MIN(available, room);
    }
    if (is_state(kind) && available < pool / SMALL_PART) {
        size_t room = small_room(b, kind);

        available = MAX(available, room);
    }
    return MAX(available - available / LEFT_FREE_PART, b->minimum_bytes[kind]);
}

size_t memory_budget_limit(const struct memory_budget *b, enum memory_kind kind)
{
    return limit_of(b, kind, true);
}

size_t memory_budget_limit_max(const struct memory_budget *b, enum memory_kind kind)
{
    return limit_of(b, kind, false);
}

/* ---- accounts ---- */

void memory_account_open(struct memory_account *a, struct memory_budget *b, enum memory_kind kind)
{
    *a = (struct memory_account){.budget = b, .kind = kind};
    if (b != NULL) {
        a->chunk_bytes = is_state(kind) ? b->state_chunk_bytes : b->buffer_chunk_bytes;
    }
}

/* Updates the peak usage. If two threads do so at once, the lower value may be kept. */
static void note_peak(struct memory_budget *b)
{
    size_t bytes = all_used(b);

    if (bytes > atomic_load(&b->peak_bytes)) {
        atomic_store(&b->peak_bytes, bytes);
    }
}

static void borrowed_set(struct memory_account *a, size_t bytes)
{
    if (a->budget != NULL) {
        /* A negative difference wraps around, and the addition then subtracts. */
        (void)atomic_fetch_add(&a->budget->lent_bytes[a->kind], bytes - a->borrowed_bytes);
        note_peak(a->budget);
    }
    a->borrowed_bytes = bytes;
}

void memory_pinned_set(struct memory_account *a, size_t bytes)
{
    const size_t reported = a->reported_pinned_bytes;

    a->pinned_bytes = bytes;
    if (a->budget != NULL && (bytes > reported + a->chunk_bytes ||
                              bytes + a->chunk_bytes < reported || (bytes == 0 && reported > 0))) {
        (void)atomic_fetch_add(&a->budget->pinned_bytes, bytes - reported);
        a->reported_pinned_bytes = bytes;
    }
}

void memory_account_close(struct memory_account *a)
{
    memory_pinned_set(a, 0);
    a->bytes = 0;
    borrowed_set(a, 0);
}

void memory_settle(struct memory_account *a)
{
    if (!memory_is_settled(a)) {
        borrowed_set(a, a->bytes + a->chunk_bytes);
    }
}

void memory_charge(struct memory_account *a, size_t bytes)
{
    a->bytes += bytes;
    memory_settle(a);
}

void memory_release(struct memory_account *a, size_t bytes)
{
    ASSERT(bytes <= a->bytes);
    a->bytes -= bytes;
    memory_settle(a);
}

/* Returns the node's usage of this account's kind: the exact bytes of this account, plus the chunks that other
 * accounts have borrowed. */
static size_t kind_bytes(const struct memory_account *a)
{
    return memory_budget_used(a->budget, a->kind) - a->borrowed_bytes + a->bytes;
}

size_t memory_room(const struct memory_account *a)
{
    return a->budget == NULL ? SIZE_MAX
                             : less(memory_budget_limit(a->budget, a->kind), kind_bytes(a));
}

bool memory_try_charge(struct memory_account *a, size_t bytes)
{
    if (a->budget != NULL && bytes > less(a->borrowed_bytes, a->bytes)) {
        size_t room = memory_room(a), before = a->borrowed_bytes;

        if (bytes > room) {
            return false;
        }
        borrowed_set(a, a->bytes + MIN(bytes + a->chunk_bytes, room));
        if (memory_budget_used(a->budget, a->kind) > memory_budget_limit(a->budget, a->kind)) {
            borrowed_set(a, before); /* another thread was faster */
            return false;
        }
    }
    a->bytes += bytes;
    return true;
}

static size_t percent_of(size_t bytes, int percent)
{
    return bytes * (size_t)percent / 100;
}

enum memory_pressure memory_pressure(const struct memory_account *a)
{
    if (a->budget == NULL) {
        return MEMORY_PRESSURE_NONE;
    }
    size_t used = kind_bytes(a), limit = memory_budget_limit(a->budget, a->kind);

    if (used + a->chunk_bytes >= limit) {
        return MEMORY_PRESSURE_FULL;
    }
    return used >= percent_of(limit, MEMORY_HIGH_PERCENT) ? MEMORY_PRESSURE_HIGH
                                                          : MEMORY_PRESSURE_NONE;
}

size_t memory_excess(const struct memory_account *a, int percent)
{
    if (a->budget == NULL) {
        return 0;
    }
    size_t used = kind_bytes(a);
    size_t excess = less(used, percent_of(memory_budget_limit(a->budget, a->kind), percent));

    if (excess == 0) {
        return 0;
    }
    return MIN((size_t)((double)excess * (double)a->bytes / (double)used) + 1, a->bytes);
}

/* ---- the largest user ---- */

static bool user_is(const struct memory_user *u, enum memory_user_type type, struct bytes name)
{
    name.len = MIN(name.len, sizeof(u->name));
    return u->type == type && u->name_len == name.len &&
           (name.len == 0 || memcmp(u->name, name.at, name.len) == 0);
}

static void user_set(struct memory_user *u, enum memory_user_type type, struct bytes name,
                     size_t bytes)
{
    u->type = bytes == 0 ? MEMORY_USER_NONE : type;
    u->bytes = bytes;
    u->name_len = (uint8_t)MIN(name.len, sizeof(u->name));
    if (u->name_len > 0) {
        memcpy(u->name, name.at, u->name_len);
    }
}

void memory_user_holds(struct memory_account *a, enum memory_user_type type, struct bytes name,
                       size_t bytes)
{
    if (bytes > a->largest.bytes || user_is(&a->largest, type, name)) {
        user_set(&a->largest, type, name, bytes);
    }
}

/* Uses the Boyer-Moore majority vote, weighted by bytes. The candidate's count is capped at the account's size, so
 * that freed memory stops counting. */
void memory_user_adds(struct memory_account *a, enum memory_user_type type, struct bytes name,
                      size_t bytes)
{
    struct memory_user *u = &a->largest;

    u->bytes = MIN(u->bytes, a->bytes);
    if (user_is(u, type, name)) {
        u->bytes += bytes;
    } else if (bytes > u->bytes) {
        user_set(u, type, name, bytes - u->bytes);
    } else {
        u->bytes -= bytes;
    }
}

const char *memory_user_type_name(enum memory_user_type type)
{
    static const char *const names[] = {"", "client", "group", "topic", "subject"};

    ASSERT((size_t)type < COUNT_OF(names));
    return names[type];
}
