/* protocol/sigv4.c: builds the canonical request, and signs its hash with a key derived from the secret and the scope.
 *
 * libcurl has a signer too, but it signs the URL as given, and its results differ between versions.
 */
#include "protocol/sigv4.h"

#include "base/calendar.h"
#include "base/hex.h"
#include "base/percent.h"
#include "base/sort.h"

#include <stdlib.h>

#define ALGORITHM "AWS4-HMAC-SHA256"

enum { DATE_BYTES = 8 };

/* A text buffer that is allocated at its maximum length. If the allocation failed, `at` is NULL and appends do nothing. */
struct text {
    uint8_t *at;
    size_t len;
};

/* A field with its place in the request, which orders the values of a repeated header. */
struct ranked {
    struct sigv4_field field;
    uint32_t rank;
};

static void add(struct text *t, struct bytes more)
{
    if (t->at != NULL && more.len > 0) {
        memcpy(t->at + t->len, more.at, more.len);
        t->len += more.len;
    }
}

static void add_byte(struct text *t, uint8_t c)
{
    add(t, (struct bytes){&c, 1});
}

static struct bytes view(struct text t)
{
    return (struct bytes){t.at, t.len};
}

static struct bytes hex_of(struct arena *a, const struct crypto_digest *digest)
{
    char *text = arena_alloc(a, 2 * digest->len);

    return text == NULL ? BYTES_NULL : hex_encode((struct bytes){digest->at, digest->len}, text);
}

static enum err checked(const struct arena *a)
{
    return a->exhausted ? fail(ERR_NOMEM, "out of memory for the signature of a request") : OK;
}

struct bytes sigv4_encode(struct arena *a, struct bytes text, bool is_path)
{
    return percent_encode(a, text, is_path ? PERCENT_UNRESERVED "/" : PERCENT_UNRESERVED);
}

static int by_name_and_value(const void *a, const void *b)
{
    const struct sigv4_field *x = a, *y = b;
    int order = bytes_compare(x->name, y->name);

    return order != 0 ? order : bytes_compare(x->value, y->value);
}

struct bytes sigv4_query(struct arena *a, const struct sigv4_field *parameters, uint32_t count)
{
    struct sigv4_field *sorted = ARENA_ARRAY(a, struct sigv4_field, count);
    size_t len = 0;

    if (sorted == NULL) {
        return BYTES_NULL;
    }
    for (uint32_t i = 0; i < count; i++) {
        sorted[i].name = sigv4_encode(a, parameters[i].name, false);
        sorted[i].value = sigv4_encode(a, parameters[i].value, false);
        len += sorted[i].name.len + sorted[i].value.len + 2;
    }
    qsort(sorted, count, sizeof(*sorted), by_name_and_value);
    struct text t = {arena_alloc(a, len), 0};
    for (uint32_t i = 0; i < count; i++) {
        add(&t, bytes_of(i == 0 ? "" : "&"));
        add(&t, sorted[i].name);
        add_byte(&t, '=');
        add(&t, sorted[i].value);
    }
    return view(t);
}

struct bytes sigv4_time(struct arena *a, int64_t wall_ms)
{
    struct calendar_time t = calendar_from_ms(wall_ms);

    return arena_format(a, "%04d%02d%02dT%02d%02d%02dZ", t.year, t.month, t.day, t.hour, t.minute,
                        t.second);
}

enum err sigv4_hash(struct arena *a, struct bytes data, struct bytes *out)
{
    struct crypto_digest digest;

    TRY(crypto_hash(CRYPTO_SHA_256, data, &digest));
    *out = hex_of(a, &digest);
    return checked(a);
}

/* ---- headers ---- */

static struct bytes lower_case(struct arena *a, struct bytes name)
{
    struct text t = {arena_alloc(a, name.len), 0};

    for (size_t i = 0; i < name.len; i++) {
        add_byte(&t, name.at[i] >= 'A' && name.at[i] <= 'Z' ? name.at[i] | 0x20 : name.at[i]);
    }
    return view(t);
}

/* Trims the value, and reduces each run of blanks to one space. */
static void add_value(struct text *t, struct bytes value)
{
    bool after_blank = false;

    value = bytes_trim(value);
    for (size_t i = 0; i < value.len; i++) {
        bool is_blank = value.at[i] == ' ' || value.at[i] == '\t';
        if (!is_blank || !after_blank) {
            add_byte(t, is_blank ? ' ' : value.at[i]);
        }
        after_blank = is_blank;
    }
}

static int by_name_and_rank(const void *a, const void *b)
{
    const struct ranked *x = a, *y = b;
    int order = bytes_compare(x->field.name, y->field.name);

    return order != 0 ? order : COMPARE(x->rank, y->rank);
}

/* Sets `lines` to the canonical headers without the last newline, and `names` to the signed headers. */
static enum err canonical_headers(struct arena *a, const struct sigv4_request *r,
                                  struct text *lines, struct text *names)
{
    struct ranked *sorted = ARENA_ARRAY(a, struct ranked, r->header_count);
    size_t len = 0;

