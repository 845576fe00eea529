/* broker/http/http_media.c: reads media ranges and their weights (RFC 9110, section 12.5.1).
 *
 * Quoted parameters are not supported, and a range with weight 0 does not take a type away from a wider range.
 */
#include "broker/http/http_media.h"

#include "protocol/sasl/mechanism.h"

enum { WEIGHT_MAX = 1000 };

static struct bytes take_trimmed(struct bytes *rest, uint8_t separator)
{
    struct bytes field = sasl_take_field(rest, separator);

    return field.len == 0 ? BYTES("") : bytes_trim(field);
}

/* Returns the q parameter in thousandths. Java's default Accept header has "q=.2". */
static int weight_of(struct bytes parameters)
{
    while (parameters.len > 0) {
        struct bytes value = take_trimmed(&parameters, ';');

        if (!bytes_equal_ignoring_case(take_trimmed(&value, '='), BYTES("q"))) {
            continue;
        }
        int weight = bytes_equal(take_trimmed(&value, '.'), BYTES("1")) ? WEIGHT_MAX : 0;
        int unit = WEIGHT_MAX;
        for (size_t i = 0; i < value.len && value.at[i] >= '0' && value.at[i] <= '9'; i++) {
            unit /= 10;
            weight += (value.at[i] - '0') * unit;
        }
        return MIN(weight, (int)WEIGHT_MAX);
    }
    return WEIGHT_MAX;
}

static bool range_has(struct bytes range, struct bytes type)
{
    struct bytes major = take_trimmed(&range, '/');

    return bytes_equal(major, BYTES("*")) ||
           (bytes_equal_ignoring_case(major, take_trimmed(&type, '/')) &&
            (bytes_equal(range, BYTES("*")) || bytes_equal_ignoring_case(range, type)));
}

int http_media_find(struct bytes content_type, const char *const *types, int count)
{
    struct bytes name = take_trimmed(&content_type, ';');

    for (int i = 0; i < count; i++) {
        if (bytes_equal_ignoring_case(name, bytes_of(types[i]))) {
            return i;
        }
    }
    return -1;
}

int http_media_choose(struct bytes accept, const char *const *types, int count)
{
    int best = accept.len == 0 ? 0 : -1, best_weight = 0;

    while (accept.len > 0 && best_weight < WEIGHT_MAX) {
        struct bytes parameters = take_trimmed(&accept, ',');
        struct bytes range = take_trimmed(&parameters, ';');
        int weight = weight_of(parameters);

        for (int i = 0; i < count && weight > best_weight; i++) {
            if (range_has(range, bytes_of(types[i]))) {
                best = i;
                best_weight = weight;
            }
        }
    }
    return best;
}
