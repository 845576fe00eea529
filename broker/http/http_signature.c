/* broker/http/http_signature.c: parses the two forms of a signature, and collects what it covers for protocol/sigv4.h.
 *
 * BODY     The hash of the body is always computed. The client's X-Amz-Content-Sha256 counts only if it says UNSIGNED-PAYLOAD.
 */
#include "broker/http/http_signature.h"

#include "base/calendar.h"
#include "base/percent.h"

#define ALGORITHM BYTES("AWS4-HMAC-SHA256")

enum { DATE_BYTES = 8, TIME_BYTES = 16, PARAMETERS_MAX = 512 };

static enum err checked(const struct arena *a)
{
    return a->exhausted ? fail(ERR_NOMEM, "out of memory for a signature") : OK;
}

bool http_signature_is_name(struct bytes text)
{
    for (size_t i = 0; i < text.len; i++) {
        uint8_t c = text.at[i];

        if ((c < '0' || c > '9') && ((c | 0x20) < 'a' || (c | 0x20) > 'z') && c != '-' &&
            c != '_') {
            return false;
        }
    }
    return text.len > 0 && text.len <= HTTP_SIGNATURE_NAME_BYTES_MAX;
}

/* ---- the query ---- */

/* Decodes '+' as a space, like the parser of forms. */
static struct bytes decoded(struct arena *a, struct bytes text)
{
    return percent_decode(a, text, PERCENT_PLUS_IS_SPACE);
}

struct query {
    struct sigv4_field *fields;
    uint32_t count;
    struct bytes signature; /* kept apart from the query's other fields */
};

static enum err read_query(struct arena *a, struct bytes text, struct query *out)
{
    out->fields = ARENA_ARRAY(a, struct sigv4_field, MIN(text.len, (size_t)PARAMETERS_MAX));
    while (out->fields != NULL && text.len > 0) {
        struct bytes value = bytes_take_until(&text, '&');

        if (value.len == 0) {
            continue;
        }
        if (out->count == PARAMETERS_MAX) {
            return fail(ERR_MALFORMED, "the query has more than %d parameters", PARAMETERS_MAX);
        }
        struct bytes name = decoded(a, bytes_take_until(&value, '='));
        if (bytes_equal(name, BYTES("X-Amz-Signature"))) {
            out->signature = decoded(a, value);
        } else {
            out->fields[out->count++] = (struct sigv4_field){name, decoded(a, value)};
        }
    }
    return checked(a);
}

static struct bytes parameter(const struct query *q, const char *name)
{
    for (uint32_t i = 0; i < q->count; i++) {
        if (bytes_equal(q->fields[i].name, bytes_of(name))) {
            return q->fields[i].value;
        }
    }
    return BYTES_NULL;
}

/* ---- reading ---- */

/* Returns a part of "ALGORITHM Credential=..., SignedHeaders=..., Signature=...", or null. */
static struct bytes part_of(struct bytes authorization, const char *name)
{
    (void)bytes_take_until(&authorization, ' ');
    while (authorization.len > 0) {
        struct bytes part = bytes_trim(bytes_take_until(&authorization, ','));

        if (bytes_equal(bytes_take_until(&part, '='), bytes_of(name))) {
            return part;
        }
    }
    return BYTES_NULL;
}

/* Parses a decimal number at position `from`. Returns -1 if a character is not a digit. */
static int digits_at(struct bytes text, size_t from, size_t count)
{
    int value = 0;

    for (size_t i = from; i < from + count; i++) {
        if (text.at[i] < '0' || text.at[i] > '9') {
            return -1;
        }
        value = value * 10 + (text.at[i] - '0');
    }
    return value;
}

static enum err read_time(struct http_signature *s)
{
    struct bytes t = s->time;

    if (t.len != TIME_BYTES || t.at[DATE_BYTES] != 'T' || t.at[TIME_BYTES - 1] != 'Z' ||
        digits_at(t, 0, DATE_BYTES) < 0 || digits_at(t, DATE_BYTES + 1, 6) < 0) {
        return fail(ERR_MALFORMED, "X-Amz-Date must be a time such as 20260131T235959Z");
    }
    s->time_ms = calendar_to_ms((struct calendar_time){.year = digits_at(t, 0, 4),
                                                       .month = digits_at(t, 4, 2),
                                                       .day = digits_at(t, 6, 2),
                                                       .hour = digits_at(t, 9, 2),
                                                       .minute = digits_at(t, 11, 2),
                                                       .second = digits_at(t, 13, 2)});
    return OK;
}

