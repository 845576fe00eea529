/* broker/objects/object_store.h: asynchronous access to the object store that weir.remote.url names.
 *
 *     u->request = (struct object_request){.verb = OBJECT_PUT, .key = key, .put = {slices, 2}, .done = uploaded};
 *     object_store_submit(c, &u->request);
 *
 * CORES     Any core may submit. done() runs on the same core, exactly once, and never inside submit or cancel. It may free the
 *           request or submit it again. Requests complete in any order.
 * MEMORY    The request and all memory that it points to belong to the store until done() is called.
 * KEYS      A key is relative to the URL's prefix. It consists of parts that are separated by '/'. A part has letters, digits and
 *           the characters . _ - + = and is neither "." nor "..". No key may also be the folder of another key.
 * BOUNDS    Each core runs a limited number of reads and a limited number of other requests. The rest wait in order.
 * RETRIES   A temporary failure is retried a few times with backoff, within weir.remote.request.timeout.ms.
 * LATE WRITES  An attempt to put or delete that failed or was cancelled may still take effect, at any later time. That also holds
 *           for the earlier attempts of a request that succeeded. So a key that is overwritten can return to an older content.
 * INTEGRITY A reader sees a whole object or none. The bytes of a read are not verified here: the caller needs its own checksums.
 * TEARDOWN  object_store_release() runs before the release() hook of every other module. From then on the store touches no request
 *           and calls no done(), and submit and cancel do nothing. Each module frees its own unfinished requests.
 */
#pragma once

#include "base/env.h"
#include "base/timer_wheel.h"

struct arena;
struct config;
struct core;
struct node;

enum {
    OBJECT_KEY_BYTES_MAX = 512,
    /* File systems and MinIO allow 255 bytes, so a part cannot hold a topic name of the greatest length. */
    OBJECT_KEY_PART_BYTES_MAX = 230,
    OBJECT_DELETE_KEYS_MAX = 1000,
    OBJECT_LIST_ENTRIES_MAX = 1000,
    OBJECT_WHY_BYTES = 320,
};

enum object_verb { OBJECT_PUT, OBJECT_GET, OBJECT_DELETE, OBJECT_LIST };

struct object_entry {
    struct bytes key; /* the whole key; that of a folder ends with '/' */
    uint64_t bytes;   /* 0 for a folder */
    bool is_archived; /* its storage class allows no reads until the object is retrieved */
};

/* Writes the object `key`, or replaces it. It is durable on success. */
struct object_put {
    const struct bytes *slices; /* the content, in order */
    uint32_t slice_count;
};

/* Reads up to `len` bytes (at least 1) of the object `key`, from `position` on. */
struct object_get {
    uint64_t position;
    size_t len;
    void *to;   /* undefined after a failure */
    size_t got; /* result: less than `len` only if the object ends there; 0 at or after its end */
    bool
        is_copy; /* result, from position 0: the object was copied from another store; only a directory can tell */
};

/* Deletes 1 to OBJECT_DELETE_KEYS_MAX objects; `key` is not used. A missing object is not an error. After a failure, any of them
 * may be gone. */
struct object_delete {
    const struct bytes *keys;
    uint32_t key_count;
};

/* Lists one page of the folder `key`, which is empty or ends with '/', in the order of bytes_compare(). Objects whose names are not
 * valid keys are left out. The directory store also lists what an unfinished put has written, as KEY.RANDOM.partial, so that a sweep
 * can delete it. */
struct object_list {
    struct bytes after; /* empty for the first page, then a copy of `next` */
    bool is_shallow;    /* list each subfolder as one entry, instead of its objects */
    uint32_t entry_max; /* 0 means OBJECT_LIST_ENTRIES_MAX */

    /* Results. Their memory is the store's and is valid only during done(). */
    const struct object_entry *entries;
    uint32_t entry_count; /* may be 0 even if more pages follow */
    struct bytes next;    /* BYTES_NULL on the last page; at most OBJECT_LIST_NEXT_BYTES_MAX */
};

enum { OBJECT_LIST_NEXT_BYTES_MAX = 1024 };

struct object_request {
    enum object_verb verb;
    struct bytes key;
    union {
        struct object_put put;
        struct object_get get;
        struct object_delete remove;
        struct object_list list;
    };
    void (*done)(struct core *c, struct object_request *r);

    /* OK, or one of these:
     *   ERR_NOT_FOUND  OBJECT_GET only: the store works and has no such object
     *   ERR_AGAIN      the store is unreachable, slow or overloaded; try again later
     *   ERR_USAGE      the store refuses, for example for wrong credentials or a missing bucket; or a key is invalid
     *   ERR_CLOSED     the request was cancelled
     *   ERR_NOSPACE, ERR_IO, ERR_NOMEM */
    enum err err;
    /* A readable error message, without credentials or the store's location. */
    char why[OBJECT_WHY_BYTES];
    uint32_t attempts; /* how often the request was sent */

    struct object_progress { /* private to the object store */
        struct object_store *store;
        struct list_link link;
        struct timer timer;
        uint64_t submitted_us;
        void *attempt; /* for the backend's use */
        uint8_t state;
        bool is_cancelled;
    } progress;
};

/* Does this node have a store? The answer is fixed before the modules' open() hooks run. Any core may ask. */
bool object_store_exists(const struct node *n);
/* The most file descriptors that the store needs on this node. */
size_t object_store_descriptors(const struct node *n);

/* Starts a request. Without a store it fails with ERR_USAGE. */
void object_store_submit(struct core *c, struct object_request *r);
/* Ends a submitted request as soon as possible. done() is still called, with ERR_CLOSED or with the result that was ready. */
void object_store_cancel(struct core *c, struct object_request *r);

bool object_key_is_valid(struct bytes key);

/* Blocks. Validates the store's settings as opening does, but creates nothing. OK if there is no
 * store. Can fail with ERR_USAGE or ERR_NOMEM. */
enum err object_store_check_settings(struct env *env, struct arena *a, const struct config *config);

/* The hooks of broker/core/module.h. Opening sends no request, and fails with ERR_USAGE if the settings are invalid. */
enum err object_store_open(struct core *c);
void object_store_release(struct core *c);
void object_store_free(struct core *c);
