/* tests/fuzz/metadata_records_fuzz.c: arbitrary records in the metadata log.
 *
 * WHY      They come from disk, from other nodes and from newer versions.
 * FORMAT   A sequence of records: kind, version, length and data. 0xff ends a batch.
 * PASSES   The log is rejected, or gives an image in which every topic is found by its id and by its name, and every keyed
 *          record by its key.
 */
#include "base/log.h"
#include "broker/metadata/metadata_records.h"
#include "protocol/batch_builder.h"

enum { BATCH_BYTES_MAX = 1 << 20, HEAD = 3, END_OF_BATCH = 0xff, FRAME_VERSION = 1, VERSIONS = 5 };

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static enum err replay(struct metadata_writer *w, struct batch_builder *b)
{
    struct batch_builder_options options = batch_builder_options_default();
    struct buf out;

    if (b->count == 0) {
        return OK;
    }
    buf_init(&out, 2 * BATCH_BYTES_MAX);
    enum err e = batch_builder_finish(b, &options, &out);
    ASSERT(e == OK);
    e = metadata_writer_replay(w, buf_view(&out));
    buf_deinit(&out);
    batch_builder_reset(b);
    return e;
}

/* Returns the number of input bytes consumed. */
static size_t add(struct batch_builder *b, struct bytes from)
{
    /* The record types that Weir writes. Other types occur only by chance. */
    static const uint8_t kinds[] = {2,  3,  4,  9,  15, 0,  1,  5,   17,
                                    10, 11, 14, 18, 19, 22, 26, 100, 101};
    uint8_t value[HEAD + UINT8_MAX];
    size_t len = MIN((size_t)from.at[2], from.len - HEAD);

    value[0] = FRAME_VERSION;
    value[1] = from.at[0] < 128 ? kinds[from.at[0] % COUNT_OF(kinds)] : from.at[0] & 127;
    value[2] = from.at[1] % VERSIONS;
    memcpy(value + HEAD, from.at + HEAD, len);
    enum err e = batch_builder_add(b, &(struct batch_builder_record){.timestamp_ms = 1,
                                                                     .key = BYTES_NULL,
                                                                     .value = {value, HEAD + len}});
    ASSERT(e == OK);
    return HEAD + len;
}

static void check(const struct image *image)
{
    for (int32_t i = 0; i < image_topic_count(image); i++) {
        const struct image_topic *t = image_topic_at(image, i);
        ASSERT(image_topic_by_id(image, t->id) != NULL);
        ASSERT(image_topic_by_name(image, t->name) != NULL);
    }
    for (enum image_record_set set = 0; set < RECORD_SET_COUNT; set++) {
        for (int32_t i = 0; i < image_record_count(image, set); i++) {
            const void *record = image_record_at(image, set, i);
            ASSERT(image_record_find(image, set, record) == record);
            ASSERT(message_size(image_record_type(set), 0, record) > 0);
        }
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static struct config *config;
    struct metadata_writer w;
    struct batch_builder b;
    const struct image *image;
    enum err e = config == NULL ? config_new(&config) : OK;

    ASSERT(e == OK);
    log_level_set(LOG_OFF);
    e = metadata_writer_begin(&w, config, NULL);
    ASSERT(e == OK);
    batch_builder_init(&b, BATCH_BYTES_MAX);
    for (size_t at = 0; e == OK && at + HEAD <= size;) {
        if (data[at] == END_OF_BATCH) {
            e = replay(&w, &b);
            at++;
        } else {
            at += add(&b, (struct bytes){data + at, size - at});
        }
    }
    e = e == OK ? replay(&w, &b) : e;
    if (e == OK && metadata_writer_replayed(&w, 1, &image) == OK) {
        check(image);
        image_unref(image);
    }
    metadata_writer_drop(&w);
    batch_builder_deinit(&b);
    return 0;
}
