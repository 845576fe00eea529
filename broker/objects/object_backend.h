/* broker/objects/object_backend.h: what an implementation of the object store provides: S3, a directory, or the simulator's.
 *
 * A backend makes single attempts. Queueing, retries and the validation of keys are in object_store.c. Each core has its own
 * driver, and all calls are made on that core.
 */
#pragma once

#include "base/arena.h"
#include "broker/objects/object_store.h"

/* The most attempts that one core runs at a time. */
enum { OBJECT_READS_MAX = 24, OBJECT_OTHERS_MAX = 8 };

struct object_driver {
    const struct object_store_ops *ops;
};

struct object_store_ops {
    /* Starts an attempt, and later calls object_attempt_end(), never from start() or cancel(). The attempt should fail when it has
     * made no progress for timeout_us. r->progress.attempt is the driver's to use. After an error here, no attempt has started. */
    enum err (*start)(struct object_driver *d, struct object_request *r, uint64_t timeout_us);
    /* Ends the attempt early if it can. May be NULL. */
    void (*cancel)(struct object_driver *d, struct object_request *r);
    /* Blocks until no other thread uses a request. No attempt ends afterwards. */
    void (*release)(struct object_driver *d);
    /* Follows release(), once the core's finished jobs are forgotten. */
    void (*free)(struct object_driver *d);
};

/* node_options.object_backend: replaces the configured object store. */
struct object_backend {
    enum err (*open)(const struct object_backend *b, struct core *c, struct object_driver **out);
};

/* Reports the result of an attempt. After ERR_AGAIN the request may be retried. `why` is ignored on
 * success. May call r->done(), and through it start(). */
void object_attempt_end(struct object_request *r, enum err e, const char *why);

/* The directory store writes an object under its key with a suffix of this length, and then renames it. */
enum { OBJECT_PARTIAL_SUFFIX_BYTES = sizeof(".0123456789abcdef.partial") - 1 };

/* Like object_key_is_valid(), with room for that suffix. Such a key can be listed, read and deleted. */
bool object_key_is_listable(struct bytes key);
/* Is `folder` empty, or a valid key followed by '/'? */
bool object_folder_is_valid(struct bytes folder);

/* One page of a listing while a driver collects it. Any thread may fill it. */
struct object_page {
    struct arena arena;
    struct object_entry *entries;
    uint32_t count, max;
    struct bytes next;
};

void object_page_init(struct object_page *p, const struct object_request *r);
void object_page_deinit(struct object_page *p);
/* Copies the entry, unless the request does not want it: it is invalid, outside the folder, or not
 * after `after`. Returns ERR_LIMIT if the page is full, or ERR_NOMEM. */
enum err object_page_add(struct object_page *p, const struct object_request *r,
                         struct object_entry entry);
/* Sorts the page and makes it the request's result. */
void object_page_publish(struct object_page *p, struct object_request *r);
