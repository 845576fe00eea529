/* tools/links/last_values.c: a hash table with the last record of each key on both sides.
 *
 * MEMORY  A pass takes the keys of one range of hashes. When the table is full, the range is halved, and a later pass takes the rest.
 *         Two keys with the same 64-bit hash count as one. The seed is random, so the next run tells them apart.
 * TAILS   A side may lack a record because it has a newer one of that key after the compared range. So those records are read too.
 */
#include "tools/links/last_values.h"

#include "base/mem.h"

enum { SOURCE, LOCAL, SIDES, SLOTS_MIN = 4, ARENA_BYTES_MAX = 64 << 20 };

struct key_slot {
    uint64_t hash;       /* 0: the slot is free */
    int64_t last[SIDES]; /* the offset plus one, negated for a tombstone; 0: no record */
};

struct key_table {
    struct last_values *job;
    uint64_t seed;
    uint64_t low, high; /* the hashes of this pass, inclusive */
    struct key_slot *slots;
    size_t count, capacity; /* at most half of the slots are used */
};

static struct key_slot *slot_of(const struct key_table *t, uint64_t hash)
{
    size_t i = hash % t->capacity;

    while (t->slots[i].hash != 0 && t->slots[i].hash != hash) {
        i = (i + 1) % t->capacity;
    }
    return &t->slots[i];
}

/* Moves the keys that are still in the range to a new array. */
static enum err rebuild(struct key_table *t, size_t capacity)
{
    const struct key_table old = *t;
    struct key_slot *slots = mem_zalloc(capacity, sizeof(*slots));

    if (slots == NULL) {
        return fail(ERR_NOMEM, "out of memory for the keys");
    }
    t->slots = slots;
    t->capacity = capacity;
    t->count = 0;
    for (size_t i = 0; i < old.capacity; i++) {
        if (old.slots[i].hash >= t->low && old.slots[i].hash <= t->high) {
            *slot_of(t, old.slots[i].hash) = old.slots[i];
            t->count++;
        }
    }
    mem_free(old.slots);
    return OK;
}

/* Returns the hash of the record's key, or 0 if the record has no key that this pass covers. */
static uint64_t hash_of(const struct key_table *t, const struct consumed *r)
{
    const uint64_t hash = r == NULL || r->key.at == NULL ? 0 : MAX(bytes_hash(r->key, t->seed), 1U);

    return hash >= t->low && hash <= t->high ? hash : 0;
}

static enum err note(struct key_table *t, int side, const struct consumed *r)
{
    while (2 * t->count >= t->capacity) {
        const bool is_full = t->count >= t->job->keys_max;

        t->high = is_full ? t->low + (t->high - t->low) / 2 : t->high;
        TRY(rebuild(t, is_full ? t->capacity : 2 * t->capacity));
    }
    const uint64_t hash = hash_of(t, r);

    if (hash != 0) {
        struct key_slot *slot = slot_of(t, hash);

        t->count += slot->hash == 0;
        slot->hash = hash;
        slot->last[side] = r->value.at == NULL ? -(r->offset + 1) : r->offset + 1;
    }
    return OK;
}

static enum err note_both(void *table, const struct consumed *source, const struct consumed *local)
{
    TRY(note(table, SOURCE, source));
    return note(table, LOCAL, local);
}

static int newer_side(const struct key_slot *slot)
{
    return imaxabs(slot->last[LOCAL]) > imaxabs(slot->last[SOURCE]) ? LOCAL : SOURCE;
}

static bool differs(const struct key_table *t, const struct key_slot *slot)
{
    return slot->last[SOURCE] != slot->last[LOCAL] &&
           (slot->last[SOURCE] > 0 || slot->last[LOCAL] > 0) &&
           !(t->job->has_local_writes && slot->last[LOCAL] == 0);
}

static enum err excuse(void *table, const struct consumed *source, const struct consumed *local)
{
    for (int side = 0; side < SIDES; side++) {
        const uint64_t hash = hash_of(table, side == SOURCE ? source : local);
        struct key_slot *slot = slot_of(table, hash);

        if (hash != 0 && newer_side(slot) != side) {
            slot->last[SOURCE] = slot->last[LOCAL] = 0;
        }
    }
    return OK;
}

static struct partition_cursor committed(const struct topic_side *side, int64_t from, int64_t to)
{
    return (struct partition_cursor){
        .side = side, .from = from, .to = to, .reading = READ_COMMITTED};
}

/* The ends are listed again, because both sides may have been written and compacted during the pass. */
static enum err read_tails(struct key_table *t, struct arena *arena)
{
    const struct last_values *v = t->job;
    const struct cluster_offset *source = NULL, *local = NULL;

    TRY(topic_side_stable_ends(v->source, arena, &source));
    TRY(topic_side_stable_ends(v->local, arena, &local));
    return partition_pair_walk(v->partition,
                               committed(v->source, v->to, source[v->partition].offset),
                               committed(v->local, v->to, local[v->partition].offset), excuse, t);
}

static enum err run_pass(struct key_table *t, struct arena *arena)
{
    struct last_values *v = t->job;
    bool has_suspects = false;

    TRY(rebuild(t, SLOTS_MIN));
    TRY(partition_pair_walk(v->partition, committed(v->source, v->from, v->to),
                            committed(v->local, v->from, v->to), note_both, t));
    for (size_t i = 0; i < t->capacity && !has_suspects; i++) {
        has_suspects = differs(t, &t->slots[i]);
    }
    TRY(has_suspects ? read_tails(t, arena) : OK);
    for (const struct key_slot *slot = t->slots; slot < t->slots + t->capacity; slot++) {
        const int64_t offset = imaxabs(slot->last[newer_side(slot)]) - 1;

        if (differs(t, slot) && (v->differing++ == 0 || offset < v->first_offset)) {
            v->first_offset = offset;
            v->is_first_local = newer_side(slot) == LOCAL;
        }
    }
    return OK;
}

enum err last_values_compare(struct last_values *v)
{
    struct key_table t = {.job = v, .seed = env_random(v->local->cli->env)};
    struct arena arena;
    enum err e = OK;

    arena_init(&arena, ARENA_BYTES_MAX);
    while (e == OK && t.high < UINT64_MAX) {
        t.low = t.high + 1;
        t.high = UINT64_MAX;
        e = run_pass(&t, &arena);
        arena_reset(&arena);
    }
    arena_deinit(&arena);
    mem_free(t.slots);
    return e;
}
