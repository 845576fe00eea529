/* tests/fuzz/cli_words_fuzz.c: command-line values: positions, timestamps, durations, partitions, and the -o option of consume.
 *
 * FORMAT   Byte 0 chooses the kind; the rest is the value.
 */
#include "tools/cli/cli_position.h"
#include "tools/cli/partition_list.h"
#include "tools/records/record_pattern.h"

#include <stdlib.h>

enum { ARENA_BYTES = 64 << 20 };
static const int64_t now_ms = INT64_C(1700000000000);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void position(struct bytes text)
{
    struct cli_position p;

    if (position_parse(text, now_ms, &p) == OK) {
        ASSERT(p.kind == CLI_POSITION_TIME || p.value >= 0);
    }
}

static void moment(struct bytes text)
{
    char shown[MOMENT_TEXT_BYTES];
    int64_t ms, again;

    if (moment_parse(text, now_ms, &ms) == OK) {
        moment_text(ms, shown);
        if (strlen(shown) == MOMENT_TEXT_LEN) {
            enum err e = moment_parse(bytes_of(shown), now_ms, &again);
            ASSERT(e == OK && again == ms);
        }
    }
}

static void duration(struct bytes text)
{
    char shown[DURATION_TEXT_BYTES];
    int64_t ms;

    if (duration_parse(text, &ms) == OK) {
        ASSERT(ms >= 0);
        duration_text(ms, shown);
    }
}

static void partitions(struct bytes text)
{
    struct partition_list l = {.count = 0};

    if (partition_list_add(&l, text) == OK) {
        ASSERT(l.count > 0 && partition_list_has(&l, l.ranges[0].first));
    }
}

static void pattern(struct bytes text)
{
    struct record_header header = {BYTES("a"), BYTES_NULL};
    struct record_json r = {.topic = BYTES("t"),
                            .partition = 1,
                            .offset = 2,
                            .timestamp_ms = now_ms,
                            .key = BYTES_NULL,
                            .value = BYTES("\xff\0v"),
                            .headers = &header,
                            .header_count = 1};
    struct arena arena;
    char *shown = NULL;
    size_t len = 0;

    if (record_pattern_check(text) != OK) {
        return;
    }
    FILE *f = open_memstream(&shown, &len);
    ASSERT(f != NULL);
    arena_init(&arena, ARENA_BYTES);
    enum err e = record_pattern_print(f, &arena, text, &r, BYTES_NULL);
    ASSERT(e == OK);
    arena_deinit(&arena);
    (void)fclose(f);
    free(shown);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static void (*const kinds[])(struct bytes text) = {position, moment, duration, partitions,
                                                       pattern};

    if (size > 0) {
        kinds[data[0] % COUNT_OF(kinds)]((struct bytes){data + 1, size - 1});
    }
    return 0;
}
