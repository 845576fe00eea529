/* tools/commands/consume_filter.c: `weir consume -k KEY -H NAME=VALUE --grep REGEX`.
 *
 * The filters run in the client, so the broker still sends every record. A null key never matches -k, and a null value never
 * matches --grep. A key or value that was decoded is matched as JSON.
 */
#include "tools/commands/consume_internal.h"

enum { KEY_DEPTH_MAX = 64 };

int consume_filter_init(struct consume *k)
{
    struct cli *c = k->cli;
    struct bytes regex = cli_value(c, CLI_OPT_GREP), second;

    k->has_filter = regex.at != NULL || cli_has(c, CLI_OPT_KEY) || cli_has(c, CLI_OPT_HEADER);
    if (k->has_filter && cli_has(c, CLI_OPT_GROUP)) {
        return cli_fail(c, CLI_USAGE,
                        "--group cannot be combined with -k, -H or --grep: the group would commit "
                        "records that it never printed");
    }
    if (cli_value_at(c, CLI_OPT_GREP, 1, &second)) {
        return cli_fail(c, CLI_USAGE, "--grep can be given only once; write alternatives as 'a|b'");
    }
    return regex.at == NULL ? CLI_OK : cli_pattern_add(c, "--grep", regex, &k->grep);
}

/* Returns true if `wanted` is the same JSON value as `json` in any notation, or if `json` is a string with the content `wanted`. */
static bool is_same_json(struct arena *arena, struct bytes json, struct bytes wanted)
{
    const struct json_tree_options options = {
        .bytes_max = SIZE_MAX, .depth_max = KEY_DEPTH_MAX, .borrows_text = true};
    const struct json_node *key = NULL, *other = NULL;

    if (json.at == NULL || json_tree_parse(arena, json, &options, &key) != OK) {
        return false;
    }
    return (key->kind == JSON_KIND_STRING && bytes_equal(key->text, wanted)) ||
           (json_tree_parse(arena, wanted, &options, &other) == OK && json_tree_equal(key, other));
}

static bool matches_key(struct consume *k, const struct record_json *r)
{
    const struct cli *c = k->cli;
    struct bytes wanted;

    for (int i = 0; r->key.at != NULL && cli_value_at(c, CLI_OPT_KEY, i, &wanted); i++) {
        if (bytes_equal(r->key, wanted) || is_same_json(&k->record, r->key_decoded.json, wanted)) {
            return true;
        }
    }
    return !cli_has(c, CLI_OPT_KEY);
}

/* `wanted` is NAME or NAME=VALUE. */
static bool has_header(const struct consumed *record, struct bytes wanted)
{
    ptrdiff_t equals = bytes_find(wanted, '=');
    struct bytes name = equals < 0 ? wanted : bytes_slice(wanted, 0, (size_t)equals);
    struct bytes value = bytes_slice(wanted, name.len + 1, wanted.len), rest = record->headers;

    for (int32_t i = 0; i < record->header_count; i++) {
        struct record_header h = {0};

        (void)record_header_next(&rest, &h);
        if (bytes_equal(h.key, name) &&
            (equals < 0 || (h.value.at != NULL && bytes_equal(h.value, value)))) {
            return true;
        }
    }
    return false;
}

bool consume_filter_matches(struct consume *k, const struct consumed *record,
                            const struct record_json *shown)
{
    struct bytes header;

    for (int i = 0; cli_value_at(k->cli, CLI_OPT_HEADER, i, &header); i++) {
        if (!has_header(record, header)) {
            return false;
        }
    }
    return matches_key(k, shown) &&
           (k->grep.first == NULL ||
            cli_pattern_matches(&k->grep, &k->record, record_json_shown_value(shown)));
}
