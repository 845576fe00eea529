/* broker/sqs/forward/message_cache.c: a table in which each offset has one slot.
 *
 * Subscriptions that keep up look at the same few messages, so a full cache is simply emptied.
 */
#include "broker/sqs/forward/message_cache.h"

#include "base/mem.h"
#include "base/text.h"

enum {
    BYTES_SOFT = 4 << 20,
    MESSAGE_BYTES_MAX = 512 << 20,
    MEMORY_PERCENT = 50,
    CHEAP_WORK = 10 * 1000, /* see sns_filter_continue() */
    TURN_WORK = 200 * 1000,
    KEPT_US = US_PER_S
};

struct cached_message {
    struct message_key key;
    bool is_text; /* otherwise raw delivery changes what a filter sees */
    struct bytes value, headers;
    size_t charged;
    struct arena arena;
    struct sqs_message message;
    struct sns_document document;
};

static void charge(struct message_cache *cache, struct cached_message *m)
{
    const size_t added = sizeof(*m) + m->arena.bytes - m->charged;

    if (added > 0) {
        memory_charge(&cache->core->memory[MEMORY_QUEUES], added);
        m->charged += added;
        cache->bytes += added;
    }
}

static void evict(struct message_cache *cache, size_t slot)
{
    struct cached_message *m = cache->slots[slot];

    if (m != NULL) {
        memory_release(&cache->core->memory[MEMORY_QUEUES], m->charged);
        cache->bytes -= m->charged;
        cache->slots[slot] = NULL;
        arena_deinit(&m->arena);
        mem_free(m);
    }
}

void message_cache_clear(struct message_cache *cache)
{
    timer_wheel_cancel(&cache->core->timers, &cache->timer);
    for (size_t i = 0; i < MESSAGE_CACHE_SLOTS; i++) {
        evict(cache, i);
    }
}

static void expired(struct timer *t)
{
    message_cache_clear(CONTAINER_OF(t, struct message_cache, timer));
}

uint64_t message_cache_partition(struct uuid topic_id, int32_t partition)
{
    return bytes_hash((struct bytes){topic_id.at, sizeof(topic_id.at)}, (uint64_t)partition);
}

static size_t slot_of(struct message_key key)
{
    return (key.partition + (uint64_t)key.offset) % MESSAGE_CACHE_SLOTS;
}

static bool fits(const struct cached_message *m, struct message_key key)
{
    return m != NULL && m->key.partition == key.partition && m->key.offset == key.offset &&
           (m->is_text || m->key.is_raw == key.is_raw);
}

struct cached_message *message_cache_find(const struct message_cache *cache, struct message_key key)
{
    struct cached_message *m = cache->slots[slot_of(key)];

    return fits(m, key) && m->key.log == key.log ? m : NULL;
}

static enum err decode(struct cached_message *m, struct message_key key,
                       const struct record *record)
{
    struct forward_source source = {.record.header_count = record->header_count,
                                    .is_raw = key.is_raw};

    arena_init(&m->arena, MESSAGE_BYTES_MAX);
    m->key = key;
    m->is_text = record->value.at != NULL && text_is_utf8(record->value);
    m->value = source.record.value = arena_copy(&m->arena, record->value);
    m->headers = source.record.headers = arena_copy(&m->arena, record->headers);
    m->document = (struct sns_document){.message = &m->message, .arena = &m->arena};
    return m->arena.exhausted ? ERR_NOMEM : forward_read_message(&m->arena, &source, &m->message);
}

enum err message_cache_add(struct message_cache *cache, struct message_key key,
                           const struct record *record, struct cached_message **out)
{
    const size_t slot = slot_of(key);
    struct cached_message *m = cache->slots[slot];

    if (fits(m, key) && (m->value.at == NULL) == (record->value.at == NULL) &&
        bytes_equal(m->value, record->value) && bytes_equal(m->headers, record->headers)) {
        m->key.log = key.log == 0 ? m->key.log : key.log;
        *out = m;
        return OK;
    }
    evict(cache, slot);
    if (cache->bytes > BYTES_SOFT ||
        memory_excess(&cache->core->memory[MEMORY_QUEUES], MEMORY_PERCENT) > 0) {
        message_cache_clear(cache);
    }
    m = cache->slots[slot] = mem_zalloc(1, sizeof(*m));
    if (m == NULL || decode(m, key, record) != OK) {
        evict(cache, slot);
        return fail(ERR_NOMEM, "out of memory for filtering a message");
    }
    charge(cache, m);
    if (!timer_pending(&cache->timer)) {
        cache->timer.fire = expired;
        core_timer(cache->core, &cache->timer, KEPT_US);
    }
    *out = m;
    return OK;
}

static uint64_t hash_of(const struct cached_message *m)
{
    return bytes_hash(m->value, bytes_hash(m->headers, m->key.partition));
}

static enum err apply_costly(struct cached_message *m, const struct sns_filter *filter,
                             struct sns_progress *begun, struct costly_message *costly,
                             enum sns_verdict *out)
{
    if (costly->state == COSTLY_NONE || costly->offset != m->key.offset ||
        costly->hash != hash_of(m)) {
        const enum err e = sns_filter_continue(filter, &m->document, begun, TURN_WORK, out);

        if (e == ERR_AGAIN) {
            *costly = (struct costly_message){.state = COSTLY_PAUSED,
                                              .offset = m->key.offset,
                                              .hash = hash_of(m),
                                              .progress = *begun};
        }
        return e;
    }
    if (costly->state == COSTLY_PAUSED) {
        TRY(sns_filter_continue(filter, &m->document, &costly->progress, TURN_WORK,
                                &costly->verdict));
        costly->state = COSTLY_DECIDED;
    }
    *out = costly->verdict;
    return OK;
}

/* An ordinary message does not touch `costly`, which is rarely in the CPU's cache. */
enum err message_cache_apply(struct message_cache *cache, struct cached_message *m,
                             const struct sns_filter *filter, struct costly_message *costly,
                             enum sns_verdict *out)
{
    struct sns_progress progress = {0};
    enum err e = sns_filter_continue(filter, &m->document, &progress, CHEAP_WORK, out);

    e = e == ERR_AGAIN ? apply_costly(m, filter, &progress, costly, out) : e;
    charge(cache, m);
    if (e != OK && e != ERR_AGAIN) {
        message_cache_clear(cache);
    }
    return e;
}
