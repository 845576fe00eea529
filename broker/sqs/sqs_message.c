/* broker/sqs/sqs_message.c: converts between messages and records, validates attributes, and computes checksums.
 *
 * Any Kafka producer can write sqs- headers, so reading validates them, and ignores those that are not valid.
 */
#include "broker/sqs/sqs_message.h"

#include "base/base64.h"
#include "base/crypto.h"
#include "base/hex.h"
#include "base/sort.h"
#include "base/text.h"
#include "protocol/queue_headers.h"
#include "protocol/sigv4.h"

#include <stdlib.h>

#define HEADER_ATTRIBUTE   BYTES("sqs-attribute.")
#define HEADER_TYPE        BYTES("sqs-type.")
#define DEAD_LETTER_PREFIX BYTES("__dlq")
#define DEAD_LETTER_SOURCE BYTES("__dlq.errors.topic")

enum {
    OWN_HEADERS_MAX = 7,
    MD5_BYTES = 16,
    SLICES_PER_ATTRIBUTE = 7,
    TRANSPORT_TEXT = 1,
    TRANSPORT_BINARY = 2,
};

/* ---- Amazon's rules ---- */

size_t sqs_xml_character(struct bytes text)
{
    uint8_t c = text.at[0];

    if (c <= INT8_MAX) {
        return c >= ' ' || c == '\t' || c == '\n' || c == '\r';
    }
    size_t len = text_character(text);
    bool is_fffe_or_ffff = len == 3 && c == 0xef && text.at[1] == 0xbf && text.at[2] >= 0xbe;
    return is_fffe_or_ffff ? 0 : len;
}

size_t sqs_character_count(struct bytes utf8)
{
    size_t count = 0;

    for (size_t i = 0; i < utf8.len; i++) {
        count += (utf8.at[i] & 0xc0) != 0x80;
    }
    return count;
}

/* Returns true if all eight bytes are between 0x20 and 0x7f. The subtraction sets the high bit of any byte below 0x20. */
static bool is_ascii_word(const uint8_t *at)
{
    const uint64_t ones = UINT64_MAX / UINT8_MAX;
    uint64_t word;

    memcpy(&word, at, sizeof(word));
    return ((word | (word - ones * ' ')) & ones << 7) == 0;
}

bool sqs_is_text(struct bytes text)
{
    for (size_t at = 0; at < text.len;) {
        if (text.len - at >= sizeof(uint64_t) && is_ascii_word(text.at + at)) {
            at += sizeof(uint64_t);
            continue;
        }
        if (text.at[at] >= ' ' && text.at[at] <= INT8_MAX) {
            at++;
            continue;
        }
        size_t len = sqs_xml_character((struct bytes){text.at + at, text.len - at});
        if (len == 0) {
            return false;
        }
        at += len;
    }
    return true;
}

bool sqs_is_token(struct bytes text)
{
    for (size_t i = 0; i < text.len; i++) {
        if (text.at[i] <= ' ' || text.at[i] > '~') {
            return false;
        }
    }
    return text.len > 0 && text.len <= SQS_TOKEN_BYTES_MAX;
}

static bool is_digit(uint8_t c)
{
    return c >= '0' && c <= '9';
}

bool sqs_has_name_characters(struct bytes text, bool allows_dots)
{
    for (size_t i = 0; i < text.len; i++) {
        uint8_t c = text.at[i];

        if (!is_digit(c) && ((c | 0x20) < 'a' || (c | 0x20) > 'z') && c != '-' && c != '_' &&
            (c != '.' || !allows_dots)) {
            return false;
        }
    }
    return text.len > 0;
}

bool sqs_is_batch_id(struct bytes text)
{
    return text.len <= SQS_BATCH_ID_BYTES_MAX && sqs_has_name_characters(text, false);
}

static bool is_attribute_name(struct bytes name)
{
    return name.len <= SQS_ATTRIBUTE_NAME_BYTES_MAX && sqs_has_name_characters(name, true);
}

