/* base/network.c: compares IP addresses.
 *
 * WHY      The addresses of a network share a prefix. So the longest common prefix finds the address in the client's
 *          network, without knowing the netmask.
 */
#include "base/network.h"

#include <arpa/inet.h>

enum { IPV4_BYTES = 4, IPV6_BYTES = 16, BITS = 8 };

/* Returns the length of the address in bytes; 0 if the text is not an IP address. */
static int parse(struct bytes text, uint8_t out[IPV6_BYTES])
{
    char address[ENV_ADDRESS_BYTES];

    if (text.len >= sizeof(address) || bytes_to_cstr(text, address, sizeof(address)) != OK) {
        return 0;
    }
    return inet_pton(AF_INET, address, out) == 1    ? IPV4_BYTES
           : inet_pton(AF_INET6, address, out) == 1 ? IPV6_BYTES
                                                    : 0;
}

int address_shared_bits(struct bytes a, struct bytes b)
{
    uint8_t x[IPV6_BYTES], y[IPV6_BYTES];
    int count = parse(a, x), shared = 0;

    if (count == 0 || parse(b, y) != count) {
        return -1;
    }
    while (shared < count * BITS &&
           ((x[shared / BITS] ^ y[shared / BITS]) >> (BITS - 1 - shared % BITS) & 1) == 0) {
        shared++;
    }
    return shared;
}
