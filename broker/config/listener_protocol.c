/* broker/config/listener_protocol.c: reads listener.security.protocol.map.
 *
 * If the map names a listener twice, an entry that is not PLAINTEXT wins, so that a duplicate never removes a protection.
 */
#include "broker/config/listener_protocol.h"

#include "broker/config/config_value.h"

const char *security_protocol_name(enum security_protocol p)
{
    static const char *const names[] = {"PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL"};

    ASSERT(p < SECURITY_PROTOCOL_COUNT);
    return names[p];
}

enum security_protocol security_protocol_find(struct bytes name)
{
    enum security_protocol p = SECURITY_PLAINTEXT;

    while (p < SECURITY_PROTOCOL_COUNT &&
           !bytes_equal_ignoring_case(name, bytes_of(security_protocol_name(p)))) {
        p++;
    }
    return p;
}

struct protocol_search {
    struct bytes listener;
    struct bytes protocol; /* null: no entry yet */
};

static void search_entry(void *context, struct bytes entry)
{
    struct protocol_search *s = context;
    ptrdiff_t colon = bytes_find(entry, ':');

    if (colon > 0 &&
        bytes_equal_ignoring_case(bytes_trim(bytes_slice(entry, 0, (size_t)colon)), s->listener) &&
        (s->protocol.at == NULL || security_protocol_find(s->protocol) == SECURITY_PLAINTEXT)) {
        s->protocol = bytes_trim(bytes_slice(entry, (size_t)colon + 1, entry.len));
    }
}

struct bytes listener_protocol_text(const struct config *c, struct bytes listener)
{
    struct protocol_search s = {.listener = listener};

    config_list_each(config_text(c, CONFIG_LISTENER_SECURITY_PROTOCOL_MAP), search_entry, &s);
    if (s.protocol.at == NULL && security_protocol_find(listener) != SECURITY_PROTOCOL_COUNT) {
        return listener;
    }
    return s.protocol;
}

enum security_protocol listener_protocol(const struct config *c, struct bytes listener)
{
    enum security_protocol p = security_protocol_find(listener_protocol_text(c, listener));

    return p == SECURITY_PROTOCOL_COUNT ? SECURITY_PLAINTEXT : p;
}
