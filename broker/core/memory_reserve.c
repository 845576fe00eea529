/* broker/core/memory_reserve.c: the ledgers of who has taken how much of a reserve.
 *
 * LEDGER   A count-min sketch: each taker adds to two slots, and the smaller slot is its total. Nothing is subtracted. A total counts
 *          only as far as the kind is still beyond its limit, and the ledger is cleared once the kind is well below it.
 * CEILINGS All state together stays below state_bytes, or the inherited state, plus one reserve. GROWTH_WORK may use a second one.
 */
#include "broker/core/memory_reserve.h"

#include "broker/core/memory_overfull.h"

enum {
    RESERVE_PART = 16, /* the reserve is 1/16 of state_bytes */
    /* One GROWTH_WORK claim gets at most 1/64 of what is left, so large claims fail first. */
    WORK_PART = 64,
};

enum taker { TAKER_CONNECTION, TAKER_CLIENT, TAKER_HOST, TAKER_ALL_NEW_IDS, TAKER_COUNT };

static const size_t percent_of_reserve[TAKER_COUNT] = {6, 25, 50, 75};

static_assert(MEMORY_GROUPS == MEMORY_TRANSACTIONS + 1 && MEMORY_OFFSETS == MEMORY_GROUPS + 1 &&
                  MEMORY_METADATA == MEMORY_OFFSETS + 1,
              "the kinds with a reserve are consecutive");

static bool has_reserve(enum memory_kind kind)
{
    return kind >= MEMORY_TRANSACTIONS && kind <= MEMORY_METADATA;
}

static size_t room_below(const struct memory_budget *b, size_t ceiling)
{
    return ceiling - MIN(memory_budget_state_counted(b), ceiling);
}

size_t memory_load_room(const struct memory_budget *b, bool is_overfull)
{
    return MIN(memory_budget_headroom(b), room_below(b, is_overfull ? memory_budget_safe_bytes(b)
                                                                    : memory_state_bytes_max(b)));
}

/* Returns where a reserve begins. Lowers `inherited` if state was deleted. */
static size_t start_above(_Atomic size_t *inherited, size_t used, size_t limit)
{
    size_t bytes = *inherited;

    if (used < bytes) {
        *inherited = bytes = used > limit ? used : 0;
    }
    return MAX(bytes, limit);
}

/* A kind does not inherit what a flood can reach by itself, or each load would give the flood another reserve. */
void memory_reserve_inherit(struct memory_reserve *r, const struct memory_budget *b)
{
    const size_t reserve = b->state_bytes / RESERVE_PART, state = memory_budget_state_promised(b);

    if (state > b->state_bytes) {
        r->inherited_bytes = state;
    }
    for (enum memory_kind k = MEMORY_TRANSACTIONS; has_reserve(k); k++) {
        size_t most = memory_budget_limit(b, k) + reserve, used = memory_budget_used(b, k);
        size_t before = r->ledgers[k - MEMORY_TRANSACTIONS].inherited_bytes;

        if (used > MAX(most, before + reserve)) {
            r->ledgers[k - MEMORY_TRANSACTIONS].inherited_bytes = used;
        }
    }
}

static void ledger_clear(struct reserve_ledger *l)
{
    l->is_used = false;
    for (int i = 0; i < RESERVE_SLOTS; i++) {
        l->slots[i] = 0;
    }
}

/* Records the claim in the ledger. Returns false if the claim's connection, client id or host has
 * used up its share of the reserve. `beyond` is how many bytes the kind of memory would be over its
 * limit with the claim. */
static bool ledger_take(struct reserve_ledger *l, const struct memory_claim *claim, size_t reserve,
                        size_t beyond)
{
    /* GROWTH_ENTRY claims are counted separately, so that a flood of new ids does not stop the
     * existing groups of the same host. GROWTH_WORK claims are counted with new ids, because a new
     * group's assignment is most of its size. */
    const uint64_t host = bytes_hash(claim->host, claim->growth == GROWTH_ENTRY);
    const uint64_t client = bytes_hash(claim->client_id, host);
    const struct bytes port = {(const uint8_t *)&claim->port, sizeof(claim->port)};
    const uint64_t hashes[TAKER_COUNT] = {bytes_hash(port, host), client, host, 0};
    const int count = claim->growth == GROWTH_NEW_ID ? TAKER_COUNT : TAKER_ALL_NEW_IDS;
    _Atomic size_t *slots[TAKER_COUNT][2];

    for (int i = 0; i < count; i++) {
        slots[i][0] = &l->slots[hashes[i] % (RESERVE_SLOTS / 2)];
        slots[i][1] = &l->slots[(hashes[i] >> 32) % (RESERVE_SLOTS / 2) + RESERVE_SLOTS / 2];
        size_t first = *slots[i][0], second = *slots[i][1];
        size_t taken = MIN(first, second) + claim->bytes;

        if (claim->growth != GROWTH_WORK &&
            MIN(taken, beyond) > reserve * percent_of_reserve[i] / 100) {
            return false;
        }
    }
    l->is_used = true;
    for (int i = 0; i < count; i++) {
        *slots[i][0] += claim->bytes;
        *slots[i][1] += claim->bytes;
    }
    return true;
}

bool memory_reserve_admits(struct memory_reserve *r, struct memory_account *a,
                           const struct memory_claim *claim)
{
    const struct memory_budget *b = a->budget;

    if (b == NULL || claim->bytes == 0) {
        return true;
    }
    ASSERT(has_reserve(a->kind));
    memory_settle(a);
    struct reserve_ledger *l = &r->ledgers[a->kind - MEMORY_TRANSACTIONS];
    size_t used = memory_budget_used(b, a->kind), wanted = used + claim->bytes;
    size_t limit = start_above(&l->inherited_bytes, used, memory_budget_limit(b, a->kind));
    size_t start =
        start_above(&r->inherited_bytes, memory_budget_state_promised(b), b->state_bytes);

    if (wanted <= limit) {
        if (l->is_used && wanted < limit / 100 * MEMORY_HIGH_PERCENT) {
            ledger_clear(l);
        }
        return true;
    }
    size_t reserve = b->state_bytes / RESERVE_PART;
    size_t room = claim->growth == GROWTH_WORK
                      ? room_below(b, MIN(start + 2 * reserve, b->ceiling_bytes)) / WORK_PART
                      : room_below(b, MIN(start + reserve, b->ceiling_bytes - reserve));

    if (r->waiting_loads > 0) { /* or a flood would displace one coordinator after the other */
        room = MIN(room, memory_room_before_unloading(b) / WORK_PART);
    }
    if (claim->bytes <= room && ledger_take(l, claim, reserve, wanted - limit)) {
        return true;
    }
    a->refusals++;
    return false;
}
