/* storage/journal/sync_set.h: files that were written become durable together, each by the descriptor that wrote it.
 *
 * Storage's own. Filled and judged by its owner; sync_set_run() blocks and touches nothing but the set.
 */
#pragma once

#include "base/env.h"

struct sync_file {
    int file; /* open since before the first write that is not synced yet; -1: directories alone */
    void *owner;      /* the caller's */
    enum err err;     /* after the run: of the file, or of a directory that holds its name */
    char *why;        /* of that error; may be NULL */
    bool name_failed; /* a directory did, whatever the file said */
};

struct sync_name {
    size_t at, len; /* of a directory's path in sync_set.paths */
    uint32_t file;  /* whose name it holds */
};

struct sync_set {
    struct sync_file *files;
    uint32_t count, cap;
    struct sync_name *names;
    uint32_t name_count, name_cap;
    struct buf paths;
};

void sync_set_init(struct sync_set *y);
void sync_set_deinit(struct sync_set *y);

/* ERR_NOMEM: the set is as it was. `dir`: the directory of a log, when the file's name in it is new; NULL: the name is
 * durable already. `dir_is_new`: that of the directory and of the topic's as well. */
enum err sync_set_add(struct sync_set *y, int file, void *owner, const char *dir, bool dir_is_new);

/* B. Each file gets its own answer. */
void sync_set_run(struct sync_set *y, struct env *env);

/* Empty again. The descriptors are the caller's to close. */
void sync_set_reset(struct sync_set *y);
