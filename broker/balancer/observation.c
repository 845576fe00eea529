/* broker/balancer/observation.c: reads the balancer's settings. Those of the current controller apply.
 *
 * They are read for each round, so a change needs no restart.
 */
#include "broker/balancer/observation.h"

#include "broker/image/config_view.h"

enum { GRACE_INTERVALS = 2 };

static uint64_t duration_us(const struct config_view *view, enum config_key key)
{
    const int64_t ms = config_view_i64(view, key);

    return ms < 0 ? BALANCER_NEVER : (uint64_t)ms * US_PER_MS;
}

struct balancer_settings balancer_settings_of(const struct config *config,
                                              const struct image *image)
{
    const struct config_view view = config_view_of(config, image);
    enum config_level from;
    const struct bytes mode =
        bytes_trim(config_view_text(&view, CONFIG_WEIR_BALANCER_ENABLE, &from));
    const uint64_t interval_us = duration_us(&view, CONFIG_WEIR_BALANCER_INTERVAL_MS);

    return (struct balancer_settings){
        .is_automatic = bytes_equal(mode, BYTES("auto")) ? image_balancer(image).is_new_cluster
                                                         : bytes_equal(mode, BYTES("true")),
        .disk_percent = (int32_t)config_view_i64(&view, CONFIG_WEIR_BALANCER_DISK_PERCENT),
        .moves_per_node = (int32_t)config_view_i64(&view, CONFIG_WEIR_BALANCER_MOVES_PER_NODE),
        .interval_us = interval_us,
        .grace_us = GRACE_INTERVALS * interval_us,
        .down_us = duration_us(&view, CONFIG_WEIR_BALANCER_NODE_DOWN_MS),
        .skew_us = duration_us(&view, CONFIG_WEIR_BALANCER_SKEW_MS)};
}

uint64_t repair_in_us(const struct balancer_settings *s, const struct watched_node *n,
                      uint64_t now_us)
{
    if (!s->is_automatic || !n->is_down || n->is_excused || s->down_us == BALANCER_NEVER) {
        return BALANCER_NEVER;
    }
    return s->down_us - MIN(now_us - n->down_since_us, s->down_us);
}
