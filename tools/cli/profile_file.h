/* tools/cli/profile_file.h: the text of the file of connection profiles.
 *
 *     current = prod
 *
 *     [prod]
 *     bootstrap.servers = a.example.net:9092,b.example.net:9092
 *
 * Keys inside a profile have the names of Kafka's client settings. Lines that start with # or ; are comments. The
 * file is kept line by line, so an edit preserves comments and keys that this version does not know. A byte-order
 * mark and CRLF line ends are accepted. No I/O; everything lives in the arena or borrows from the parsed text.
 */
#pragma once

#include "base/arena.h"

struct profile_line {
    struct profile_line *next;
    struct bytes text;       /* without its line end */
    struct bytes profile;    /* the line's section; empty before the first heading */
    struct bytes key, value; /* key is empty for headings, comments and blank lines */
    bool is_heading;
};

struct profile_file {
    struct arena *arena;
    struct profile_line *first;
};

/* A valid name is not empty, and has only letters, digits, '.', '_' and '-'. */
bool profile_name_ok(struct bytes name);
/* Fails with ERR_NOMEM, or with ERR_USAGE, for which err_reason() names the line. */
enum err profile_file_parse(struct arena *arena, struct bytes text, struct profile_file *out);
enum err profile_file_write(const struct profile_file *f, struct buf *out);

bool profile_file_has(const struct profile_file *f, struct bytes profile);
/* Returns the key's value, or BYTES_NULL if it is not set. An empty `profile` selects the lines before the first section. */
struct bytes profile_file_get(const struct profile_file *f, struct bytes profile, struct bytes key);
/* Sets a key, and creates the profile if necessary. The value must not contain a line break. Fails with ERR_NOMEM. */
enum err profile_file_set(struct profile_file *f, struct bytes profile, struct bytes key,
                          struct bytes value);
/* Removes one key. If `key` is BYTES_NULL, removes the whole profile. */
void profile_file_remove(struct profile_file *f, struct bytes profile, struct bytes key);
