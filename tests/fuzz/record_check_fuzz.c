/* tests/fuzz/record_check_fuzz.c: schema validation of the records of a batch, as they are and compressed.
 *
 * The first byte chooses the settings. The rest is one record: two lengths, a key, a header with the value's schema id, and a value.
 * The verdict must not depend on the codec.
 */
#include "broker/registry/validation/record_check.h"
#include "protocol/batch_builder.h"

enum { HEAD_BYTES = 3, MEMORY_BYTES = 16 << 20, INPUT_BYTES_MAX = 1 << 17 };

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static const struct schema_store *store_new(void)
{
    static const char *const subjects[] = {"t-key", "t-value", "R", "t-R"};
    static const char *const texts[] = {
        "{\"type\":\"record\",\"name\":\"R\",\"fields\":[{\"name\":\"s\",\"type\":\"string\"}]}",
        "syntax=\"proto3\";message R{string s=1;message I{R r=1;}}"};
    const struct schema_store *store = NULL;

    for (int32_t id = 0; id < (int32_t)COUNT_OF(texts); id++) {
        ASSERT(schema_store_apply(
            &store, &(struct schema_change){.kind = SCHEMA_PUT,
                                            .schema = {.context = SCHEMA_DEFAULT_CONTEXT,
                                                       .id = id + 1,
                                                       .type = (enum schema_type)id,
                                                       .guid = {{(uint8_t)id}},
                                                       .text = bytes_of(texts[id])}}));
        for (size_t i = 0; i < COUNT_OF(subjects); i++) {
            ASSERT(schema_store_apply(&store,
                                      &(struct schema_change){.kind = SCHEMA_VERSION_PUT,
                                                              .version = {bytes_of(subjects[i]),
                                                                          id + 1, id + 1, false}}));
        }
    }
    return store;
}

static enum kafka_error validate(const struct record_check_options *options,
                                 const struct batch_builder *b, enum codec codec)
{
    struct batch_builder_options o = batch_builder_options_default();
    struct batch_rules rules = batch_rules_default();
    struct batch_verdict verdict;
    struct record_check check;
    struct arena arena;
    struct buf batch;

    o.codec = codec;
    o.level = codec_level_default(codec);
    buf_init(&batch, MEMORY_BYTES);
    arena_init(&arena, MEMORY_BYTES);
    record_check_init(&check, options);
    ASSERT(compression_new(&o.compression) == OK && batch_builder_finish(b, &o, &batch) == OK);
    ASSERT(batch_validate(&(struct batch_submission){.records = buf_view(&batch),
                                                     .produce_version = 13,
                                                     .rules = &rules,
                                                     .record_check = &check.callback,
                                                     .compression = o.compression,
                                                     .arena = &arena},
                          &verdict) == OK);
    ASSERT(verdict.record_error_count == (verdict.error == KAFKA_NONE ? 0 : b->count));
    compression_free(o.compression);
    arena_deinit(&arena);
    buf_deinit(&batch);
    return verdict.error;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (size < HEAD_BYTES || size > INPUT_BYTES_MAX) {
        return 0;
    }
    struct bytes rest = {data + HEAD_BYTES, size - HEAD_BYTES};
    const struct record_header header = {BYTES(WIRE_FORMAT_VALUE_HEADER),
                                         bytes_slice(rest, data[1], data[2])};
    const struct batch_builder_record record = {
        .key = bytes_slice(rest, 0, data[1]),
        .value = bytes_slice(rest, (size_t)data[1] + data[2], size),
        .headers = &header,
        .header_count = data[2] > 0};
    const struct validation_settings settings = {.keys = (data[0] & 1U) != 0,
                                                 .values = true,
                                                 .data = (data[0] & 2U) != 0,
                                                 .value_strategy =
                                                     (enum subject_strategy)(data[0] / 4 % 3)};
    struct schema_cache cache = {.entry_bytes_max = MEMORY_BYTES, .text_bytes_max = SIZE_MAX};
    struct batch_builder b;
    struct arena scratch;
    const struct record_check_options options = {.view = {store_new(), 0},
                                                 .topic = BYTES("t"),
                                                 .settings = &settings,
                                                 .cache = &cache,
                                                 .scratch = &scratch,
                                                 .record_bytes_max = MEMORY_BYTES,
                                                 .work = INT32_MAX};

    arena_init(&scratch, MEMORY_BYTES);
    batch_builder_init(&b, MEMORY_BYTES);
    for (int i = 0; i < 2; i++) { /* the second record takes the fast paths */
        ASSERT(batch_builder_add(&b, &record) == OK);
    }
    ASSERT(validate(&options, &b, CODEC_NONE) == validate(&options, &b, CODEC_SNAPPY));
    batch_builder_deinit(&b);
    arena_deinit(&scratch);
    schema_cache_clear(&cache);
    schema_store_unref(options.view.store);
    return 0;
}
