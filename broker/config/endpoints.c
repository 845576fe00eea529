/* broker/config/endpoints.c: combines listeners and advertised.listeners.
 *
 * WHY      Containers usually have an internal and an external listener. With one advertised address, half of the clients would get a
 *          name that they cannot resolve.
 * KAFKA    Weir differs in three ways. Without an advertised host, or with a wildcard, Kafka advertises the machine's name or refuses
 *          to start; Weir advertises the address that the client connected to. A listener that is missing from advertised.listeners
 *          advertises its bind address. A single listener is paired with a single advertised address even if their names differ.
 */
#include "broker/config/endpoints.h"

#include "broker/config/config_value.h"

bool host_is_everywhere(struct bytes host)
{
    return host.len == 0 || bytes_equal(host, BYTES("0.0.0.0")) || bytes_equal(host, BYTES("::"));
}

static bool is_broker(const struct config *config)
{
    return config_list_has(config_text(config, CONFIG_PROCESS_ROLES), BYTES("broker"));
}

/* Parses a listener setting, and keeps either the client listeners or the controller listeners. */
static enum err some_of(const struct config *config, enum config_key key, bool for_clients,
                        struct listener_config out[LISTENER_COUNT_MAX], int *count)
{
    struct bytes controllers = config_text(config, CONFIG_CONTROLLER_LISTENER_NAMES);
    struct listener_config all[LISTENER_COUNT_MAX];
    int all_count = 0;

    *count = 0;
    TRY(config_listeners(config_text(config, key), all, &all_count));
    for (int i = 0; i < all_count; i++) {
        bool is_for_clients = is_broker(config) && !config_list_has(controllers, all[i].name);
        if (is_for_clients == for_clients) {
            out[(*count)++] = all[i];
        }
    }
    return OK;
}

static struct listener_config endpoint_of(struct bytes listener, const struct listener_config *at)
{
    bool everywhere = host_is_everywhere(at->host);

    return (struct listener_config){
        .name = listener, .host = everywhere ? BYTES("") : at->host, .port = at->port};
}

/* By default a listener advertises its bind address. If two listeners have the same name, each advertises the address that the client
 * connected to. */
static void advertise_defaults(struct endpoints *e)
{
    int count = e->count + e->count_controllers;

    for (int i = 0; i < count; i++) {
        const struct listener_config *l = &e->listeners[i];

        e->advertised[i] = endpoint_of(l->name, l);
        for (int j = 0; j < count; j++) {
            if (j != i && bytes_equal(e->listeners[j].name, l->name)) {
                e->advertised[i] = (struct listener_config){.name = l->name, .host = BYTES("")};
            }
        }
    }
}

static enum err advertise_client_listeners(struct endpoints *e, const struct listener_config *at,
                                           int count)
{
    for (int i = count - 1; i >= 0;
         i--) { /* backwards, so that the first of two entries with the same name wins */
        bool found = false;

        for (int j = 0; j < e->count; j++) {
            struct bytes name = e->listeners[j].name;
            if (bytes_equal(name, at[i].name) || (count == 1 && e->count == 1)) {
                e->advertised[j] = endpoint_of(name, &at[i]);
                found = true;
            }
        }
        if (!found) {
            return fail(ERR_USAGE,
                        "advertised.listeners names %.*s, but listeners has no client listener of "
                        "that name",
                        BYTES_ARG(at[i].name));
        }
    }
    return OK;
}

/* Applies the advertised addresses of controller listeners, which are optional. An address without a matching listener is ignored,
 * because brokers and controllers often share one configuration file. */
static void advertise_controller_listeners(struct endpoints *e, const struct listener_config *at,
                                           int count)
{
    for (int i = count - 1; i >= 0; i--) {
        for (int j = e->count; j < e->count + e->count_controllers; j++) {
            if (bytes_equal(e->listeners[j].name, at[i].name)) {
                e->advertised[j] = endpoint_of(at[i].name, &at[i]);
            }
        }
    }
}

enum err endpoints_of(const struct config *config, struct endpoints *out)
{
    struct listener_config advertised[LISTENER_COUNT_MAX];
    int count = 0;

    *out = (struct endpoints){0};
    TRY(some_of(config, CONFIG_LISTENERS, true, out->listeners, &out->count));
    if (out->count == 0 && is_broker(config)) {
        return fail(
            ERR_USAGE,
            "there is no listener for clients, because controller.listener.names includes all "
            "of them: add a listener, or set process.roles=controller");
    }
    TRY(some_of(config, CONFIG_LISTENERS, false, &out->listeners[out->count],
                &out->count_controllers));
    advertise_defaults(out);
    TRY(some_of(config, CONFIG_ADVERTISED_LISTENERS, false, advertised, &count));
    advertise_controller_listeners(out, advertised, count);
    TRY(some_of(config, CONFIG_ADVERTISED_LISTENERS, true, advertised, &count));
    return advertise_client_listeners(out, advertised, count);
}
