/* tests/fuzz/protobuf_descriptor_fuzz.c: a binary FileDescriptorProto.
 *
 * One input in four is parsed as a stored schema, which may have unknown types and duplicates.
 */
#include "base/base64.h"
#include "protocol/registry/protobuf/protobuf.h"
#include "tests/fuzz/protobuf_forms.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct arena arena;

    arena_init(&arena, FORMS_BYTES_MAX);
    check_forms(&arena, base64_encode(&arena, (struct bytes){data, size}), size % 4 == 0);
    arena_deinit(&arena);
    return 0;
}
