/* tools/admin/dead_letter_choice.h: selects the dead letters that --only names.
 *
 * A dead letter is identified by the TOPIC:PARTITION:OFFSET of its original record. That name stays the same when the dead letter is
 * appended to the dead-letter topic again. Results live in c->arena.
 */
#pragma once

#include "tools/admin/dead_letters.h"

struct dead_letter_choice {
    struct dead_letter_name *names;
    int count;        /* 0 without --only; then all dead letters are chosen */
    int64_t unchosen; /* unchosen pending dead letters that precede a chosen one in a partition */
};

/* Finds the dead letters that --only names, and sets each partition's `to` just past its last chosen dead letter. The unchosen dead
 * letters before `to` must be appended to the topic again, which needs the Write permission. Prints an error and returns its exit code
 * if that permission is missing, or if a name is malformed or is not a pending dead letter. */
int dead_letter_choice_find(struct cli *c, struct dead_letters *d, struct dead_letter_choice *out);
bool dead_letter_is_chosen(const struct dead_letter_choice *choice,
                           const struct dead_letter *letter);
