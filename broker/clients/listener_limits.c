/* broker/clients/listener_limits.c: looks up connection limits.
 *
 * FAILURE  Older versions stored these settings without using them, so a value in the metadata may be malformed. It is skipped.
 */
#include "broker/clients/listener_limits.h"

#include "broker/config/config_value.h"
#include "broker/config/ip_overrides.h"

enum { SECOND_US = 1000 * 1000 };

static bool is_limit_of(struct image_config c, struct bytes listener, enum config_key key,
                        int64_t *limit)
{
    struct config_name name = config_name_of(c.key);

    return name.of_listener && name.key == key &&
           bytes_equal_ignoring_case(name.listener, listener) &&
           config_number(CONFIG_INT, c.value, limit) && *limit >= 0;
}

int64_t listener_limit(const struct config_view *v, struct bytes listener, enum config_key key)
{
    const struct own_configs levels[] = {v->broker, v->cluster};
    const struct config_extra *extra;
    int64_t limit;

    for (size_t level = 0; level < COUNT_OF(levels); level++) {
        for (int32_t i = 0; i < levels[level].len; i++) {
            if (is_limit_of(levels[level].at[i], listener, key, &limit)) {
                return limit;
            }
        }
    }
    for (int i = 0; (extra = config_extra(v->config, i)) != NULL; i++) {
        struct image_config c = {bytes_of(extra->name), bytes_of(extra->value)};

        if (is_limit_of(c, listener, key, &limit)) {
            return limit;
        }
    }
    return INT32_MAX;
}

int64_t address_limit(const struct config_view *v, struct bytes resolved, const char *address)
{
    enum config_level from;
    struct bytes overrides = config_view_text(v, CONFIG_MAX_CONNECTIONS_PER_IP_OVERRIDES, &from);
    int64_t limit = ip_overrides_find(from == CONFIG_LEVEL_STATIC ? resolved : overrides, address);

    return limit >= 0 ? limit : config_view_i64(v, CONFIG_MAX_CONNECTIONS_PER_IP);
}

static uint64_t interval_us(int64_t per_second)
{
    return (uint64_t)(SECOND_US / MAX(per_second, 1));
}

uint64_t accept_rate_wait_us(const struct accept_rate *r, int64_t per_second, uint64_t now_us)
{
    uint64_t owed_us = MAX(r->paid_until_us, now_us) - now_us + interval_us(per_second);

    return owed_us > SECOND_US ? owed_us - SECOND_US : 0;
}

void accept_rate_count(struct accept_rate *r, int64_t per_second, uint64_t now_us)
{
    r->paid_until_us = MAX(r->paid_until_us, now_us) + interval_us(per_second);
}