static bool has_misplaced_dot(struct bytes name)
{
    for (size_t i = 0; i < name.len; i++) {
        if (name.at[i] == '.' && (i == 0 || i == name.len - 1 || name.at[i + 1] == '.')) {
            return true;
        }
    }
    return false;
}

static bool has_base_type(struct bytes type, struct bytes base)
{
    return bytes_starts_with(type, base) && (type.len == base.len || type.at[base.len] == '.');
}

bool sqs_attribute_is_binary(const struct sqs_attribute *attribute)
{
    return has_base_type(attribute->type, BYTES("Binary"));
}

static bool is_type(struct bytes type)
{
    return (has_base_type(type, BYTES("String")) || has_base_type(type, BYTES("Number")) ||
            has_base_type(type, BYTES("Binary"))) &&
           type.len <= SQS_ATTRIBUTE_NAME_BYTES_MAX && sqs_is_text(type);
}

/* Removes the first byte if it equals `one` or `other`. */
static bool skip_either(struct bytes *text, uint8_t one, uint8_t other)
{
    bool is_found = text->len > 0 && (text->at[0] == one || text->at[0] == other);

    *text = bytes_slice(*text, is_found, text->len);
    return is_found;
}

static size_t skip_digits(struct bytes *text)
{
    size_t count = 0;

    while (count < text->len && is_digit(text->at[count])) {
        count++;
    }
    *text = bytes_slice(*text, count, text->len);
    return count;
}

static bool is_number(struct bytes text)
{
    skip_either(&text, '+', '-');
    size_t digits = skip_digits(&text);
    digits += skip_either(&text, '.', '.') ? skip_digits(&text) : 0;
    if (skip_either(&text, 'e', 'E')) {
        skip_either(&text, '+', '-');
        digits = skip_digits(&text) > 0 ? digits : 0;
    }
    return digits > 0 && text.len == 0;
}

static struct sqs_failure check_name(struct arena *a, struct bytes name)
{
    const char *why = NULL;

    if (!sqs_has_name_characters(name, true)) {
        why =
            "Attribute name can contain A-Z, a-z, 0-9, underscore (_), hyphen (-), and period (.) "
            "characters.";
    } else if (name.len > SQS_ATTRIBUTE_NAME_BYTES_MAX) {
        why = "It can have at most 256 characters.";
    } else if (has_misplaced_dot(name)) {
        why = "It cannot begin or end with a period, or have two periods in a row.";
    } else if (text_starts_ignoring_case(name, BYTES("AWS.")) ||
               text_starts_ignoring_case(name, BYTES("Amazon."))) {
        why = "The prefixes 'AWS.' and 'Amazon.' are reserved.";
    }
    return why == NULL
               ? SQS_NO_FAILURE
               : sqs_failure(a, SQS_INVALID_PARAMETER_VALUE,
                             "The message attribute name '%.*s' is invalid. %s",
                             BYTES_ARG(bytes_slice(name, 0, SQS_ATTRIBUTE_NAME_BYTES_MAX)), why);
}

struct sqs_failure sqs_attribute_check(struct arena *a, const struct sqs_attribute *attribute)
{
    const enum sqs_error invalid = SQS_INVALID_PARAMETER_VALUE;
    struct bytes name = attribute->name, type = attribute->type;
    struct sqs_failure f = check_name(a, name);

    if (f.error != SQS_OK) {
        return f;
    }
    if (type.len == 0) {
        return sqs_failure(
            a, invalid,
            "The message attribute '%.*s' must contain non-empty message attribute type.",
            BYTES_ARG(name));
    }
    if (!is_type(type)) {
        return sqs_failure(a, invalid,
                           "The message attribute '%.*s' has an invalid message attribute type, "
                           "the set of supported type prefixes is Binary, Number, and String.",
                           BYTES_ARG(name));
    }
    if (attribute->value.len == 0) {
        return sqs_failure(a, invalid,
                           "The message attribute '%.*s' must contain non-empty message attribute "
                           "value for message attribute type '%.*s'.",
                           BYTES_ARG(name), BYTES_ARG(type));
    }
    if (has_base_type(type, BYTES("Number")) && !is_number(attribute->value)) {
        return sqs_failure(a, invalid,
                           "Can't cast the value of message (user) attribute '%.*s' to a number.",
                           BYTES_ARG(name));
    }
    if (!sqs_attribute_is_binary(attribute) && !sqs_is_text(attribute->value)) {
        return sqs_failure(a, invalid,
                           "The value of the message attribute '%.*s' has a character that XML "
                           "does not allow. Use the type Binary.",
                           BYTES_ARG(name));
    }
    return SQS_NO_FAILURE;
}

