/* broker/sqs/forward/message_cache.h: the parsed messages that the filters of a core's subscriptions share.
 *
 * MEMORY   A few MiB and one more message, or only that message if memory is short. The cache is emptied after a second.
 * OWNER    The core. An entry is valid until the next message_cache_add(), and only in the current step.
 */
#pragma once

#include "broker/core/core.h"
#include "broker/sqs/forward/forward_record.h"
#include "broker/sqs/forward/subscription_policy.h"

enum { MESSAGE_CACHE_SLOTS = 1024 };

struct cached_message;

/* The caller zeroes it, and sets `core`. */
struct message_cache {
    struct core *core;

    /* Private to message_cache.c. */
    size_t bytes;
    struct timer timer;
    struct cached_message *slots[MESSAGE_CACHE_SLOTS];
};

/* An offset can get another record after a truncation, so `log` must change whenever that is possible. */
struct message_key {
    uint64_t partition; /* from message_cache_partition() */
    uint64_t log;       /* 0: unknown */
    int64_t offset;
    bool is_raw;
};

uint64_t message_cache_partition(struct uuid topic_id, int32_t partition);
/* Returns the message that was added with this key, whose `log` is known, or NULL. */
struct cached_message *message_cache_find(const struct message_cache *cache,
                                          struct message_key key);
/* Copies and decodes the record, unless the cache has the same bytes. May return ERR_NOMEM. */
enum err message_cache_add(struct message_cache *cache, struct message_key key,
                           const struct record *record, struct cached_message **out);
/* Applies a filter as sns_filter_apply() does, but returns ERR_AGAIN after some milliseconds. The next call for that message and
 * with the same `costly` continues. Any other failure empties the cache. */
enum err message_cache_apply(struct message_cache *cache, struct cached_message *m,
                             const struct sns_filter *filter, struct costly_message *costly,
                             enum sns_verdict *out);
void message_cache_clear(struct message_cache *cache);
