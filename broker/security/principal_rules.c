/* broker/security/principal_rules.c: parses and applies the rules as Kafka does with Java's String.replaceAll().
 *
 * REPLACEMENT  $1 is a group, and a backslash makes the next character literal. A reference to a group that the pattern does not
 *              have stays as it is written.
 * LIMITS       A match gives up after MATCH_STEPS_MAX, and the login then fails. L and U change ASCII letters only.
 */
#include "broker/security/principal_rules.h"

#include "base/mem.h"

#define PCRE2_CODE_UNIT_WIDTH 8
#include <pcre2.h>

enum {
    RULES_MAX = 256,
    MATCH_STEPS_MAX = 1000 * 1000,
    MATCH_HEAP_KIB = 1024,
    MESSAGE_BYTES = 120,
    GROUP_NAME_BYTES = 64,
};

struct rule {
    pcre2_code *pattern; /* NULL for the rule DEFAULT */
    struct bytes replacement;
    uint8_t letter_case; /* 'L', 'U', or anything else */
};

struct principal_rules {
    pcre2_match_context *limits;
    int count;
    struct rule at[RULES_MAX];
};

/* ---- parsing ---- */

static struct bytes after(struct bytes text, size_t count)
{
    return bytes_slice(text, count, text.len);
}

/* Sets *field to the text before the first unescaped slash, and advances *text past that slash. Returns false if there is no such
 * slash. */
static bool take_field(struct bytes *text, struct bytes *field)
{
    size_t i = 0;

    while (i < text->len && text->at[i] != '/') {
        i += text->at[i] == '\\' ? 2 : 1;
    }
    *field = bytes_slice(*text, 0, i);
    bool found = i < text->len;
    *text = after(*text, i + 1);
    return found;
}

/* Returns the trimmed text before the next comma, and advances *text past the comma. */
static struct bytes take_rest(struct bytes *text)
{
    ptrdiff_t comma = bytes_find(*text, ',');
    struct bytes rest = bytes_slice(*text, 0, comma < 0 ? text->len : (size_t)comma);

    *text = after(*text, rest.len + 1);
    return bytes_trim(rest);
}

static enum err parse_rule(struct bytes *text, struct rule *out)
{
    struct bytes all = *text, pattern;
    uint8_t why[MESSAGE_BYTES] = "";
    size_t at;
    int code;

    if (!bytes_starts_with(*text, BYTES("RULE:"))) {
        struct bytes word = take_rest(text);

        return bytes_equal(word, BYTES("DEFAULT"))
                   ? OK
                   : fail(ERR_USAGE, "ssl.principal.mapping.rules: '%.*s' is not a rule",
                          BYTES_ARG(word));
    }
    *text = after(*text, strlen("RULE:"));
    if (!take_field(text, &pattern) || !take_field(text, &out->replacement)) {
        return fail(ERR_USAGE,
                    "ssl.principal.mapping.rules: expected RULE:pattern/replacement/ at '%.*s'",
                    BYTES_ARG(all));
    }
    out->letter_case = text->len > 0 ? text->at[0] : 0;
    (void)take_rest(text);
    out->pattern = pcre2_compile(pattern.at, pattern.len, PCRE2_UTF, &code, &at, NULL);
    if (out->pattern == NULL) {
        (void)pcre2_get_error_message(code, why, sizeof(why));
        return fail(ERR_USAGE, "ssl.principal.mapping.rules: %s in '%.*s'", (const char *)why,
                    BYTES_ARG(pattern));
    }
    return OK;
}

static enum err parse_rules(struct bytes text, struct principal_rules *r)
{
    while ((text = bytes_trim(text)).len > 0) {
        if (text.at[0] == ',') {
            text = after(text, 1);
        } else if (r->count == RULES_MAX) {
            return fail(ERR_USAGE, "ssl.principal.mapping.rules has more than %d rules", RULES_MAX);
        } else {
            TRY(parse_rule(&text, &r->at[r->count++]));
        }
    }
    return OK;
}

enum err principal_rules_new(struct bytes text, struct principal_rules **out)
{
    struct principal_rules *r = mem_zalloc(1, sizeof(*r));

    if (r == NULL || (r->limits = pcre2_match_context_create(NULL)) == NULL) {
        mem_free(r);
        return fail(ERR_NOMEM, "out of memory for ssl.principal.mapping.rules");
    }
    (void)pcre2_set_match_limit(r->limits, MATCH_STEPS_MAX);
    (void)pcre2_set_heap_limit(r->limits, MATCH_HEAP_KIB);
    enum err e = parse_rules(text, r);
    if (e != OK) {
        principal_rules_free(r);
        return e;
    }
    *out = r;
    return OK;
}

void principal_rules_free(struct principal_rules *r)
{
    if (r == NULL) {
        return;
    }
    for (int i = 0; i < r->count; i++) {
        pcre2_code_free(r->at[i].pattern);
    }
    pcre2_match_context_free(r->limits);
    mem_free(r);
}

/* ---- applying ---- */

struct match {
    const struct rule *rule;
    pcre2_match_context *limits;
    pcre2_match_data *data;
    struct bytes subject;
};

