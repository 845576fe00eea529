/* protocol/sasl/jaas.c: a tokenizer and two small grammars.
 *
 * Quoting, escapes and comments follow java.io.StreamTokenizer, which both of Java's parsers use. An unquoted value may contain
 * more characters than Java allows. Java expands ${property} in files; that is refused here, so that the placeholder cannot
 * become a password.
 */
#include "protocol/sasl/jaas.h"

#include "base/text.h"

enum token { TOKEN_END = 0, TOKEN_WORD = 'w', TOKEN_BAD = '!' }; /* or a PUNCTUATION character */
#define PUNCTUATION "=;{}"

struct parser {
    struct arena *arena;
    struct bytes text;
    size_t at;
    bool is_file;
    int token;
    struct bytes word; /* if the token is TOKEN_WORD */
};

static bool is_one_of(uint8_t c, const char *set)
{
    return c != 0 && strchr(set, c) != NULL;
}

static bool looking_at(const struct parser *p, struct bytes start)
{
    return bytes_starts_with(bytes_slice(p->text, p->at, p->text.len), start);
}

static void skip_past(struct parser *p, struct bytes end)
{
    while (p->at < p->text.len && !looking_at(p, end)) {
        p->at++;
    }
    p->at = MIN(p->at + end.len, p->text.len);
}

static void skip_blanks(struct parser *p)
{
    while (p->at < p->text.len) {
        if (p->text.at[p->at] <= ' ') {
            p->at++;
        } else if (looking_at(p, BYTES("/*"))) {
            p->at += 2;
            skip_past(p, BYTES("*/"));
        } else if (looking_at(p, BYTES("//"))) {
            skip_past(p, BYTES("\n"));
        } else {
            break;
        }
    }
}

/* Reads what follows a backslash, and returns how many bytes it wrote. */
static size_t unescape(struct bytes text, size_t *at, uint8_t *to)
{
    static const char letters[] = "abfnrtv", controls[] = "\a\b\f\n\r\t\v";
    uint8_t c = text.at[(*at)++];

    if (c < '0' || c > '7') {
        *to = is_one_of(c, letters) ? (uint8_t)controls[strchr(letters, c) - letters] : c;
        return 1;
    }
    uint32_t code = c - (uint32_t)'0';
    for (int more = c <= '3' ? 2 : 1;
         more > 0 && *at < text.len && text.at[*at] >= '0' && text.at[*at] <= '7'; more--) {
        code = code * 8 + (text.at[(*at)++] - (uint32_t)'0');
    }
    if (code < 0x80) {
        *to = (uint8_t)code;
        return 1;
    }
    to[0] = (uint8_t)(0xc0 | code >> 6);
    to[1] = (uint8_t)(0x80 | (code & 0x3f));
    return 2;
}

static int read_quoted(struct parser *p)
{
    uint8_t quote = p->text.at[p->at++];
    size_t end = p->at, len = 0;

    while (end < p->text.len && p->text.at[end] != quote && p->text.at[end] != '\n') {
        end += p->text.at[end] == '\\' ? 2 : 1;
    }
    if (end >= p->text.len || p->text.at[end] != quote) {
        return TOKEN_BAD;
    }
    uint8_t *to = arena_alloc(p->arena, end - p->at + 1);
    if (to == NULL) {
        return TOKEN_BAD;
    }
    while (p->at < end) {
        uint8_t c = p->text.at[p->at++];
        if (c == '\\') {
            len += unescape(bytes_slice(p->text, 0, end), &p->at, to + len);
        } else {
            to[len++] = c;
        }
    }
    p->at++;
    p->word = (struct bytes){to, len};
    return TOKEN_WORD;
}

static int read_word(struct parser *p)
{
    size_t from = p->at;

    while (p->at < p->text.len && p->text.at[p->at] > ' ' &&
           !is_one_of(p->text.at[p->at], PUNCTUATION "\"'") && !looking_at(p, BYTES("//")) &&
           !looking_at(p, BYTES("/*"))) {
        p->at++;
    }
    uint8_t *to = arena_alloc(p->arena, p->at - from + 1);
    if (to == NULL) {
        return TOKEN_BAD;
    }
    memcpy(to, p->text.at + from, p->at - from);
    p->word = (struct bytes){to, p->at - from};
    return TOKEN_WORD;
}

static void advance(struct parser *p)
{
    skip_blanks(p);
    if (p->at == p->text.len) {
        p->token = TOKEN_END;
    } else if (is_one_of(p->text.at[p->at], PUNCTUATION)) {
        p->token = p->text.at[p->at++];
    } else {
        p->token = is_one_of(p->text.at[p->at], "\"'") ? read_quoted(p) : read_word(p);
    }
}

static enum err syntax_error(const struct parser *p, const char *what)
{
    int line = 1;

