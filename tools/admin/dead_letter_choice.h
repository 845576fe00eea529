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

/* Reads the option, finds those dead letters, and sets each partition's `to` just after its last chosen one. Prints why and returns
 * the exit code if a name is malformed or not pending, or if the user may not append the unchosen ones again. */
int dead_letter_choice_find(struct cli *c, struct dead_letters *d, struct dead_letter_choice *out);
bool dead_letter_is_chosen(const struct dead_letter_choice *choice,
                           const struct dead_letter *letter);