static enum err read_credential(struct bytes text, struct http_signature *s)
{
    s->key_id = bytes_take_until(&text, '/');
    struct bytes date = bytes_take_until(&text, '/');
    s->region = bytes_take_until(&text, '/');
    s->service = bytes_take_until(&text, '/');
    if (s->key_id.len == 0 || !http_signature_is_name(s->region) ||
        !http_signature_is_name(s->service) || !bytes_equal(text, BYTES("aws4_request"))) {
        return fail(ERR_MALFORMED, "Credential must be KEY/DATE/REGION/SERVICE/aws4_request");
    }
    return bytes_equal(date, bytes_slice(s->time, 0, DATE_BYTES))
               ? OK
               : fail(ERR_MALFORMED, "the date in Credential differs from X-Amz-Date");
}

static bool is_signed(const struct http_signature *s, struct bytes header)
{
    for (struct bytes rest = s->signed_headers; rest.len > 0;) {
        if (bytes_equal_ignoring_case(bytes_take_until(&rest, ';'), header)) {
            return true;
        }
    }
    return false;
}

static enum err check_coverage(const struct http_message *m, const struct http_signature *s)
{
    if (s->hex.len == 0) {
        return fail(ERR_MALFORMED, "Signature is missing");
    }
    if (!is_signed(s, BYTES("host"))) {
        return fail(ERR_MALFORMED, "SignedHeaders must include host");
    }
    return http_header(m, "X-Amz-Target").at == NULL || is_signed(s, BYTES("x-amz-target"))
               ? OK
               : fail(ERR_MALFORMED, "SignedHeaders must include x-amz-target");
}

enum err http_signature_read(struct arena *a, const struct http_message *m,
                             struct http_signature *out)
{
    struct bytes header = http_header(m, "Authorization"), algorithm, credential;
    struct query q = {0};

    TRY(read_query(a, m->query, &q));
    if (header.at != NULL) {
        *out = (struct http_signature){.time = http_header(m, "X-Amz-Date"),
                                       .signed_headers = part_of(header, "SignedHeaders"),
                                       .hex = part_of(header, "Signature")};
        credential = part_of(header, "Credential");
        algorithm = bytes_take_until(&header, ' ');
    } else if (q.signature.at != NULL) {
        *out = (struct http_signature){.time = parameter(&q, "X-Amz-Date"),
                                       .signed_headers = parameter(&q, "X-Amz-SignedHeaders"),
                                       .hex = q.signature};
        credential = parameter(&q, "X-Amz-Credential");
        algorithm = parameter(&q, "X-Amz-Algorithm");
        if (bytes_to_i64(parameter(&q, "X-Amz-Expires"), &out->expires_s) != OK ||
            out->expires_s < 1 || out->expires_s > HTTP_SIGNATURE_EXPIRES_S_MAX) {
            return fail(ERR_MALFORMED, "X-Amz-Expires must be 1 to %d",
                        HTTP_SIGNATURE_EXPIRES_S_MAX);
        }
    } else {
        return ERR_NOT_FOUND;
    }
    if (!bytes_equal(algorithm, ALGORITHM)) {
        return fail(ERR_MALFORMED, "the algorithm must be AWS4-HMAC-SHA256");
    }
    TRY(read_time(out));
    TRY(read_credential(credential, out));
    TRY(check_coverage(m, out));
    out->query = sigv4_query(a, q.fields, q.count);
    return checked(a);
}

struct bytes http_signature_region(const struct http_message *m)
{
    struct bytes rest = part_of(http_header(m, "Authorization"), "Credential");

    (void)bytes_take_until(&rest, '/');
    (void)bytes_take_until(&rest, '/');
    struct bytes region = bytes_take_until(&rest, '/');
    return http_signature_is_name(region) ? region : BYTES_NULL;
}

/* ---- verifying ---- */

bool http_signature_omits_body(const struct http_message *m)
{
    return bytes_equal(http_header(m, "X-Amz-Content-Sha256"), SIGV4_UNSIGNED_PAYLOAD);
}

enum err http_signature_verify(struct arena *a, const struct http_message *m,
                               const struct http_signature *s, const struct crypto_digest *key,
                               bool *is_valid)
{
    struct sigv4_field *headers = ARENA_ARRAY(a, struct sigv4_field, m->header_count);
    struct sigv4_request r = {.method = m->method,
                              .path = sigv4_encode(a, m->path, true),
                              .query = s->query,
                              .headers = headers,
                              .payload_hash = SIGV4_UNSIGNED_PAYLOAD,
                              .time = s->time,
                              .region = s->region,
                              .service = s->service};
    struct bytes expected;

    for (int i = 0; headers != NULL && i < m->header_count; i++) {
        if (is_signed(s, m->headers[i].name)) {
            headers[r.header_count++] =
                (struct sigv4_field){m->headers[i].name, m->headers[i].value};
        }
    }
    TRY(http_signature_omits_body(m) ? OK : sigv4_hash(a, m->body, &r.payload_hash));
    TRY(sigv4_signature_by_key(a, &r, key, &expected));
    *is_valid = crypto_equal(expected, s->hex);
    return OK;
}
