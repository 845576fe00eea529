/* protocol/record_filter.c: parses and evaluates filters.
 *
 * A recursive-descent parser builds a tree in a fixed array. The limits on comparisons and nesting bound both the array and
 * the recursion.
 */
#include "protocol/record_filter.h"

#include "base/mem.h"

enum node_kind { NODE_OR, NODE_AND, NODE_EQUAL, NODE_MATCHES, NODE_EXISTS };

struct node {
    enum node_kind kind;
    bool negated;
    int left, right;     /* operands of NODE_OR and NODE_AND */
    struct bytes header; /* the header to compare; null: compare the record's key */
    struct bytes text;
};

struct record_filter {
    struct node nodes[2 * RECORD_FILTER_COMPARISONS_MAX];
    int node_count, root;
    size_t text_bytes;
    uint8_t texts[]; /* names and texts without their quotes */
};

struct parser {
    struct record_filter *filter;
    struct bytes text;
    size_t at;
    int depth, comparisons, words;
};

/* ---- parsing ---- */

static bool is_word_byte(uint8_t c)
{
    return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') ||
           (c != 0 && strchr("_-.:/*#", c) != NULL);
}

/* The rest of the text after any blanks. */
static struct bytes rest(struct parser *p)
{
    while (p->at < p->text.len && bytes_trim(bytes_slice(p->text, p->at, 1)).len == 0) {
        p->at++;
    }
    return bytes_slice(p->text, p->at, p->text.len);
}

static struct bytes next_word(struct parser *p)
{
    struct bytes text = rest(p);
    size_t len = 0;

    while (len < text.len && is_word_byte(text.at[len])) {
        len++;
    }
    return bytes_slice(text, 0, len);
}

static bool take_keyword(struct parser *p, struct bytes keyword)
{
    bool found = bytes_equal_ignoring_case(next_word(p), keyword);

    p->at += found ? keyword.len : 0;
    return found;
}

static bool take_symbol(struct parser *p, struct bytes symbol)
{
    bool found = bytes_starts_with(rest(p), symbol);

    p->at += found ? symbol.len : 0;
    return found;
}

static enum err expected(struct parser *p, const char *what)
{
    if (rest(p).len == 0) {
        return fail(ERR_USAGE, "expected %s at the end of the filter", what);
    }
    return fail(ERR_USAGE, "expected %s at position %zu of the filter", what, p->at + 1);
}

static enum err parse_text(struct parser *p, const char *what, struct bytes *out)
{
    uint8_t *to = p->filter->texts + p->filter->text_bytes;
    size_t len = 0;

    if (take_symbol(p, BYTES("'"))) {
        for (;; p->at++) {
            struct bytes next = bytes_slice(p->text, p->at, 2);

            if (next.len == 0) {
                return expected(p, "a closing quote");
            }
            if (bytes_equal(next, BYTES("''"))) {
                p->at++;
            } else if (next.at[0] == '\'') {
                break;
            }
            to[len++] = next.at[0];
        }
        p->at++;
    } else {
        struct bytes word = next_word(p);

        if (word.len == 0) {
            return expected(p, what);
        }
        len = word.len;
        memcpy(to, word.at, len);
        p->at += len;
    }
    p->filter->text_bytes += len;
    *out = (struct bytes){to, len};
    return OK;
}

static int add_node(struct parser *p, struct node node)
{
    ASSERT((size_t)p->filter->node_count < COUNT_OF(p->filter->nodes));
    p->filter->nodes[p->filter->node_count] = node;
    return p->filter->node_count++;
}

static enum err parse_comparison(struct parser *p, int *out)
{
    const struct bytes prefix = BYTES("header.");
    struct node node = {.kind = NODE_EQUAL};

    if (++p->comparisons > RECORD_FILTER_COMPARISONS_MAX) {
        return fail(ERR_USAGE, "a filter may have at most %d comparisons",
                    RECORD_FILTER_COMPARISONS_MAX);
    }
    if (bytes_equal_ignoring_case(bytes_slice(rest(p), 0, prefix.len), prefix)) {
        p->at += prefix.len;
        TRY(parse_text(p, "the name of a header", &node.header));
    } else if (!take_keyword(p, BYTES("key"))) {
        return expected(p, "'key', 'header.NAME', 'not' or '('");
    }
    if (take_keyword(p, BYTES("exists"))) {
        node.kind = NODE_EXISTS;
    } else if (take_keyword(p, BYTES("matches"))) {
        node.kind = NODE_MATCHES;
    } else if (take_symbol(p, BYTES("!="))) {
        node.negated = true;
    } else if (!take_symbol(p, BYTES("="))) {
        return expected(p, "'=', '!=', 'matches' or 'exists'");
    }
    if (node.kind != NODE_EXISTS) {
        TRY(parse_text(p, "a word or a text in single quotes", &node.text));
    }
    for (size_t i = 0; node.kind == NODE_MATCHES && i < node.text.len; i++) {
        p->words += i == 0 || node.text.at[i] == '.';
    }
    if (p->words > RECORD_FILTER_WORDS_MAX) {
        return fail(ERR_USAGE, "the patterns of a filter may have at most %d words",
                    RECORD_FILTER_WORDS_MAX);
    }
    *out = add_node(p, node);
    return OK;
}

static enum err parse_list(struct parser *p, enum node_kind kind, int *out);

