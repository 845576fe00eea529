/* base/env_linux_network.c: lists the IP addresses and the default gateway of this machine.
 *
 * SKIPPED   Loopback and link-local addresses, because remote clients cannot use them.
 * FAILURE   Information that cannot be read is treated as absent. The operator must then configure an address; the log says so.
 */
#include "base/env_linux_internal.h"

#include <arpa/inet.h>
#include <fcntl.h>
#include <ifaddrs.h>
#include <net/if.h>
#include <netinet/in.h>
#include <stdio.h>
#include <unistd.h>

enum { ROUTE_BYTES = 8192, ROUTE_GATEWAY_FLAG = 2, LINK_LOCAL_V4 = 0xa9fe, HALF_BITS = 16 };

static bool is_usable(const struct ifaddrs *i, sa_family_t family)
{
    if (i->ifa_addr == NULL || i->ifa_addr->sa_family != family || (i->ifa_flags & IFF_UP) == 0 ||
        (i->ifa_flags & IFF_LOOPBACK) != 0) {
        return false;
    }
    if (family == AF_INET) {
        const struct sockaddr_in *v4 = (const void *)i->ifa_addr;
        return ntohl(v4->sin_addr.s_addr) >> HALF_BITS != LINK_LOCAL_V4;
    }
    const struct sockaddr_in6 *v6 = (const void *)i->ifa_addr;
    return !IN6_IS_ADDR_LINKLOCAL(&v6->sin6_addr);
}

static void add_family(struct network *out, const struct ifaddrs *first, sa_family_t family)
{
    for (const struct ifaddrs *i = first; i != NULL; i = i->ifa_next) {
        if (out->count == NETWORK_ADDRESSES_MAX || !is_usable(i, family)) {
            continue;
        }
        const void *at =
            family == AF_INET
                ? (const void *)&((const struct sockaddr_in *)(const void *)i->ifa_addr)->sin_addr
                : &((const struct sockaddr_in6 *)(const void *)i->ifa_addr)->sin6_addr;
        if (inet_ntop(family, at, out->addresses[out->count], ENV_ADDRESS_BYTES) != NULL) {
            out->count++;
        }
    }
}

/* A line of /proc/net/route has: interface, destination, gateway, flags, ..., mask. Addresses are raw 32-bit values in hex. */
static void find_gateway(const char *root, char out[ENV_ADDRESS_BYTES])
{
    char path[ENV_PATH_BYTES], text[ROUTE_BYTES];
    int n = snprintf(path, sizeof(path), "%s/proc/net/route", root);
    int file = n < 0 || n >= ENV_PATH_BYTES ? -1 : open(path, O_RDONLY | O_CLOEXEC);
    ssize_t got = file < 0 ? -1 : read(file, text, sizeof(text) - 1);

    out[0] = '\0';
    if (file >= 0) {
        (void)close(file);
    }
    text[MAX(got, 0)] = '\0';
    for (char *line = strchr(text, '\n'); line != NULL; line = strchr(line + 1, '\n')) {
        unsigned destination, gateway, flags;

        if (sscanf(line + 1, "%*s %x %x %x", &destination, &gateway, &flags) == 3 &&
            destination == 0 && (flags & ROUTE_GATEWAY_FLAG) != 0) {
            (void)inet_ntop(AF_INET, &gateway, out, ENV_ADDRESS_BYTES);
            return;
        }
    }
}

void env_linux_network_below(const char *root, struct network *out)
{
    struct ifaddrs *first = NULL;

    *out = (struct network){0};
    if (getifaddrs(&first) == 0) {
        add_family(out, first, AF_INET);
        add_family(out, first, AF_INET6);
        freeifaddrs(first);
    }
    find_gateway(root, out->gateway);
}

void env_linux_network(struct network *out)
{
    env_linux_network_below("", out);
}
