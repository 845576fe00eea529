/* broker/security/kerberos_names.c: parses and applies the rules, with PCRE2 in place of Java's regular expressions.
 *
 * A principal with an escaped character is refused. Otherwise "ann\@HOME@OTHER" could be split in the wrong place.
 */
#include "broker/security/kerberos_names.h"

#include "protocol/sasl/mechanism.h"

#define PCRE2_CODE_UNIT_WIDTH 8
#include <pcre2.h>

enum { NAME_BYTES_MAX = 1024, COMPONENTS_MAX = 2 };

struct rule {
    struct rule *next;
    int64_t components; /* 0 for the rule DEFAULT */
    struct bytes format, replacement;
    pcre2_code *match, *pattern; /* may be NULL */
    bool replaces_all, to_lower, to_upper;
};

struct kerberos_names {
    struct rule *rules;
    struct bytes default_realm;
};

static bool take(struct bytes *text, const char *prefix)
{
    bool found = bytes_starts_with(*text, bytes_of(prefix));

    *text = bytes_slice(*text, found ? strlen(prefix) : 0, text->len);
    return found;
}

static bool compile(struct bytes text, uint32_t options, pcre2_code **out)
{
    PCRE2_SIZE at;
    int code;

    *out = text.at == NULL ? NULL : pcre2_compile(text.at, text.len, options, &code, &at, NULL);
    return *out != NULL;
}

static bool format_is_valid(const struct rule *r)
{
    for (size_t i = 0; i < r->format.len; i++) {
        if (r->format.at[i] == '$' && (i + 1 == r->format.len || r->format.at[i + 1] < '0' ||
                                       r->format.at[i + 1] > '0' + r->components)) {
            return false;
        }
    }
    return true;
}

static bool parse_rule(struct bytes text, struct rule *r)
{
    if (bytes_equal(text, BYTES("DEFAULT"))) {
        return true;
    }
    if (!take(&text, "RULE:[") || bytes_to_i64(sasl_take_field(&text, ':'), &r->components) != OK ||
        r->components < 1 || r->components > 9) {
        return false;
    }
    r->format = sasl_take_field(&text, ']');
    if (take(&text, "(") &&
        !compile(sasl_take_field(&text, ')'), PCRE2_ANCHORED | PCRE2_ENDANCHORED, &r->match)) {
        return false;
    }
    if (take(&text, "s/")) {
        if (!compile(sasl_take_field(&text, '/'), 0, &r->pattern)) {
            return false;
        }
        r->replacement = sasl_take_field(&text, '/');
        r->replaces_all = take(&text, "g");
    }
    (void)take(&text, "/");
    r->to_lower = take(&text, "L");
    r->to_upper = !r->to_lower && take(&text, "U");
    return text.at != NULL && text.len == 0 && format_is_valid(r);
}

enum err kerberos_names_new(struct arena *a, struct bytes rules, struct bytes default_realm,
                            struct kerberos_names **out)
{
    struct kerberos_names *names = *out = ARENA_NEW(a, struct kerberos_names);

    if (names == NULL) {
        return fail(ERR_NOMEM, "out of memory for the Kerberos rules");
    }
    names->default_realm = default_realm;
    for (struct rule **link = &names->rules; rules.at != NULL;) {
        struct bytes text = bytes_trim(sasl_take_field(&rules, ','));
        if (text.len == 0) {
            continue;
        }
        *link = ARENA_NEW(a, struct rule);
        if (*link == NULL) {
            return fail(ERR_NOMEM, "out of memory for the Kerberos rules");
        }
        if (!parse_rule(text, *link)) {
            return fail(ERR_USAGE,
                        "sasl.kerberos.principal.to.local.rules: '%.*s' is neither DEFAULT nor a "
                        "rule like RULE:[1:$1@$0](.*@EXAMPLE.COM)s/@.*//",
                        BYTES_ARG(text));
        }
        link = &(*link)->next;
    }
    return OK;
}

void kerberos_names_free(struct kerberos_names *names)
{
    for (struct rule *r = names == NULL ? NULL : names->rules; r != NULL; r = r->next) {
        pcre2_code_free(r->match);
        pcre2_code_free(r->pattern);
    }
}

