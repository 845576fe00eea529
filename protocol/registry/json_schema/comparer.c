/* protocol/registry/json_schema/comparer.c: limits the work of a comparison, and writes its findings.
 *
 * A finding has two names for its place: Confluent's path, "#/properties/tags/items", and one for people, `tags[]`.
 */
#include "protocol/registry/json_schema/comparer.h"

#include "protocol/registry/schema_finding.h"

#include <stdarg.h>
#include <stdio.h>

enum { PATH_BYTES_MAX = 1024, LABEL_BYTES_MAX = 200 };

/* A text that is built from its end, so that a long one loses its beginning. */
struct backwards {
    uint8_t *at;
    size_t start;
    bool is_full;
};

bool comparer_continues(struct comparer *k, bool ok, int64_t steps)
{
    k->search.steps -= steps;
    if (k->err == OK && (k->search.steps < 0 || k->scratch->exhausted)) {
        k->err = k->scratch->exhausted ? ERR_NOMEM : ERR_LIMIT;
    }
    return k->err == OK && (ok || k->trials == 0);
}

static void prepend(struct backwards *b, struct bytes text)
{
    b->is_full = b->is_full || text.len > b->start;
    if (!b->is_full && text.len > 0) {
        b->start -= text.len;
        memcpy(b->at + b->start, text.at, text.len);
    }
}

static struct bytes path_text(const struct schema_path *path, uint8_t *at)
{
    struct backwards b = {.at = at + 1, .start = PATH_BYTES_MAX - 1};

    prepend(&b, path == NULL ? BYTES("/") : BYTES(""));
    for (; path != NULL; path = path->outer) {
        prepend(&b, path->name);
        prepend(&b, path->name.at == NULL ? BYTES("") : BYTES("/"));
        prepend(&b, bytes_of(path->keyword));
        prepend(&b, BYTES("/"));
    }
    at[b.start] = '#';
    return (struct bytes){at + b.start, PATH_BYTES_MAX - b.start};
}

static struct bytes label_text(const struct schema_path *path, uint8_t *at)
{
    struct backwards b = {.at = at, .start = LABEL_BYTES_MAX};
    bool needs_dot = false;

    for (; path != NULL; path = path->outer) {
        bool is_item = strcmp(path->keyword, "items") == 0;

        if (!is_item && strcmp(path->keyword, "properties") != 0 &&
            strcmp(path->keyword, "required") != 0) {
            continue;
        }
        prepend(&b, needs_dot ? BYTES(".") : BYTES(""));
        prepend(&b, is_item ? BYTES("]") : BYTES(""));
        prepend(&b, json_schema_excerpt(path->name));
        prepend(&b, is_item ? BYTES("[") : BYTES(""));
        needs_dot = !is_item;
    }
    return (struct bytes){at + b.start, LABEL_BYTES_MAX - b.start};
}

bool comparer_report(struct comparer *k, const char *kind, const struct schema_path *path,
                     const char *format, ...)
{
    uint8_t path_bytes[PATH_BYTES_MAX], label_bytes[LABEL_BYTES_MAX];
    char text[SCHEMA_DESCRIPTION_BYTES_MAX];
    va_list arguments;

    if (k->trials > 0 || k->result->finding_count == SCHEMA_FINDINGS_MAX) {
        return false;
    }
    va_start(arguments, format);
    (void)vsnprintf(text, sizeof(text), format, arguments);
    va_end(arguments);

    struct schema_finding finding = {.kind = kind, .path = path_text(path, path_bytes)};
    struct bytes label = label_text(path, label_bytes);
    if (label.len == 0) {
        schema_finding_add(k->result, k->scratch, finding, "the value %s", text);
    } else {
        schema_finding_add(k->result, k->scratch, finding, "`%.*s` %s", BYTES_ARG(label), text);
    }
    return false;
}
