/* tests/fuzz/json_tree_fuzz.c: JSON documents.
 *
 * jansson must agree on what is valid and on what escapes mean, and printed text must read back equal.
 */
#include "base/json/json_tree.h"

#include "base/text.h"

#include <jansson.h>

enum { BYTES_MAX = 64 << 20, DEPTH_MAX = 64, PIECES_MAX = 4 };

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static const struct json_tree_options plain = {.bytes_max = BYTES_MAX, .depth_max = DEPTH_MAX};

static void check_with_jansson(struct bytes text, enum err ours)
{
    json_error_t error;
    json_t *theirs = json_loadb((const char *)text.at, text.len,
                                JSON_DECODE_ANY | JSON_ALLOW_NUL | JSON_DECODE_INT_AS_REAL, &error);

    if (theirs != NULL) {
        /* Jansson ignores some NUL bytes. */
        ASSERT(ours != ERR_MALFORMED || bytes_find(text, 0) >= 0);
    } else if (ours == OK) {
        ASSERT(json_error_code(&error) == json_error_numeric_overflow ||
               json_error_code(&error) == json_error_null_byte_in_key);
    }
    json_decref(theirs);
}

static void print_and_read(struct arena *arena, const struct json_node *root,
                           struct json_tree_style style)
{
    const struct json_node *again;
    struct buf out;

    buf_init(&out, BYTES_MAX);
    ASSERT(json_tree_print(root, style, &out) == OK);
    enum err e = json_tree_parse(arena, buf_view(&out), &plain, &again);
    ASSERT(e != ERR_MALFORMED);
    ASSERT(e != OK || style.numbers == JSON_NUMBERS_JAVA_DOUBLE || json_tree_equal(root, again));
    buf_deinit(&out);
}

/* Each byte of the input chooses a piece of a string, so that random input has many escapes. */
static void check_escapes(struct arena *arena, struct bytes input)
{
    static const char *const pieces[] = {
        "a",       "\xc3\xa9", "\\\"",    "\\\\",    "\\/",           "\\b",     "\\f",
        "\\n",     "\\r",      "\\t",     "\\",      "\\u00",         "e9",      "\\u0000",
        "\\u007f", "\\u0080",  "\\u07FF", "\\u0800", "\\ud7ff",       "\\ud800", "\\uDBFF",
        "\\udc00", "\\udfff",  "\\ue000", "\\uffff", "\\ud83d\\udc1f"};
    const struct json_node *ours = NULL;
    struct bytes text = BYTES("");

    for (size_t i = 0; i < MIN(input.len, (size_t)PIECES_MAX); i++) {
        text =
            arena_format(arena, "%.*s%s", BYTES_ARG(text), pieces[input.at[i] % COUNT_OF(pieces)]);
    }
    text = arena_format(arena, "\"%.*s\"", BYTES_ARG(text));
    json_t *theirs =
        json_loadb((const char *)text.at, text.len, JSON_DECODE_ANY | JSON_ALLOW_NUL, NULL);

    ASSERT((json_tree_parse(arena, text, &plain, &ours) == OK) == (theirs != NULL));
    ASSERT(theirs == NULL || bytes_equal(json_tree_string(ours),
                                         (struct bytes){(const uint8_t *)json_string_value(theirs),
                                                        json_string_length(theirs)}));
    json_decref(theirs);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct json_tree_options commented = plain;
    struct bytes text = {data, size};
    const struct json_node *root;
    struct arena arena;

    arena_init(&arena, BYTES_MAX);
    check_escapes(&arena, text);
    check_with_jansson(text_without_mark(text), json_tree_parse(&arena, text, &plain, &root));
    commented.allows_comments = commented.borrows_text = true;
    if (json_tree_parse(&arena, text, &commented, &root) == OK) {
        print_and_read(&arena, root, (struct json_tree_style){.indents = true});
        print_and_read(&arena, root,
                       (struct json_tree_style){JSON_NUMBERS_JAVA_DECIMAL, true, false});
        print_and_read(&arena, root, (struct json_tree_style){.numbers = JSON_NUMBERS_JAVA_DOUBLE});
    }
    arena_deinit(&arena);
    return 0;
}
