/* base/memory_budget.h: the memory of one node, which its threads borrow and return in chunks.
 *
 * KINDS    Everything that clients can make grow has a kind. *State* stays until it is deleted or evicted; all state shares
 *          `state_bytes`. *Buffers* are freed soon or can be dropped; they share what the state leaves of `total_bytes`. State never
 *          waits for buffers: when state grows, the limits of the buffers fall.
 * LIMITS   A kind may always use its guaranteed minimum. Beyond that it may use 7/8 of what the other kinds leave. So the largest kind
 *          is full first, and smaller kinds can still grow. Their growth lowers the limit of the largest, which evicts if it can.
 * SMALL    A kind of state is *small* while it uses at most 1/8 of state_bytes. The small kinds can always share that much, even if
 *          stored state has taken the large ones beyond state_bytes. Only `ceiling_bytes` overrides this.
 * SPILLING Producers may use all that other state leaves of memory_budget_safe_bytes(), because they move to disk when it grows. Only
 *          their *pinned* bytes, which cannot move, lower the limits of other state.
 * ACCOUNTS A thread counts its bytes of one kind in an account; a core has c->memory[kind]. An account belongs to one thread at a time.
 *          A job on a helper thread is charged by its core beforehand, or opens an account of its own. A zeroed account has no limit.
 * COST     An account borrows up to two chunks more than it uses. Within that, charges and releases touch only the account. Nothing
 *          here locks, allocates or reads a clock.
 */
#pragma once

#include "base/bytes.h"

/* The table in memory_budget.c describes each kind. */
enum memory_kind {
    /* State */
    MEMORY_PARTITIONS,
    MEMORY_PRODUCERS,
    MEMORY_TRANSACTIONS,
    MEMORY_GROUPS,
    MEMORY_OFFSETS,
    MEMORY_METADATA,
    MEMORY_QUEUES,
    MEMORY_DEDUPLICATION,
    MEMORY_SESSIONS,
    MEMORY_CONNECTIONS,
    MEMORY_TLS,
    MEMORY_SCHEMAS,
    MEMORY_OBJECT_LISTS,
    MEMORY_TELEMETRY,
    /* Buffers */
    MEMORY_REQUESTS,
    MEMORY_WAITING_FETCHES,
    MEMORY_RESPONSES,
    MEMORY_LOG_CACHE,
    MEMORY_JOURNAL,
    MEMORY_REPLICATION,
    MEMORY_COMPACTION,
    MEMORY_VALIDATION,
    MEMORY_KIND_COUNT,
    MEMORY_STATE_KIND_COUNT = MEMORY_REQUESTS,
};

struct memory_kind_info {
    const char *name; /* in metrics, health and log lines */
    /* Guaranteed share of state_bytes, or for a buffer kind of total_bytes - state_bytes. */
    int minimum_permille;
    const char *when_full; /* text for messages: what happens when the limit is reached */
};

const struct memory_kind_info *memory_kind_info(enum memory_kind kind);

/* ---- The budget. Any thread may call these. ---- */

struct memory_budget {
    size_t total_bytes, state_bytes;
    /* What all kinds together may use so that stored state can load. At least total_bytes. */
    size_t ceiling_bytes;
    size_t state_chunk_bytes, buffer_chunk_bytes;
    size_t minimum_bytes[MEMORY_KIND_COUNT];
    _Atomic size_t lent_bytes[MEMORY_KIND_COUNT];
    _Atomic size_t pinned_bytes; /* of MEMORY_PRODUCERS */
    _Atomic size_t peak_bytes;   /* the most that all kinds together have borrowed */
};

/* state_bytes <= total_bytes. The number of cores only sets the size of the chunks. */
void memory_budget_init(struct memory_budget *b, size_t total_bytes, size_t state_bytes, int cores);
/* Returns the bytes that all accounts of the kind have borrowed. */
size_t memory_budget_used(const struct memory_budget *b, enum memory_kind kind);
/* Returns the bytes that all kinds of state together have borrowed. */
size_t memory_budget_state_used(const struct memory_budget *b);
/* Returns the part of memory_budget_state_used() that counts towards state_bytes. */
size_t memory_budget_state_counted(const struct memory_budget *b);
/* Like memory_budget_state_counted(), but includes the unused room of the small kinds. */
size_t memory_budget_state_promised(const struct memory_budget *b);
/* Returns the most state that leaves enough for the buffers of a busy node. */
size_t memory_budget_safe_bytes(const struct memory_budget *b);
/* Returns what state and buffers leave of ceiling_bytes. */
size_t memory_budget_headroom(const struct memory_budget *b);
/* Returns how many bytes the kind may use on the whole node, given what the other kinds use now. */
size_t memory_budget_limit(const struct memory_budget *b, enum memory_kind kind);
/* The limit of the kind while no other kind uses more than its minimum. It never changes. */
size_t memory_budget_limit_max(const struct memory_budget *b, enum memory_kind kind);

