/* tests/unit/validation_support.h: schemas and batches for the tests of schema validation. */
#pragma once

#include "broker/image/schema_store.h"
#include "protocol/batch_builder.h"
#include "tests/harness/test.h"

#define ORDER_AVRO                                                                          \
    "{\"type\":\"record\",\"name\":\"Order\",\"namespace\":\"shop\",\"fields\":[{\"name\":" \
    "\"note\",\"type\":\"string\"}]}"
#define ORDER_JSON       "{\"title\":\"Order\",\"properties\":{\"count\":{\"type\":\"integer\"}}}"
#define UNCHECKABLE_JSON "{\"title\":\"Link\",\"format\":\"iri\"}"

/* A key or value. `id` is the last byte of the schema id, as a string. */
#define WITH_ID(id, data) BYTES("\0\0\0\0" id data)

struct test_schema {
    const char *subject;
    int32_t id; /* used as both the schema's id and its version */
    enum schema_type type;
    const char *text;
    const struct stored_reference *reference;
};

static inline struct uuid guid_of(const char *text)
{
    uint64_t halves[] = {bytes_hash(bytes_of(text), 1), bytes_hash(bytes_of(text), 2)};
    struct uuid guid;

    memcpy(guid.at, halves, sizeof(guid.at));
    return guid;
}

static inline void changes_of(struct test_schema s, struct schema_change out[2])
{
    out[0] =
        (struct schema_change){.kind = SCHEMA_PUT,
                               .schema = {.context = schema_subject_context(bytes_of(s.subject)),
                                          .id = s.id,
                                          .type = s.type,
                                          .guid = guid_of(s.text),
                                          .text = bytes_of(s.text),
                                          .references = s.reference,
                                          .reference_count = s.reference != NULL}};
    out[1] = (struct schema_change){.kind = SCHEMA_VERSION_PUT,
                                    .version = {bytes_of(s.subject), s.id, s.id, false}};
}

static inline struct bytes batch_of(struct arena *arena, const struct batch_builder_record *records,
                                    int32_t count, struct batch_builder_options options)
{
    struct batch_builder b;
    struct buf out;

    batch_builder_init(&b, INT32_MAX);
    buf_init(&out, INT32_MAX);
    CHECK_OK(compression_new(&options.compression));
    options.level = codec_level_default(options.codec);
    for (int32_t i = 0; i < count; i++) {
        CHECK_OK(batch_builder_add(&b, &records[i]));
    }
    CHECK_OK(batch_builder_finish(&b, &options, &out));

    struct bytes batch = arena_copy(arena, buf_view(&out));

    compression_free(options.compression);
    batch_builder_deinit(&b);
    buf_deinit(&out);
    return batch;
}

/* A value for ORDER_AVRO with a note of 2^bits bytes, where 6 <= bits < 20. */
static inline struct bytes large_order(struct arena *arena, uint8_t id, int bits)
{
    size_t len = (size_t)1 << bits;
    uint8_t *at = arena_alloc(arena, len + 8);

    at[4] = id;
    at[5] = (uint8_t)(0x80 | (len << 1 & 0x7f));
    at[6] = (uint8_t)(0x80 | (len >> 6 & 0x7f));
    at[7] = (uint8_t)(len >> 13);
    memset(at + 8, 'x', len);
    return (struct bytes){at, len + 8};
}

static inline void check_contains(struct bytes text, const char *part)
{
    for (size_t i = 0; i < text.len; i++) {
        if (bytes_starts_with(bytes_slice(text, i, text.len), bytes_of(part))) {
            return;
        }
    }
    CHECK_SAYS(false, "\"%.*s\" lacks \"%s\"", BYTES_ARG(text), part);
}
