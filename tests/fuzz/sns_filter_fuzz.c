/* tests/fuzz/sns_filter_fuzz.c: a filter policy, and a message to apply it to.
 *
 * The policy ends at the first line feed. The rest is the message's body, and the value of an attribute of each type. A policy that is
 * valid for attributes must also be valid for a body.
 */
#include "broker/sqs/forward/sns_filter.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const struct bytes all = {data, size};
    ptrdiff_t end = bytes_find(all, '\n');
    struct bytes policy = bytes_slice(all, 0, end < 0 ? size : (size_t)end);
    struct bytes rest = end < 0 ? BYTES("") : bytes_slice(all, policy.len + 1, size);
    const struct sqs_attribute attributes[] = {{BYTES("a"), BYTES("String"), rest},
                                               {BYTES("l"), BYTES("String.Array"), rest},
                                               {BYTES("n"), BYTES("Number"), rest}};
    const struct sqs_message message = {
        .body = rest, .attributes = attributes, .attribute_count = COUNT_OF(attributes)};
    const struct sns_filter *flat = NULL, *nested = NULL;
    struct arena arena;
    struct sns_document document = {.message = &message, .arena = &arena};
    enum sns_verdict verdict, of_copy = SNS_MATCH;

    arena_init(&arena, 256 << 20);
    if (sns_filter_compile(&arena, policy, SNS_FILTER_BODY, &nested) == OK) {
        struct sns_filter *copy = arena_alloc(&arena, sns_filter_copy(nested, NULL));

        (void)sns_filter_copy(nested, copy);
        ASSERT(sns_filter_apply(nested, &document, &verdict) == OK);

        struct sns_progress progress = {0};
        enum err e = ERR_AGAIN;

        for (int64_t work = 1; e == ERR_AGAIN; work += 1 + work / 8) {
            e = sns_filter_continue(copy, &document, &progress, work, &of_copy);
        }
        ASSERT(e == OK && of_copy == verdict);
    }
    if (sns_filter_compile(&arena, policy, SNS_FILTER_ATTRIBUTES, &flat) == OK) {
        ASSERT(nested != NULL && sns_filter_apply(flat, &document, &verdict) == OK);
    }
    arena_deinit(&arena);
    return 0;
}