    if (p->arena->exhausted) {
        return fail(ERR_NOMEM, "the JAAS configuration is too large");
    }
    for (size_t i = 0; i < p->at; i++) {
        line += p->text.at[i] == '\n';
    }
    return fail(ERR_USAGE, "JAAS line %d: %s", line,
                p->token == TOKEN_BAD ? "a quoted value has no closing quote" : what);
}

/* Consumes the next token if it is `token`, and stores its text in *word unless `word` is NULL. Fails with the message
 * `otherwise` for any other token. */
static enum err expect(struct parser *p, int token, struct bytes *word, const char *otherwise)
{
    if (p->token != token) {
        return syntax_error(p, otherwise);
    }
    if (word != NULL) {
        *word = p->word;
    }
    advance(p);
    return OK;
}

static bool is_control_flag(struct bytes word)
{
    static const char *const flags[] = {"required", "requisite", "sufficient", "optional"};

    for (size_t i = 0; i < COUNT_OF(flags); i++) {
        if (bytes_equal_ignoring_case(word, bytes_of(flags[i]))) {
            return true;
        }
    }
    return false;
}

static enum err parse_option(struct parser *p, struct jaas_module *m)
{
    struct jaas_option *o = ARENA_NEW(p->arena, struct jaas_option);

    if (o == NULL) {
        return syntax_error(p, "");
    }
    TRY(expect(p, TOKEN_WORD, &o->name, "expected an option, or a semicolon to end the entry"));
    TRY(expect(p, '=', NULL, "expected '=' after an option's name; is a semicolon missing?"));
    if (p->token == TOKEN_WORD && p->is_file && memmem(p->word.at, p->word.len, "${", 2) != NULL) {
        return syntax_error(p, "Java properties such as ${name} are not expanded; write the value");
    }
    TRY(expect(p, TOKEN_WORD, &o->value, "expected a value after '='"));
    o->next = m->options;
    m->options = o;
    return OK;
}

static enum err parse_module(struct parser *p, struct jaas_module **out)
{
    struct jaas_module *m = ARENA_NEW(p->arena, struct jaas_module);

    if (m == NULL) {
        return fail(ERR_NOMEM, "the JAAS configuration is too large");
    }
    TRY(expect(p, TOKEN_WORD, &m->class_name, "expected the class name of a login module"));
    if (p->token != TOKEN_WORD || !is_control_flag(p->word)) {
        return syntax_error(p,
                            "expected required, requisite, sufficient or optional after the "
                            "class name");
    }
    advance(p);
    while (p->token != ';') {
        TRY(parse_option(p, m));
    }
    advance(p);
    *out = m;
    return OK;
}

enum err jaas_parse_line(struct arena *a, struct bytes text, const struct jaas_module **out)
{
    struct parser p = {.arena = a, .text = text};
    struct jaas_module *m = NULL;

    advance(&p);
    TRY(parse_module(&p, &m));
    *out = m;
    return expect(&p, TOKEN_END, NULL, "only one login module is allowed here");
}

static enum err parse_section(struct parser *p, const struct jaas_module **first)
{
    TRY(expect(p, '{', NULL, "expected '{' after the section's name"));
    for (const struct jaas_module **link = first; p->token != '}';) {
        struct jaas_module *m = NULL;
        TRY(parse_module(p, &m));
        *link = m;
        link = &m->next;
    }
    advance(p);
    return expect(p, ';', NULL, "expected a semicolon after '}'");
}

enum err jaas_parse_file(struct arena *a, struct bytes text, struct bytes section,
                         const struct jaas_module **out)
{
    struct parser p = {.arena = a, .text = text_without_mark(text), .is_file = true};

    *out = NULL;
    advance(&p);
    while (p.token != TOKEN_END) {
        const struct jaas_module *modules = NULL;
        struct bytes name = BYTES_NULL;

        TRY(expect(&p, TOKEN_WORD, &name, "expected the name of a section, such as KafkaServer"));
        if (*out != NULL && bytes_equal(name, section)) {
            return syntax_error(&p, "this section appears twice");
        }
        TRY(parse_section(&p, &modules));
        if (bytes_equal(name, section)) {
            *out = modules;
        }
    }
    return OK;
}

const struct jaas_module *jaas_find(const struct jaas_module *list, const char *class_name)
{
    while (list != NULL && !bytes_equal(list->class_name, bytes_of(class_name))) {
        list = list->next;
    }
    return list;
}

struct bytes jaas_option(const struct jaas_module *module, const char *name)
{
    for (const struct jaas_option *o = module == NULL ? NULL : module->options; o != NULL;
         o = o->next) {
        if (bytes_equal(o->name, bytes_of(name))) {
            return o->value;
        }
    }
    return BYTES_NULL;
}

bool jaas_flag(const struct jaas_module *module, const char *name)
{
    return bytes_equal_ignoring_case(jaas_option(module, name), BYTES("true"));
}
