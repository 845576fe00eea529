/* tools/cli/profile_file.c: parses and edits the file of connection profiles.
 *
 * FAILURE  A profile or key that appears twice is an error: guessing could send a command to the wrong cluster. Errors
 *          never quote a value, because it may be a secret.
 */
#include "tools/cli/profile_file.h"

#include "base/text.h"

#include <ctype.h>

bool profile_name_ok(struct bytes name)
{
    for (size_t i = 0; i < name.len; i++) {
        if (!isalnum(name.at[i]) && bytes_find(BYTES("._-"), name.at[i]) < 0) {
            return false;
        }
    }
    return name.len > 0;
}

bool profile_file_has(const struct profile_file *f, struct bytes profile)
{
    for (const struct profile_line *l = f->first; l != NULL; l = l->next) {
        if (l->is_heading && bytes_equal(l->profile, profile)) {
            return true;
        }
    }
    return false;
}

static struct profile_line *find(const struct profile_file *f, struct bytes profile,
                                 struct bytes key)
{
    struct profile_line *l = f->first;

    while (l != NULL && !(bytes_equal(l->profile, profile) && bytes_equal(l->key, key))) {
        l = l->next;
    }
    return l;
}

struct bytes profile_file_get(const struct profile_file *f, struct bytes profile, struct bytes key)
{
    const struct profile_line *l = find(f, profile, key);

    return l == NULL ? BYTES_NULL : l->value;
}

/* Inserts a copy of the line at *link. */
static enum err insert(struct profile_file *f, struct profile_line **link, struct profile_line line)
{
    struct profile_line *copy = ARENA_NEW(f->arena, struct profile_line);

    if (copy == NULL || line.text.at == NULL) {
        return fail(ERR_NOMEM, "out of memory");
    }
    *copy = line;
    copy->key = line.key.at == NULL ? BYTES("") : line.key;
    copy->next = *link;
    *link = copy;
    return OK;
}

/* The caller sets line->text, and line->profile to that of the previous line. This fills in the rest. */
static enum err parse_line(const struct profile_file *f, int number, struct profile_line *line)
{
    struct bytes text = bytes_trim(line->text);
    ptrdiff_t equals = bytes_find(text, '=');

    if (text.len == 0 || text.at[0] == '#' || text.at[0] == ';') {
        return OK;
    }
    if (text.at[0] == '[' && text.at[text.len - 1] == ']') {
        line->is_heading = true;
        line->profile = bytes_trim(bytes_slice(text, 1, text.len - 2));
        if (!profile_name_ok(line->profile)) {
            return fail(ERR_USAGE,
                        "line %d: a profile name consists of letters, digits, '.', '_' and '-'",
                        number);
        }
        return profile_file_has(f, line->profile)
                   ? fail(ERR_USAGE, "line %d: profile %.*s is defined twice", number,
                          BYTES_ARG(line->profile))
                   : OK;
    }
    line->key = bytes_trim(bytes_slice(text, 0, (size_t)MAX(equals, 0)));
    line->value = bytes_trim(bytes_slice(text, (size_t)(equals + 1), text.len));
    if (!profile_name_ok(line->key)) {
        return fail(ERR_USAGE, "line %d: expected [PROFILE] or KEY = VALUE", number);
    }
    if (line->profile.len == 0 && !bytes_equal(line->key, BYTES("current"))) {
        return fail(ERR_USAGE, "line %d: %.*s must follow a [PROFILE] heading", number,
                    BYTES_ARG(line->key));
    }
    return find(f, line->profile, line->key) != NULL
               ? fail(ERR_USAGE, "line %d: %.*s is set twice", number, BYTES_ARG(line->key))
               : OK;
}

enum err profile_file_parse(struct arena *arena, struct bytes text, struct profile_file *out)
{
    struct profile_line **link = &out->first;
    struct bytes profile = BYTES("");
    const char *wide = text_wide_encoding(text);

    *out = (struct profile_file){.arena = arena};
    if (wide != NULL) {
        return fail(ERR_USAGE, "the file is %s; save it as UTF-8", wide);
    }
    text = text_without_mark(text);
    for (int number = 1; text.len > 0; number++) {
        size_t len = 0;
        while (len < text.len && text.at[len] != '\n' && text.at[len] != '\r') {
            len++;
        }
        struct profile_line line = {.text = bytes_slice(text, 0, len), .profile = profile};
        TRY(parse_line(out, number, &line));
        TRY(insert(out, link, line));
        link = &(*link)->next;
        profile = line.profile;
        text = bytes_slice(text, len, text.len);
        text = bytes_slice(text, bytes_starts_with(text, BYTES("\r\n")) ? 2 : 1, text.len);
    }
    return OK;
}

enum err profile_file_write(const struct profile_file *f, struct buf *out)
{
    for (const struct profile_line *l = f->first; l != NULL; l = l->next) {
        TRY(buf_add(out, l->text));
        TRY(buf_add_u8(out, '\n'));
    }
    return OK;
}

static enum err add_profile(struct profile_file *f, struct bytes profile)
{
    struct profile_line **link = &f->first, *last = NULL;

    for (; *link != NULL; link = &(*link)->next) {
        last = *link;
    }
    if (last != NULL && last->text.len > 0) {
        TRY(insert(f, link, (struct profile_line){.text = BYTES(""), .profile = last->profile}));
        link = &(*link)->next;
    }
    return insert(
        f, link,
        (struct profile_line){.text = arena_format(f->arena, "[%.*s]", BYTES_ARG(profile)),
                              .profile = profile,
                              .is_heading = true});
}

enum err profile_file_set(struct profile_file *f, struct bytes profile, struct bytes key,
                          struct bytes value)
{
    struct profile_line **place = &f->first;

    if (profile.len > 0 && !profile_file_has(f, profile)) {
        TRY(add_profile(f, profile));
    }
    /* The new line replaces the old value, or else follows the profile's last key. */
    for (struct profile_line **link = &f->first; *link != NULL; link = &(*link)->next) {
        struct profile_line *l = *link;
        if (bytes_equal(l->profile, profile) && bytes_equal(l->key, key)) {
            *link = l->next;
            place = link;
            break;
        }
        if (bytes_equal(l->profile, profile) && (l->is_heading || l->key.len > 0)) {
            place = &l->next;
        }
    }
    return insert(f, place,
                  (struct profile_line){.text = arena_format(f->arena, "%.*s = %.*s",
                                                             BYTES_ARG(key), BYTES_ARG(value)),
                                        .profile = profile,
                                        .key = key,
                                        .value = value});
}

void profile_file_remove(struct profile_file *f, struct bytes profile, struct bytes key)
{
    for (struct profile_line **link = &f->first; *link != NULL;) {
        if (bytes_equal((*link)->profile, profile) &&
            (key.at == NULL || bytes_equal((*link)->key, key))) {
            *link = (*link)->next;
        } else {
            link = &(*link)->next;
        }
    }
}
