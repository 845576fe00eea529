/* tests/fuzz/record_filter_fuzz.c: the text of a filter, and a record to apply it to.
 *
 * The filter ends at the first line feed. The rest is the record's key and the value of its header `h`. A filter that parses
 * must give the opposite result when it is negated.
 */
#include "protocol/record_filter.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct bytes all = {data, size};
    ptrdiff_t end = size == 0 ? -1 : bytes_find(all, '\n');
    struct bytes text = bytes_slice(all, 0, end < 0 ? size : (size_t)end);
    struct record record = {.key = bytes_slice(all, text.len + 1, 1000)};
    struct record_filter *filter = NULL, *negated = NULL;
    struct buf headers, negation;

    if (record_filter_parse(text, &filter) != OK) {
        ASSERT(filter == NULL);
        return 0;
    }
    buf_init(&headers, 2000);
    buf_init(&negation, 2 * (size_t)RECORD_FILTER_BYTES_MAX);
    ASSERT(record_headers_write(&headers, &(struct record_header){BYTES("h"), record.key}, 1) ==
           OK);
    ASSERT(buf_add(&negation, BYTES("not (")) == OK && buf_add(&negation, text) == OK &&
           buf_add_u8(&negation, ')') == OK);
    record.headers = buf_view(&headers);

    bool matches = record_filter_matches(filter, &record);

    if (record_filter_parse(buf_view(&negation), &negated) == OK) {
        ASSERT(record_filter_matches(negated, &record) != matches);
    }
    record_filter_free(filter);
    record_filter_free(negated);
    buf_deinit(&headers);
    buf_deinit(&negation);
    return 0;
}