static enum err parse_factor(struct parser *p, int *out)
{
    bool negates = take_keyword(p, BYTES("not"));

    if (!negates && !take_symbol(p, BYTES("("))) {
        return parse_comparison(p, out);
    }
    if (++p->depth > RECORD_FILTER_DEPTH_MAX) {
        return fail(ERR_USAGE, "a filter may be nested at most %d levels deep",
                    RECORD_FILTER_DEPTH_MAX);
    }
    TRY(negates ? parse_factor(p, out) : parse_list(p, NODE_OR, out));
    if (negates) {
        p->filter->nodes[*out].negated = !p->filter->nodes[*out].negated;
    } else if (!take_symbol(p, BYTES(")"))) {
        return expected(p, "'and', 'or' or ')'");
    }
    p->depth--;
    return OK;
}

/* Parses operands joined by `or`, or by `and`, which binds more tightly. */
static enum err parse_list(struct parser *p, enum node_kind kind, int *out)
{
    *out = -1;
    do {
        int operand = -1;

        TRY(kind == NODE_OR ? parse_list(p, NODE_AND, &operand) : parse_factor(p, &operand));
        *out = *out < 0 ? operand
                        : add_node(p, (struct node){.kind = kind, .left = *out, .right = operand});
    } while (take_keyword(p, kind == NODE_OR ? BYTES("or") : BYTES("and")));
    return OK;
}

enum err record_filter_parse(struct bytes text, struct record_filter **out)
{
    if (text.len > RECORD_FILTER_BYTES_MAX) {
        return fail(ERR_USAGE, "a filter may be at most %d bytes long", RECORD_FILTER_BYTES_MAX);
    }
    struct parser p = {.filter = mem_zalloc(1, sizeof(*p.filter) + text.len), .text = text};

    if (p.filter == NULL) {
        return fail(ERR_NOMEM, "out of memory for a filter");
    }
    enum err e = parse_list(&p, NODE_OR, &p.filter->root);

    if (e == OK && rest(&p).len > 0) {
        e = expected(&p, "'and' or 'or'");
    }
    if (e != OK) {
        mem_free(p.filter);
        return e;
    }
    *out = p.filter;
    return OK;
}

void record_filter_free(struct record_filter *f)
{
    mem_free(f);
}

/* ---- evaluation ---- */

/* Returns the dot-separated word that starts at `at`. The next word starts one byte after its end. If `at` is greater than text.len,
 * no word is left. */
static struct bytes word_at(struct bytes text, size_t at)
{
    struct bytes word = bytes_slice(text, at, text.len);
    ptrdiff_t dot = word.len == 0 ? -1 : bytes_find(word, '.');

    return dot < 0 ? word : bytes_slice(word, 0, (size_t)dot);
}

/* On a mismatch, backtracks only to the most recent `#`, so the cost is at most the product of the two lengths. */
static bool pattern_matches(struct bytes pattern, struct bytes text)
{
    size_t in_pattern = pattern.len == 0 ? 1 : 0, in_text = text.len == 0 ? 1 : 0;
    size_t retry_pattern = SIZE_MAX, retry_text = 0;

    while (in_pattern <= pattern.len || in_text <= text.len) {
        struct bytes wanted = word_at(pattern, in_pattern), word = word_at(text, in_text);

        if (bytes_equal(wanted, BYTES("#"))) {
            in_pattern += wanted.len + 1;
            retry_pattern = in_pattern;
            retry_text = in_text;
        } else if (in_pattern <= pattern.len && in_text <= text.len &&
                   (bytes_equal(wanted, BYTES("*")) || bytes_equal(wanted, word))) {
            in_pattern += wanted.len + 1;
            in_text += word.len + 1;
        } else if (retry_pattern != SIZE_MAX && retry_text <= text.len) {
            retry_text += word_at(text, retry_text).len + 1;
            in_pattern = retry_pattern;
            in_text = retry_text;
        } else {
            return false;
        }
    }
    return true;
}

/* Returns false if the record does not have the field. A header may exist with a null value. */
static bool field_of(const struct node *node, const struct record *r, struct bytes *value)
{
    struct bytes headers = r->headers;
    struct record_header header;
    bool found = false;

    if (node->header.at == NULL) {
        *value = r->key;
        return r->key.at != NULL;
    }
    while (record_header_next(&headers, &header)) {
        if (bytes_equal(header.key, node->header)) {
            *value = header.value;
            found = true;
        }
    }
    return found;
}

static bool evaluate(const struct record_filter *f, int index, const struct record *r)
{
    const struct node *node = &f->nodes[index];
    struct bytes value = BYTES_NULL;
    bool result = false;

    switch (node->kind) {
    case NODE_OR:
        result = evaluate(f, node->left, r) || evaluate(f, node->right, r);
        break;
    case NODE_AND:
        result = evaluate(f, node->left, r) && evaluate(f, node->right, r);
        break;
    case NODE_EQUAL:
        result = field_of(node, r, &value) && value.at != NULL && bytes_equal(value, node->text);
        break;
    case NODE_MATCHES:
        result =
            field_of(node, r, &value) && value.at != NULL && pattern_matches(node->text, value);
        break;
    case NODE_EXISTS:
        result = field_of(node, r, &value);
        break;
    }
    return result != node->negated;
}

bool record_filter_matches(const struct record_filter *f, const struct record *r)
{
    return evaluate(f, f->root, r);
}