void sqs_attributes_sort(struct sqs_attribute *attributes, int32_t count)
{
    if (count > 1) {
        qsort(attributes, (size_t)count, sizeof(*attributes), sort_compare_bytes);
    }
}

size_t sqs_message_bytes(const struct sqs_message *m)
{
    size_t bytes = m->body.len;

    for (int32_t i = 0; i < m->attribute_count; i++) {
        bytes += m->attributes[i].name.len + m->attributes[i].type.len + m->attributes[i].value.len;
    }
    return bytes;
}

/* ---- checksums ---- */

static enum err checked(const struct arena *a)
{
    return a->exhausted ? fail(ERR_NOMEM, "out of memory for a message") : OK;
}

static enum err md5_text(const struct bytes *slices, size_t count, char out[SQS_MD5_TEXT_BYTES + 1])
{
    uint8_t digest[MD5_BYTES];

    TRY(crypto_md5_of_slices(slices, count, digest));
    (void)hex_encode((struct bytes){digest, sizeof(digest)}, out);
    out[SQS_MD5_TEXT_BYTES] = 0;
    return OK;
}

enum err sqs_md5_of_body(struct bytes body, char out[SQS_MD5_TEXT_BYTES + 1])
{
    return md5_text(&body, 1, out);
}

static struct bytes length_of(struct bytes field, uint8_t to[4])
{
    for (size_t i = 0; i < 4; i++) {
        to[i] = (uint8_t)(field.len >> (8 * (3 - i)));
    }
    return (struct bytes){to, 4};
}

enum err sqs_md5_of_attributes(struct arena *a, const struct sqs_attribute *attributes,
                               int32_t count, char out[SQS_MD5_TEXT_BYTES + 1])
{
    struct framing {
        uint8_t name[4], type[4], transport, value[4];
    } *framings = ARENA_ARRAY(a, struct framing, count);
    struct bytes *slices = ARENA_ARRAY(a, struct bytes, count * SLICES_PER_ATTRIBUTE);
    size_t used = 0;

    if (framings == NULL || slices == NULL) {
        return fail(ERR_NOMEM, "out of memory for a checksum");
    }
    for (int32_t i = 0; i < count; i++) {
        const struct sqs_attribute *at = &attributes[i];
        struct framing *f = &framings[i];

        f->transport = sqs_attribute_is_binary(at) ? TRANSPORT_BINARY : TRANSPORT_TEXT;
        slices[used++] = length_of(at->name, f->name);
        slices[used++] = at->name;
        slices[used++] = length_of(at->type, f->type);
        slices[used++] = at->type;
        slices[used++] = (struct bytes){&f->transport, 1};
        slices[used++] = length_of(at->value, f->value);
        slices[used++] = at->value;
    }
    return md5_text(slices, used, out);
}

enum err sqs_content_id(struct arena *a, struct bytes body, struct bytes *out)
{
    return sigv4_hash(a, body, out);
}

/* The leading 1 keeps the number of digits constant also for clients that parse it. */
struct bytes sqs_sequence_number(struct arena *a, int64_t offset)
{
    return arena_format(a, "1%019" PRId64, offset);
}

/* ---- writing ---- */

static bool is_reserved(struct bytes key)
{
    return bytes_starts_with(key, BYTES(QUEUE_HEADER_PREFIX)) ||
           bytes_starts_with(key, BYTES(SQS_HEADER_PREFIX)) ||
           bytes_starts_with(key, DEAD_LETTER_PREFIX);
}

