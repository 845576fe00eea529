/* tools/admin/dead_letter_choice.h: the dead letters that --only names.
 *
 * A dead letter is named by its original record, as TOPIC:PARTITION:OFFSET. That name stays the same when the dead letter is
 * appended to its topic again. Results live in c->arena.
 */
#pragma once

#include "tools/admin/dead_letters.h"

struct dead_letter_choice {
    struct dead_letter_name *names;
    int count;        /* 0: there is no --only, so all are chosen */
    int64_t unchosen; /* pending dead letters before the last chosen one of their partition */
};

/* Finds the dead letters that --only names, and sets each partition's `to` just past the last one. The others before that point
 * must be appended again, so the user needs the right to do so. If it is missing, or a name is malformed or not pending, prints the
 * error and returns its exit code. */
int dead_letter_choice_find(struct cli *c, struct dead_letters *d, struct dead_letter_choice *out);
bool dead_letter_is_chosen(const struct dead_letter_choice *choice,
                           const struct dead_letter *letter);
