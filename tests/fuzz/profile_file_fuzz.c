/* tests/fuzz/profile_file_fuzz.c: the file of connection profiles, as an editor may leave it.
 *
 * FORMAT   The input is the file. If it parses, it must still parse after an edit, and contain the new value.
 */
#include "tools/cli/profile_file.h"

enum { ARENA_BYTES = 64 << 20 };

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct arena arena;
    struct profile_file f;
    struct buf text;

    arena_init(&arena, ARENA_BYTES);
    buf_init(&text, ARENA_BYTES);
    if (profile_file_parse(&arena, (struct bytes){data, size}, &f) == OK) {
        profile_file_remove(&f, BYTES("dev"), BYTES_NULL);
        profile_file_remove(&f, BYTES(""), BYTES("current"));
        enum err e = profile_file_set(&f, BYTES("prod"), BYTES("key"), BYTES("value"));
        e = e == OK ? profile_file_set(&f, BYTES(""), BYTES("current"), BYTES("prod")) : e;
        e = e == OK ? profile_file_write(&f, &text) : e;
        e = e == OK ? profile_file_parse(&arena, buf_view(&text), &f) : e;
        ASSERT(e == OK &&
               bytes_equal(profile_file_get(&f, BYTES("prod"), BYTES("key")), BYTES("value")));
    }
    buf_deinit(&text);
    arena_deinit(&arena);
    return 0;
}