/* Searches for the rule's pattern from position `from` on. Returns ERR_NOT_FOUND if there is no match. */
static enum err find(const struct match *m, size_t from, uint32_t options)
{
    int result = pcre2_match(m->rule->pattern, m->subject.at, m->subject.len, from, options,
                             m->data, m->limits);

    if (result < 0 && result != PCRE2_ERROR_NOMATCH) {
        return fail(ERR_USAGE, "ssl.principal.mapping.rules cannot be applied to the subject");
    }
    return result < 0 ? ERR_NOT_FOUND : OK;
}

static bool is_digit_at(struct bytes text, size_t i)
{
    return i < text.len && text.at[i] >= '0' && text.at[i] <= '9';
}

/* Parses the group reference at the start of *text, which follows a '$', and advances *text past it. Returns the group's number, or -1
 * if the pattern has no such group. */
static int take_group(const struct match *m, struct bytes *text)
{
    int groups = (int)pcre2_get_ovector_count(m->data), group = -1;
    ptrdiff_t brace = bytes_starts_with(*text, BYTES("{")) ? bytes_find(*text, '}') : -1;
    char name[GROUP_NAME_BYTES];
    size_t len = 0;

    if (brace > 0 &&
        bytes_to_cstr(bytes_slice(*text, 1, (size_t)brace - 1), name, sizeof(name)) == OK) {
        group = pcre2_substring_number_from_name(m->rule->pattern, (PCRE2_SPTR)name);
        len = group < 0 ? 0 : (size_t)brace + 1;
    }
    while (brace < 0 && is_digit_at(*text, len) &&
           MAX(group, 0) * 10 + text->at[len] - '0' < groups) {
        group = MAX(group, 0) * 10 + text->at[len++] - '0';
    }
    *text = after(*text, len);
    return MAX(group, -1);
}

static enum err add_replacement(const struct match *m, struct buf *out)
{
    const size_t *bounds = pcre2_get_ovector_pointer(m->data);
    struct bytes text = m->rule->replacement;

    while (text.len > 0) {
        uint8_t c = text.at[0];

        text = after(text, 1);
        int group = c == '$' ? take_group(m, &text) : -1;
        if (group >=
            0) { /* a group that did not match has bounds beyond the subject, and adds nothing */
            size_t from = bounds[2 * group];
            TRY(buf_add(out, bytes_slice(m->subject, from, bounds[2 * group + 1] - from)));
        } else if (c == '\\' && text.len > 0) {
            TRY(buf_add_u8(out, text.at[0]));
            text = after(text, 1);
        } else {
            TRY(buf_add_u8(out, c));
        }
    }
    return OK;
}

static enum err replace_all(const struct match *m, struct buf *out)
{
    const size_t *bounds = pcre2_get_ovector_pointer(m->data);
    size_t copied = 0, from = 0;
    enum err e = ERR_NOT_FOUND;

    while (from <= m->subject.len && (e = find(m, from, 0)) == OK) {
        TRY(buf_add(out, bytes_slice(m->subject, copied, bounds[0] - copied)));
        TRY(add_replacement(m, out));
        copied = bounds[1];
        from = MAX(bounds[1], MAX(bounds[0], from) + 1);
        while (from < m->subject.len && (m->subject.at[from] & 0xc0) == 0x80) {
            from++; /* advance to the start of a UTF-8 character */
        }
    }
    return e == OK || e == ERR_NOT_FOUND ? buf_add(out, after(m->subject, copied)) : e;
}

static void change_case(struct buf *text, size_t from, uint8_t letter_case)
{
    for (size_t i = from; i < text->len; i++) {
        uint8_t c = text->at[i];

        if (letter_case == 'L' && c >= 'A' && c <= 'Z') {
            text->at[i] = (uint8_t)(c - 'A' + 'a');
        } else if (letter_case == 'U' && c >= 'a' && c <= 'z') {
            text->at[i] = (uint8_t)(c - 'a' + 'A');
        }
    }
}

/* Applies one rule to the subject. Returns ERR_NOT_FOUND if the rule does not match. */
static enum err apply_rule(struct match *m, struct buf *out)
{
    size_t from = out->len;

    if (m->rule->pattern == NULL) {
        return buf_add(out, m->subject);
    }
    m->data = pcre2_match_data_create_from_pattern(m->rule->pattern, NULL);
    if (m->data == NULL) {
        return fail(ERR_NOMEM, "out of memory for ssl.principal.mapping.rules");
    }
    enum err e = find(m, 0, PCRE2_ANCHORED | PCRE2_ENDANCHORED);
    e = e == OK ? replace_all(m, out) : e;
    change_case(out, from, m->rule->letter_case);
    pcre2_match_data_free(m->data);
    return e;
}

enum err principal_rules_apply(const struct principal_rules *r, struct bytes subject,
                               struct buf *out)
{
    struct match m = {.limits = r->limits, .subject = subject.len > 0 ? subject : BYTES("")};

    TRY(buf_add(out, BYTES("User:")));
    for (int i = 0; i < r->count; i++) {
        m.rule = &r->at[i];
        enum err e = apply_rule(&m, out);
        if (e != ERR_NOT_FOUND) {
            return e;
        }
    }
    return fail(ERR_USAGE, "no rule of ssl.principal.mapping.rules matches the certificate");
}