static struct bytes prefixed(struct arena *a, struct bytes prefix, struct bytes name)
{
    return arena_format(a, "%.*s%.*s", BYTES_ARG(prefix), BYTES_ARG(name));
}

/* Adds nothing if the value is empty. */
static void add_header(struct record_header *headers, int32_t *count, struct bytes key,
                       struct bytes value)
{
    if (value.len > 0) {
        headers[(*count)++] = (struct record_header){key, value};
    }
}

/* Returns the value of weir-id. Group and deduplication ids have no spaces, so joining them with a space is unambiguous. */
static struct bytes queue_id(struct arena *a, const struct sqs_message *m)
{
    if (!m->deduplicates || m->deduplication_id.len == 0) {
        return BYTES_NULL;
    }
    return m->deduplicates_group ? arena_format(a, "%.*s %.*s", BYTES_ARG(m->group_id),
                                                BYTES_ARG(m->deduplication_id))
                                 : m->deduplication_id;
}

enum err sqs_message_to_record(struct arena *a, const struct sqs_message *m, int64_t now_ms,
                               struct batch_builder_record *out)
{
    struct record_header *h =
        ARENA_ARRAY(a, struct record_header, 2 * m->attribute_count + OWN_HEADERS_MAX);
    char *id = arena_alloc(a, UUID_DASHED_BYTES + 1);
    int32_t n = 0;

    if (h == NULL || id == NULL) {
        return fail(ERR_NOMEM, "out of memory for a message");
    }
    for (int32_t i = 0; i < m->attribute_count; i++) {
        const struct sqs_attribute *at = &m->attributes[i];

        add_header(h, &n,
                   is_reserved(at->name) ? prefixed(a, HEADER_ATTRIBUTE, at->name) : at->name,
                   at->value);
        if (!bytes_equal(at->type, BYTES("String"))) {
            add_header(h, &n, prefixed(a, HEADER_TYPE, at->name), at->type);
        }
    }
    add_header(h, &n, BYTES(SQS_HEADER_ID), uuid_dashed_text(m->id, id));
    add_header(h, &n, BYTES(SQS_HEADER_SENDER), m->sender);
    add_header(h, &n, BYTES(SQS_HEADER_TRACE), m->trace);
    add_header(h, &n, BYTES(SQS_HEADER_DEDUPLICATION_ID), m->deduplication_id);
    add_header(h, &n, BYTES(QUEUE_HEADER_ID), queue_id(a, m));
    if (m->sent_ms > 0 && m->sent_ms != now_ms) {
        add_header(h, &n, BYTES(SQS_HEADER_SENT), arena_format(a, "%" PRId64, m->sent_ms));
    }
    if (m->delay_ms > 0) {
        add_header(h, &n, BYTES(QUEUE_HEADER_DELAY), arena_format(a, "%" PRId64, m->delay_ms));
    }
    *out = (struct batch_builder_record){.timestamp_ms = now_ms,
                                         .key = m->group_id.len > 0 ? m->group_id : BYTES_NULL,
                                         .value = m->body,
                                         .headers = h,
                                         .header_count = n};
    return checked(a);
}

/* ---- reading ---- */

struct attribute_set {
    struct sqs_attribute *at;
    int32_t count, capacity;
};

static struct sqs_attribute *find_attribute(const struct attribute_set *s, struct bytes name)
{
    for (int32_t i = 0; i < s->count; i++) {
        if (bytes_equal(s->at[i].name, name)) {
            return &s->at[i];
        }
    }
    return NULL;
}

static void put_attribute(struct attribute_set *s, struct bytes name, struct bytes value)
{
    if (value.len == 0 || !is_attribute_name(name)) {
        return;
    }
    struct sqs_attribute *at = find_attribute(s, name);
    if (at == NULL && s->count < s->capacity) {
        at = &s->at[s->count++];
    }
    if (at != NULL) {
        *at = (struct sqs_attribute){name, sqs_is_text(value) ? BYTES("String") : BYTES("Binary"),
                                     value};
    }
}

