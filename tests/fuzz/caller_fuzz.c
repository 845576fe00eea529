/* tests/fuzz/caller_fuzz.c: any bytes as the caller of a forwarded request, and as the host of an ACL.
 *
 * PASSES   A caller is refused and has no rights, or it survives being written and read again. A network contains itself.
 */
#include "broker/core/caller.h"
#include "protocol/acl.h"

enum { INPUT_BYTES_MAX = 4096 };

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct bytes input = {size == 0 ? BYTES("").at : data, MIN(size, (size_t)INPUT_BYTES_MAX)};
    struct wire_reader r = wire_reader_of(input);
    struct acl_network network;
    struct caller first, second;
    uint8_t written[INPUT_BYTES_MAX];

    bool is_network = acl_network_parse(input, &network);
    ASSERT(acl_network_contains(&network, &network) == is_network);
    if (!caller_read(&r, &first)) {
        ASSERT(!first.is_node && bytes_equal(first.principal, CALLER_UNKNOWN.principal));
        return 0;
    }
    ASSERT(caller_size(&first) <= input.len);
    struct wire_writer w = wire_writer_of(written, caller_size(&first));
    caller_write(&w, &first);
    ASSERT(w.at == w.end);
    r = wire_reader_of((struct bytes){written, caller_size(&first)});
    bool is_read = caller_read(&r, &second);
    ASSERT(is_read && bytes_equal(first.principal, second.principal) &&
           first.checks == second.checks && first.is_node == second.is_node);
    return 0;
}
