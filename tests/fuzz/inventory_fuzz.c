/* tests/fuzz/inventory_fuzz.c: the rows of a directory's inventory.
 *
 * Each row must consume input, and have a terminated name.
 */
#include "broker/cluster/inventory.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct bytes text = {data, size};
    struct inventory_row row;

    for (size_t left = size; left > 0 && inventory_take_row(&text, &row) == OK; left = text.len) {
        ASSERT(text.len < left && strlen(row.name) < sizeof(row.name));
    }
    return 0;
}
