/* tools/admin/dead_letter_choice.c: reads the pending dead letters once, before anything is changed.
 *
 * Progress in a dead-letter topic is stored as one offset per partition. Moving that offset past a chosen dead letter would also skip
 * the unchosen ones before it. So those must be appended again, which needs Write on the dead-letter topic.
 */
#include "tools/admin/dead_letter_choice.h"

enum { ALL_FOUND = -1 }; /* returned by the visitor to stop reading; not an exit code */

struct dead_letter_name {
    struct bytes text, topic;
    int64_t partition, offset;
    bool is_found;
};

struct search {
    struct dead_letter_choice *choice;
    int64_t *ends;   /* per partition: the offset after the last chosen dead letter */
    int64_t *passed; /* per partition: number of unchosen dead letters after that offset */
    int missing;
};

/* Removes ":NUMBER" from the end of *rest. */
static bool take_number(struct bytes *rest, int64_t *out)
{
    size_t at = rest->len;

    while (at > 0 && rest->at[at - 1] != ':') {
        at--;
    }
    if (at == 0 || bytes_to_i64(bytes_slice(*rest, at, rest->len), out) != OK) {
        return false;
    }
    rest->len = at - 1;
    return *out >= 0;
}

static int read_names(struct cli *c, struct dead_letter_choice *out)
{
    struct bytes text;

    *out = (struct dead_letter_choice){
        .names = ARENA_ARRAY(c->arena, struct dead_letter_name, c->value_count)};
    if (out->names == NULL) {
        return cli_no_memory(c);
    }
    while (cli_value_at(c, CLI_OPT_ONLY, out->count, &text)) {
        struct dead_letter_name *n = &out->names[out->count++];

        n->text = n->topic = text;
        if (!take_number(&n->topic, &n->offset) || !take_number(&n->topic, &n->partition)) {
            return cli_fail(c, CLI_USAGE,
                            "%.*s: expected TOPIC:PARTITION:OFFSET, as 'weir dlq show' lists them",
                            BYTES_ARG(text));
        }
    }
    return CLI_OK;
}

static bool is_named(const struct dead_letter_name *n, const struct dead_letter *letter)
{
    return n->offset == letter->offset && n->partition == letter->partition &&
           bytes_equal(n->topic, letter->topic);
}

bool dead_letter_is_chosen(const struct dead_letter_choice *choice,
                           const struct dead_letter *letter)
{
    for (int i = 0; i < choice->count; i++) {
        if (is_named(&choice->names[i], letter)) {
            return true;
        }
    }
    return choice->count == 0;
}

static int visit(void *context, const struct consumed *record, const struct dead_letter *letter)
{
    struct search *s = context;

    if (!dead_letter_is_chosen(s->choice, letter)) {
        s->passed[record->partition]++;
        return CLI_OK;
    }
    for (int i = 0; i < s->choice->count; i++) {
        struct dead_letter_name *n = &s->choice->names[i];

        if (!n->is_found && is_named(n, letter)) {
            n->is_found = true;
            s->missing--;
        }
    }
    s->choice->unchosen += s->passed[record->partition];
    s->passed[record->partition] = 0;
    s->ends[record->partition] = record->offset + 1;
    return s->missing == 0 ? ALL_FOUND : CLI_OK;
}

static int check_may_append(struct cli *c, struct bytes topic, int64_t unchosen)
{
    bool may_write = false;
    CLI_TRY(dead_letters_check_right(c, topic, ACL_WRITE, &may_write));
    if (may_write) {
        return CLI_OK;
    }
    return cli_fail(c, CLI_DENIED,
                    "keeping %" PRId64
                    " earlier dead letter%s pending needs Write on topic %.*s; nothing was changed",
                    unchosen, unchosen == 1 ? "" : "s", BYTES_ARG(topic));
}

int dead_letter_choice_find(struct cli *c, struct dead_letters *d, struct dead_letter_choice *out)
{
    int32_t count = d->topic.partitions.len;
    CLI_TRY(read_names(c, out));
    if (out->count == 0) {
        return CLI_OK;
    }
    struct dead_letters copy = *d;
    struct search s = {out, ARENA_ARRAY(c->arena, int64_t, count),
                       ARENA_ARRAY(c->arena, int64_t, count), out->count};
    copy.partitions = ARENA_ARRAY(c->arena, struct consumer_partition, count);
    if (s.ends == NULL || s.passed == NULL || copy.partitions == NULL) {
        return cli_no_memory(c);
    }
    memcpy(copy.partitions, d->partitions, (size_t)count * sizeof(*d->partitions));
    int exit = dead_letters_read(c, &copy, &(struct dead_letter_visitor){visit, NULL, &s, -1});
    if (exit != CLI_OK && exit != ALL_FOUND) {
        return exit;
    }
    for (int i = 0; i < out->count; i++) {
        if (!out->names[i].is_found) {
            return cli_fail(c, CLI_NOT_FOUND,
                            "%.*s is not a pending dead letter of %.*s; nothing was changed",
                            BYTES_ARG(out->names[i].text), BYTES_ARG(d->group));
        }
    }
    for (int32_t i = 0; i < count; i++) {
        d->partitions[i].to = MAX(d->partitions[i].at, s.ends[i]);
    }
    return out->unchosen > 0 && d->sqs_queue.len == 0
               ? check_may_append(c, d->topic.name, out->unchosen)
               : CLI_OK;
}
