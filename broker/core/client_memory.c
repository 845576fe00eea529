/* broker/core/client_memory.c: what a connection costs, and which requests may wait.
 *
 * MEASURED tests/clients/memory_clients_test.py fills each kind in a cgroup.
 */
#include "broker/core/client_memory.h"

enum {
    SOCKET_BYTES = 4 << 10,      /* the kernel's structures, which a cgroup counts too */
    TLS_BYTES = 48 << 10,        /* OpenSSL's state, and one record both encrypted and decrypted */
    SMALL_WAIT_BYTES = 64 << 10, /* a fetch of about 50 partitions */
    LARGE_WAITS_PERCENT = 88,
    LARGE_WAITS_END_PERCENT = 94,
    ALWAYS_ADMITTED_PART = 16, /* of the memory for state */
};

/* Stored state can exceed its memory after a failover or an upgrade, which leaves connections only their small minimum. Clients and
 * the operator must still get in, so some connections are admitted at the cost of the buffers. */
static bool is_full(const struct memory_account *a, int percent)
{
    return memory_excess(a, percent) > 0 &&
           memory_budget_used(a->budget, a->kind) >
               a->budget->state_bytes / ALWAYS_ADMITTED_PART / 100 * (size_t)percent;
}

struct memory_account *connection_memory_lacking(struct core *c, struct connection_cost cost,
                                                 int percent)
{
    struct memory_account *plain = &c->memory[MEMORY_CONNECTIONS], *tls = &c->memory[MEMORY_TLS];

    if (is_full(plain, percent)) {
        return plain;
    }
    return cost.has_tls && is_full(tls, percent) ? tls : NULL;
}

size_t connection_memory_reserve(const struct core *c, struct connection_cost cost)
{
    const struct memory_budget *b = c->memory[MEMORY_CONNECTIONS].budget;
    const size_t each = cost.own_bytes + SOCKET_BYTES + (cost.has_tls ? TLS_BYTES : 0);

    return b == NULL ? SIZE_MAX : b->state_bytes / ALWAYS_ADMITTED_PART / each;
}

static void charge(struct memory_account *a, size_t bytes, const struct env_address *peer)
{
    memory_charge(a, bytes);
    memory_user_adds(a, MEMORY_USER_CLIENT, bytes_of(peer->host), bytes);
}

void connection_memory_charge(struct core *c, struct connection_cost cost,
                              const struct env_address *peer)
{
    charge(&c->memory[MEMORY_CONNECTIONS], cost.own_bytes + SOCKET_BYTES, peer);
    if (cost.has_tls) {
        charge(&c->memory[MEMORY_TLS], TLS_BYTES, peer);
    }
}

void connection_memory_release(struct core *c, struct connection_cost cost)
{
    memory_release(&c->memory[MEMORY_CONNECTIONS], cost.own_bytes + SOCKET_BYTES);
    if (cost.has_tls) {
        memory_release(&c->memory[MEMORY_TLS], TLS_BYTES);
    }
}

bool waiting_memory_take(struct core *c, size_t bytes, struct bytes client)
{
    struct memory_account *a = &c->memory[MEMORY_WAITING_FETCHES];

    if (!memory_try_charge(a, bytes)) {
        return false;
    }
    if (bytes > SMALL_WAIT_BYTES && memory_excess(a, LARGE_WAITS_PERCENT) > 0) {
        memory_release(a, bytes);
        return false;
    }
    memory_user_adds(a, MEMORY_USER_CLIENT, client, bytes);
    return true;
}

bool waiting_memory_is_short(const struct core *c, size_t bytes)
{
    return memory_excess(&c->memory[MEMORY_WAITING_FETCHES],
                         bytes > SMALL_WAIT_BYTES ? LARGE_WAITS_END_PERCENT : 100) > 0;
}
