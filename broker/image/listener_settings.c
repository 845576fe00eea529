/* broker/image/listener_settings.c: finds listener.name.* settings.
 *
 * Names are compared in place, so a lookup needs no memory.
 */
#include "broker/image/listener_settings.h"

#include "broker/config/listener_protocol.h"

struct bytes listener_own_setting(const struct config_view *v, struct bytes listener,
                                  struct bytes mechanism, enum config_key key)
{
    const struct own_configs levels[] = {v->broker, v->cluster};

    for (size_t level = 0; level < COUNT_OF(levels); level++) {
        for (int32_t i = 0; i < levels[level].len; i++) {
            if (listener_setting_is(levels[level].at[i].key, listener, mechanism, key)) {
                return levels[level].at[i].value;
            }
        }
    }
    return config_of_listener(v->config, listener, mechanism, key);
}

struct bytes listener_setting(const struct config_view *v, struct bytes listener,
                              struct bytes mechanism, enum config_key key)
{
    struct bytes value = listener_own_setting(v, listener, mechanism, key);
    enum config_level from;

    if (value.at == NULL && mechanism.at != NULL) {
        value = listener_own_setting(v, listener, BYTES_NULL, key);
    }
    return value.at != NULL ? value : config_view_text(v, key, &from);
}