/* ---- Accounts ---- */

enum memory_user_type {
    MEMORY_USER_NONE,
    MEMORY_USER_CLIENT,
    MEMORY_USER_GROUP,
    MEMORY_USER_TOPIC,
    MEMORY_USER_SUBJECT,
};

enum { MEMORY_USER_NAME_BYTES = 250 };

struct memory_user {
    size_t bytes;
    enum memory_user_type type;
    uint8_t name_len;
    uint8_t name[MEMORY_USER_NAME_BYTES]; /* truncated; may hold any bytes */
};

struct memory_account {
    /* Bytes in use. The owner may also change this field directly, as mem_counted_alloc(&a->bytes, ...) does. That
     * is a forced charge or a release, which the budget sees at the next memory_settle(). */
    size_t bytes;
    size_t borrowed_bytes;
    size_t chunk_bytes;
    size_t pinned_bytes, reported_pinned_bytes;
    struct memory_budget *budget; /* NULL: no limit */
    enum memory_kind kind;
    /* The owner adds to these: operations refused, and entries evicted or spilled, for lack of memory. The broker turns the counts
     * of its cores' accounts into metrics, health and log lines. */
    uint64_t refusals, evictions;
    struct memory_user largest;
};

/* `b` may be NULL. */
void memory_account_open(struct memory_account *a, struct memory_budget *b, enum memory_kind kind);
/* Releases everything that is still charged. */
void memory_account_close(struct memory_account *a);

/* Charges `bytes` if the kind stays within its limit, or if the account has already borrowed them. Does not count a refusal. */
MUST_CHECK bool memory_try_charge(struct memory_account *a, size_t bytes);
/* Charges `bytes` even beyond the limit. Use it for allocations that replication or startup cannot refuse. */
void memory_charge(struct memory_account *a, size_t bytes);
void memory_release(struct memory_account *a, size_t bytes);
/* Sets how many bytes of a MEMORY_PRODUCERS account are pinned. The budget sees changes of more than a chunk. */
void memory_pinned_set(struct memory_account *a, size_t bytes);
/* Borrows or returns chunks after a->bytes was changed directly. A core does this for its accounts at the end of each turn. */
void memory_settle(struct memory_account *a);

static inline bool memory_is_settled(const struct memory_account *a)
{
    return a->bytes <= a->borrowed_bytes && a->borrowed_bytes - a->bytes <= 2 * a->chunk_bytes;
}

/* The next three functions read the counters of all kinds, which costs about 200 instructions. No thread is woken
 * when their results change, so an owner that evicts or waits for memory also checks on a timer. */

enum memory_pressure {
    MEMORY_PRESSURE_NONE,
    MEMORY_PRESSURE_HIGH, /* the kind uses MEMORY_HIGH_PERCENT of its limit or more */
    MEMORY_PRESSURE_FULL,
};

enum { MEMORY_HIGH_PERCENT = 80 };

enum memory_pressure memory_pressure(const struct memory_account *a);
/* How many more bytes the kind may use now. SIZE_MAX without a budget. */
size_t memory_room(const struct memory_account *a);
/* How many bytes this account should evict to bring the kind down to `percent` of its limit. Each account gets a part of the excess
 * in proportion to its size. */
size_t memory_excess(const struct memory_account *a, int percent);

/* ---- The largest user of an account, which health and log lines name. An owner uses one of the two functions. ---- */

/* Reports that this user now holds `bytes` in total. The user is recorded if it exceeds the largest user so far.
 * Report 0 when a user is gone. */
void memory_user_holds(struct memory_account *a, enum memory_user_type type, struct bytes name,
                       size_t bytes);
/* Reports that this user has added `bytes`, for callers that keep no totals per user. Finds the user that adds
 * more than all others together, if there is one. */
void memory_user_adds(struct memory_account *a, enum memory_user_type type, struct bytes name,
                      size_t bytes);
/* "client", "group", "topic" or "subject"; "" for none. */
const char *memory_user_type_name(enum memory_user_type type);

static inline struct bytes memory_user_name(const struct memory_user *u)
{
    return (struct bytes){u->name, u->name_len};
}