/* Applies the sqs-type headers. An attribute whose value is not text can only have a Binary type. */
static void read_types(const struct attribute_set *s, struct bytes headers)
{
    for (struct record_header h; record_header_next(&headers, &h);) {
        struct sqs_attribute *at =
            bytes_starts_with(h.key, HEADER_TYPE)
                ? find_attribute(s, bytes_slice(h.key, HEADER_TYPE.len, h.key.len))
                : NULL;

        if (at != NULL && is_type(h.value) &&
            (!sqs_attribute_is_binary(at) || has_base_type(h.value, BYTES("Binary")))) {
            at->type = h.value;
        }
    }
}

static void read_own_header(const struct record_header *h, struct sqs_message *m)
{
    struct uuid id;
    int64_t ms = 0;

    if (h->value.len == 0 || h->value.len > SQS_TRACE_BYTES_MAX || !sqs_is_text(h->value)) {
        return;
    }
    if (bytes_equal(h->key, BYTES(SQS_HEADER_ID)) && uuid_dashed_parse(h->value, &id)) {
        m->id = id;
    } else if (bytes_equal(h->key, BYTES(SQS_HEADER_SENDER))) {
        m->sender = h->value;
    } else if (bytes_equal(h->key, BYTES(SQS_HEADER_TRACE))) {
        m->trace = h->value;
    } else if (bytes_equal(h->key, BYTES(SQS_HEADER_DEDUPLICATION_ID)) ||
               (bytes_equal(h->key, BYTES(QUEUE_HEADER_ID)) && m->deduplication_id.len == 0)) {
        m->deduplication_id = h->value;
    } else if (bytes_equal(h->key, BYTES(SQS_HEADER_SENT)) && bytes_to_i64(h->value, &ms) == OK &&
               ms > 0) {
        m->sent_ms = ms;
    } else if (bytes_equal(h->key, DEAD_LETTER_SOURCE)) {
        m->dead_letter_source = h->value;
    }
}

enum err sqs_message_from_record(struct arena *a, const struct record *r,
                                 const struct sqs_record_place *place, struct sqs_message *out)
{
    struct attribute_set s = {.capacity = MIN(r->header_count, (int32_t)SQS_RECORD_ATTRIBUTES_MAX)};
    struct bytes rest = r->headers;
    bool has_types = false;

    s.at = ARENA_ARRAY(a, struct sqs_attribute, s.capacity + 1);
    if (s.at == NULL) {
        return fail(ERR_NOMEM, "out of memory for a message");
    }
    *out = (struct sqs_message){.body = r->value,
                                .group_id = sqs_is_text(r->key) ? r->key : base64_encode(a, r->key),
                                .sent_ms = MAX(place->timestamp_ms, (int64_t)0)};
    for (struct record_header h; record_header_next(&rest, &h);) {
        if (!is_reserved(h.key)) {
            put_attribute(&s, h.key, h.value);
        } else if (bytes_starts_with(h.key, HEADER_ATTRIBUTE)) {
            put_attribute(&s, bytes_slice(h.key, HEADER_ATTRIBUTE.len, h.key.len), h.value);
        } else if (bytes_starts_with(h.key, HEADER_TYPE)) {
            has_types = true;
        } else {
            read_own_header(&h, out);
        }
    }
    if (has_types) {
        read_types(&s, r->headers);
    }
    if (r->value.at == NULL || !sqs_is_text(r->value)) {
        s.capacity++;
        put_attribute(&s, BYTES(SQS_ENCODING_ATTRIBUTE),
                      r->value.at == NULL ? BYTES("null") : BYTES("base64"));
        out->body = r->value.at == NULL ? BYTES("") : base64_encode(a, r->value);
    }
    sqs_attributes_sort(s.at, s.count);
    out->attributes = s.at;
    out->attribute_count = s.count;
    TRY(uuid_is_zero(out->id) ? sqs_derived_id(place, &out->id) : OK);
    return checked(a);
}
