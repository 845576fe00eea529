/* tests/fuzz/protobuf_text_fuzz.c: the text of a .proto file.
 *
 * One input in four is parsed as a stored schema, which may have unknown types and duplicates.
 */
#include "protocol/registry/protobuf/protobuf.h"
#include "tests/fuzz/protobuf_forms.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct arena arena;

    arena_init(&arena, FORMS_BYTES_MAX);
    check_forms(&arena, (struct bytes){data, size}, size % 4 == 0);
    arena_deinit(&arena);
    return 0;
}