    if (sorted == NULL) {
        return checked(a);
    }
    for (uint32_t i = 0; i < r->header_count; i++) {
        sorted[i] = (struct ranked){{lower_case(a, r->headers[i].name), r->headers[i].value}, i};
        len += r->headers[i].name.len + r->headers[i].value.len + 2;
    }
    qsort(sorted, r->header_count, sizeof(*sorted), by_name_and_rank);
    *lines = (struct text){arena_alloc(a, len), 0};
    *names = (struct text){arena_alloc(a, len), 0};
    for (uint32_t i = 0; i < r->header_count; i++) {
        if (i > 0 && bytes_equal(sorted[i].field.name, sorted[i - 1].field.name)) {
            add_byte(lines, ',');
        } else {
            add(names, bytes_of(i == 0 ? "" : ";"));
            add(names, sorted[i].field.name);
            add(lines, bytes_of(i == 0 ? "" : "\n"));
            add(lines, sorted[i].field.name);
            add_byte(lines, ':');
        }
        add_value(lines, sorted[i].field.value);
    }
    return checked(a);
}

/* ---- signatures ---- */

static struct bytes joined(struct arena *a, const struct bytes *parts, size_t count,
                           uint8_t separator)
{
    size_t len = count;

    for (size_t i = 0; i < count; i++) {
        len += parts[i].len;
    }
    struct text t = {arena_alloc(a, len), 0};
    for (size_t i = 0; i < count; i++) {
        add(&t, (struct bytes){&separator, i > 0});
        add(&t, parts[i]);
    }
    return view(t);
}

struct signature {
    struct bytes scope, names, hex;
};

#define SCOPE_OF(r)                                                                             \
    {                                                                                           \
        bytes_slice((r)->time, 0, DATE_BYTES), (r)->region, (r)->service, BYTES("aws4_request") \
    }

enum err sigv4_signing_key(struct arena *a, const struct sigv4_request *r, struct bytes secret,
                           struct crypto_digest *out)
{
    const struct bytes scope[] = SCOPE_OF(r);
    struct text first_key = {arena_alloc(a, secret.len + strlen("AWS4")), 0};

    add(&first_key, BYTES("AWS4"));
    add(&first_key, secret);
    struct bytes key = view(first_key);
    for (size_t i = 0; i < COUNT_OF(scope); i++) {
        struct crypto_digest next;

        TRY(crypto_hmac(CRYPTO_SHA_256, key, scope[i], &next));
        *out = next;
        key = crypto_digest_view(out);
    }
    return checked(a);
}

static enum err sign(struct arena *a, const struct sigv4_request *r,
                     const struct crypto_digest *key, struct signature *out)
{
    const struct bytes scope[] = SCOPE_OF(r);
    struct text lines = {0}, names = {0};
    struct crypto_digest signature;
    struct bytes hash;

    TRY(canonical_headers(a, r, &lines, &names));
    const struct bytes canonical[] = {r->method, r->path,     r->query,       view(lines),
                                      BYTES(""), view(names), r->payload_hash};
    TRY(sigv4_hash(a, joined(a, canonical, COUNT_OF(canonical), '\n'), &hash));
    out->names = view(names);
    out->scope = joined(a, scope, COUNT_OF(scope), '/');
    const struct bytes to_sign[] = {BYTES(ALGORITHM), r->time, out->scope, hash};

    TRY(crypto_hmac(CRYPTO_SHA_256, crypto_digest_view(key),
                    joined(a, to_sign, COUNT_OF(to_sign), '\n'), &signature));
    out->hex = hex_of(a, &signature);
    return checked(a);
}

enum err sigv4_signature_by_key(struct arena *a, const struct sigv4_request *r,
                                const struct crypto_digest *key, struct bytes *out)
{
    struct signature s;

    TRY(sign(a, r, key, &s));
    *out = s.hex;
    return OK;
}

enum err sigv4_signature(struct arena *a, const struct sigv4_request *r, struct bytes secret,
                         struct bytes *out)
{
    struct crypto_digest key;

    TRY(sigv4_signing_key(a, r, secret, &key));
    return sigv4_signature_by_key(a, r, &key, out);
}

enum err sigv4_authorization(struct arena *a, const struct sigv4_request *r, struct bytes key_id,
                             struct bytes secret, struct bytes *out)
{
    struct crypto_digest key;
    struct signature s;

    TRY(sigv4_signing_key(a, r, secret, &key));
    TRY(sign(a, r, &key, &s));
    *out =
        arena_format(a, ALGORITHM " Credential=%.*s/%.*s, SignedHeaders=%.*s, Signature=%.*s",
                     BYTES_ARG(key_id), BYTES_ARG(s.scope), BYTES_ARG(s.names), BYTES_ARG(s.hex));
    return checked(a);
}
