/* broker/image/listener_settings.c: finds listener.name.* settings.
 *
 * Names are compared in place, so a lookup needs no memory.
 */
#include "broker/image/listener_settings.h"

static bool is_separator(uint8_t c)
{
    return c == '.' || c == '_' || c == '-';
}

/* Removes `part` and the dot after it from the front of *name; false if *name does not start with them. */
static bool take_part(struct bytes *name, struct bytes part)
{
    if (name->len <= part.len || name->at[part.len] != '.') {
        return false;
    }
    for (size_t i = 0; i < part.len; i++) {
        if (!(name->at[i] == '.' && is_separator(part.at[i])) &&
            !bytes_equal_ignoring_case(bytes_slice(*name, i, 1), bytes_slice(part, i, 1))) {
            return false;
        }
    }
    *name = bytes_slice(*name, part.len + 1, name->len);
    return true;
}

static bool matches(struct bytes name, struct bytes listener, struct bytes mechanism,
                    enum config_key key)
{
    return take_part(&name, BYTES("listener.name")) && take_part(&name, listener) &&
           (mechanism.at == NULL || take_part(&name, mechanism)) &&
           bytes_equal(name, bytes_of(config_info(key)->name));
}

struct bytes listener_own_setting(const struct config_view *v, struct bytes listener,
                                  struct bytes mechanism, enum config_key key)
{
    const struct own_configs levels[] = {v->broker, v->cluster};
    const struct config_extra *extra;
    struct bytes found = BYTES_NULL;

    for (size_t level = 0; level < COUNT_OF(levels); level++) {
        for (int32_t i = 0; i < levels[level].len; i++) {
            if (matches(levels[level].at[i].key, listener, mechanism, key)) {
                return levels[level].at[i].value;
            }
        }
    }
    /* The last spelling wins: variables are read after the file. */
    for (int i = 0; (extra = config_extra(v->config, i)) != NULL; i++) {
        if (matches(bytes_of(extra->name), listener, mechanism, key)) {
            found = bytes_trim(bytes_of(extra->value));
        }
    }
    return found;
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
