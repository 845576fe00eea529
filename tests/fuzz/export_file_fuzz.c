/* tests/fuzz/export_file_fuzz.c: the backup of a schema registry.
 *
 * The input is tried as a whole file, and as the lines between a header and an end. Whatever is read must survive being written
 * and read again, and a copy of it onto itself must have nothing to add.
 */
#include "protocol/registry/client/copy_plan.h"
#include "tools/registry/export_file.h"

enum { BYTES_MAX = 64 << 20 };

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static enum err append(void *buf, struct bytes piece)
{
    return buf_add(buf, piece);
}

static void check_copy(const struct registry_contents *first)
{
    struct registry_contents second;
    struct arena arena;
    struct buf file;

    buf_init(&file, BYTES_MAX);
    arena_init(&arena, BYTES_MAX);
    registry_contents_init(&second, 2);
    struct copy_plan plan = {.arena = &arena, .from = first, .to = &second};
    enum err e = export_file_write(first, append, &file);
    e = e == OK ? export_file_read(buf_view(&file), &second) : e;
    e = e == OK ? copy_plan_versions(&plan) : e;
    e = e == OK ? copy_plan_settings(&plan) : e;
    ASSERT(e == OK && second.count == first->count && plan.addition_count == 0 &&
           plan.settings_count == 0);
    registry_contents_deinit(&second);
    arena_deinit(&arena);
    buf_deinit(&file);
}

static void try_file(struct bytes text)
{
    struct registry_contents contents;

    registry_contents_init(&contents, 1);
    if (export_file_read(text, &contents) == OK) {
        check_copy(&contents);
    }
    registry_contents_deinit(&contents);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct buf file;

    try_file((struct bytes){data, size});
    buf_init(&file, BYTES_MAX);
    if (buf_add(&file, BYTES("{\"weirSchemaExport\":1}\n")) == OK &&
        buf_add(&file, (struct bytes){data, size}) == OK &&
        buf_add(&file, BYTES("\n{\"end\":true}\n")) == OK) {
        try_file(buf_view(&file));
    }
    buf_deinit(&file);
    return 0;
}