/* ---- mapping ---- */

static enum err expand_format(const struct rule *r, const struct bytes *parts, struct buf *to)
{
    for (size_t i = 0; i < r->format.len; i++) {
        TRY(r->format.at[i] == '$' ? buf_add(to, parts[r->format.at[++i] - '0'])
                                   : buf_add_u8(to, r->format.at[i]));
    }
    return OK;
}

/* Applies the rule to `base`, and writes the result to `to`, which has room for NAME_BYTES_MAX bytes. Returns ERR_NOT_FOUND if the
 * rule does not apply. */
static enum err rewrite(const struct rule *r, struct bytes base, uint8_t *to, size_t *len)
{
    pcre2_match_data *data = pcre2_match_data_create(1, NULL);
    int result = data == NULL ? PCRE2_ERROR_NOMEMORY : 0;

    if (result == 0 && r->match != NULL) {
        result = pcre2_match(r->match, base.at, base.len, 0, 0, data, NULL);
    }
    pcre2_match_data_free(data);
    if (result == PCRE2_ERROR_NOMATCH) {
        return ERR_NOT_FOUND;
    }
    if (result >= 0 && r->pattern != NULL) {
        uint32_t options = PCRE2_SUBSTITUTE_EXTENDED | PCRE2_SUBSTITUTE_UNSET_EMPTY |
                           (r->replaces_all ? PCRE2_SUBSTITUTE_GLOBAL : 0);
        *len = NAME_BYTES_MAX;
        result = pcre2_substitute(r->pattern, base.at, base.len, 0, options, NULL, NULL,
                                  r->replacement.at, r->replacement.len, to, len);
    } else {
        memcpy(to, base.at, base.len);
        *len = base.len;
    }
    return result >= 0 ? OK : fail(ERR_USAGE, "a Kerberos name rule cannot be applied");
}

static enum err apply(const struct rule *r, const struct bytes *parts, struct arena *a,
                      struct bytes *out)
{
    uint8_t name[NAME_BYTES_MAX];
    struct buf base;
    size_t len = 0;

    buf_init(&base, NAME_BYTES_MAX);
    enum err e = expand_format(r, parts, &base);
    e = e != OK ? e : rewrite(r, base.len == 0 ? BYTES("") : buf_view(&base), name, &len);
    buf_deinit(&base);
    TRY(e);
    for (size_t i = 0; i < len; i++) {
        bool is_letter = (name[i] | 0x20) >= 'a' && (name[i] | 0x20) <= 'z';
        name[i] = is_letter && r->to_lower   ? name[i] | 0x20
                  : is_letter && r->to_upper ? name[i] & 0xdf
                                             : name[i];
    }
    *out = arena_copy(a, (struct bytes){name, len});
    return out->at == NULL ? fail(ERR_NOMEM, "out of memory for a name") : OK;
}

enum err kerberos_names_map(const struct kerberos_names *names, struct bytes principal,
                            struct arena *a, struct bytes *out)
{
    struct bytes realm = principal, host = sasl_take_field(&realm, '@');
    struct bytes first = sasl_take_field(&host, '/');
    const struct bytes parts[1 + COMPONENTS_MAX] = {realm, first, host};
    enum err e = ERR_NOT_FOUND;

    if (realm.len == 0 || bytes_find(principal, '\\') >= 0 || bytes_find(host, '/') >= 0) {
        return fail(ERR_USAGE, "the Kerberos principal is not NAME@REALM or NAME/HOST@REALM");
    }
    for (const struct rule *r = names->rules; r != NULL && e == ERR_NOT_FOUND; r = r->next) {
        if (r->components == 0 && bytes_equal(realm, names->default_realm)) {
            *out = first;
            e = OK;
        } else if (r->components == (host.at == NULL ? 1 : 2)) {
            e = apply(r, parts, a, out);
        }
    }
    if (e == ERR_NOT_FOUND ||
        (e == OK && (out->len == 0 || bytes_find(*out, '/') >= 0 || bytes_find(*out, '@') >= 0))) {
        return fail(ERR_USAGE,
                    "sasl.kerberos.principal.to.local.rules gives the principal no "
                    "simple name");
    }
    return e;
}
