/* broker/image/group_config.c: settings of groups (KIP-848, KIP-1043): what one may be set to, and what is in force.
 *
 * WHY      A group may keep its own times, but only within what the brokers allow. Those bounds may be changed after
 *          the group was set up; so they are looked at when a value is taken and again when it is used.
 * RULES    Type and range of the key itself; the bounds of the brokers; a session longer than the interval of the
 *          heartbeats that keep it alive (group_configs_check).
 */
#include "broker/config/config_value.h"

#include "broker/image/config_view.h"
#include "protocol/record_filter.h"

enum {
    SECOND_MS = 1000,
    MINUTE_MS = 60 * SECOND_MS,
    HOUR_MS = 60 * MINUTE_MS,
    DAY_MS = 24 * HOUR_MS
};

/* Of one part of a duration. Longer ones reach back before 1970 just as well. */
#define DURATION_MS_MAX ((int64_t)1 << 48)

struct bytes group_config_default(const struct config_view *v, enum group_config_key key,
                                  enum config_level *from)
{
    const struct config_info *info = group_config_info(key);

    if (info->broker_keys == NULL) {
        *from = CONFIG_LEVEL_DEFAULT;
        return bytes_of(info->default_text);
    }
    enum config_key broker_key = config_find(bytes_of(info->broker_keys));
    ASSERT(broker_key != CONFIG_KEY_COUNT);
    struct bytes value = config_view_text(v, broker_key, from);
    if (config_info(broker_key)->type == CONFIG_LIST && info->type != CONFIG_LIST) {
        return bytes_trim(bytes_take_until(&value, ',')); /* the first of several is the default */
    }
    return value;
}

/* A broker key that bounds a group's; `none` when there is no such bound. */
static int64_t bound(const struct config_view *v, const char *broker_key, int64_t none)
{
    return broker_key == NULL ? none : config_view_i64(v, config_find(bytes_of(broker_key)));
}

static bool is_digit_at(struct bytes text, size_t at)
{
    return at < text.len && text.at[at] >= '0' && text.at[at] <= '9';
}

static bool is_letter_at(struct bytes text, size_t at, uint8_t letter)
{
    return bytes_equal_ignoring_case(bytes_slice(text, at, 1), (struct bytes){&letter, 1});
}

/* Takes a number and its unit off `text` and adds it to *ms. Only seconds may have a fraction. False: that part is not there. */
static bool take_part(struct bytes *text, uint8_t unit, int64_t unit_ms, int64_t *ms)
{
    int64_t whole = 0, fraction_ms = 0;
    size_t at = 0;

    for (; is_digit_at(*text, at); at++) {
        whole = MIN(whole * 10 + (text->at[at] - '0'), DURATION_MS_MAX / unit_ms);
    }
    if (at > 0 && at < text->len && text->at[at] == '.' && unit == 'S') {
        for (int64_t place_ms = 100; is_digit_at(*text, ++at); place_ms /= 10) {
            fraction_ms += place_ms * (text->at[at] - '0');
        }
    }
    if (at == 0 || !is_letter_at(*text, at, unit)) {
        return false;
    }
    *text = bytes_slice(*text, at + 1, text->len);
    *ms += whole * unit_ms + fraction_ms;
    return true;
}

bool group_reset_duration(struct bytes policy, int64_t *ms)
{
    struct bytes prefix = BYTES("by_duration:");

    *ms = 0;
    if (!bytes_starts_with(policy, prefix) || !is_letter_at(policy, prefix.len, 'P')) {
        return false;
    }
    struct bytes text = bytes_slice(policy, prefix.len + 1, policy.len);
    bool any = take_part(&text, 'D', DAY_MS, ms);
    if (text.len == 0) {
        return any;
    }
    if (!is_letter_at(text, 0, 'T')) {
        return false;
    }
    text = bytes_slice(text, 1, text.len);
    any = take_part(&text, 'H', HOUR_MS, ms);
    any = take_part(&text, 'M', MINUTE_MS, ms) || any;
    any = take_part(&text, 'S', SECOND_MS, ms) || any;
    return any && text.len == 0;
}

/* Each of these returns what is wrong with a value, or null. */

static struct bytes reset_policy_problem(struct bytes value)
{
    int64_t ms;

    if (bytes_equal(value, BYTES("latest")) || bytes_equal(value, BYTES("earliest")) ||
        group_reset_duration(value, &ms)) {
        return BYTES_NULL;
    }
    return BYTES(
        "Value must be 'earliest', 'latest', or 'by_duration:' followed by a duration such as "
        "PT1H30M");
}

/* Kafka accepts a name without the prefix and then drops the dead letters. Here they would wait for ever. */
static struct bytes dead_letter_topic_problem(const struct config_view *v, struct bytes name,
                                              struct arena *arena)
{
    enum config_level from;
    struct bytes prefix =
        config_view_text(v, CONFIG_ERRORS_DEADLETTERQUEUE_TOPIC_NAME_PREFIX, &from);

    if (bytes_starts_with(name, BYTES("__"))) {
        return BYTES("The name of a dead-letter topic must not start with '__'");
    }
    if (name.len > 0 && !bytes_starts_with(name, prefix)) {
        return arena_format(arena,
                            "The name of a dead-letter topic must start with '%.*s' "
                            "(the broker setting errors.deadletterqueue.topic.name.prefix)",
                            BYTES_ARG(prefix));
    }
    return BYTES_NULL;
}

static struct bytes filter_problem(struct bytes text, struct arena *arena)
{
    struct record_filter *filter = NULL;
    enum err e = text.len == 0 ? OK : record_filter_parse(text, &filter);

    record_filter_free(filter);
    return e == OK ? BYTES_NULL : arena_format(arena, "%s", err_reason());
}

static struct bytes streams_assignor_problem(const struct config_view *v, struct bytes name,
                                             struct arena *arena)
{
    enum config_level from;
    struct bytes assignors = config_view_text(v, CONFIG_GROUP_STREAMS_ASSIGNORS, &from);

    return config_list_has(assignors, name)
               ? BYTES_NULL
               : arena_format(arena, "Supported assignors are: %.*s", BYTES_ARG(assignors));
}

static enum err check_text(const struct config_view *v, enum group_config_key key,
                           struct bytes value, struct arena *arena, struct bytes *why)
{
    *why = BYTES_NULL;
    if (key == GROUP_CONFIG_SHARE_AUTO_OFFSET_RESET) {
        *why = reset_policy_problem(value);
    } else if (key == GROUP_CONFIG_ERRORS_DEADLETTERQUEUE_TOPIC_NAME) {
        *why = dead_letter_topic_problem(v, value, arena);
    } else if (key == GROUP_CONFIG_WEIR_SHARE_FILTER) {
        *why = filter_problem(value, arena);
    } else if (key == GROUP_CONFIG_STREAMS_ASSIGNOR_NAME) {
        *why = streams_assignor_problem(v, value, arena);
    }
    return why->at == NULL && !arena->exhausted ? OK : ERR_USAGE;
}

enum err group_config_check(const struct config_view *v, enum group_config_key key,
                            struct bytes value, struct arena *arena, struct bytes *why)
{
    const struct config_info *info = group_config_info(key);
    int64_t least = bound(v, info->least, INT64_MIN), most = bound(v, info->most, INT64_MAX);
    int64_t number = least;

    TRY(config_check_value(info, value, arena, why));
    TRY(check_text(v, key, bytes_trim(value), arena, why));
    bool right = config_number(info->type, value, &number);
    ASSERT(right);
    if (number < least) {
        *why = arena_format(arena, "%s must be greater than or equal to %s (%" PRId64 ")",
                            info->name, info->least, least);
        return ERR_USAGE;
    }
    if (number > most) {
        *why = arena_format(arena, "%s must be less than or equal to %s (%" PRId64 ")", info->name,
                            info->most, most);
        return ERR_USAGE;
    }
    return OK;
}

struct bytes group_config_text(const struct config_view *v, struct own_configs own,
                               enum group_config_key key)
{
    struct bytes value = own_config(own, bytes_of(group_config_info(key)->name));
    enum config_level from;

    return value.at == NULL ? group_config_default(v, key, &from) : value;
}

int64_t group_config_number(const struct config_view *v, struct own_configs own,
                            enum group_config_key key)
{
    const struct config_info *info = group_config_info(key);
    struct bytes value = group_config_text(v, own, key);
    int64_t number = 0;

    bool right = config_number(info->type, value, &number);
    ASSERT(right); /* it was checked before it was taken */
    number = MAX(number, bound(v, info->least, INT64_MIN));
    return MIN(number, bound(v, info->most, INT64_MAX));
}

enum err group_configs_check(const struct config_view *v, struct own_configs own,
                             struct arena *arena, struct bytes *why)
{
    static const struct {
        enum group_config_key session, heartbeat;
    } pairs[] = {
        {GROUP_CONFIG_CONSUMER_SESSION_TIMEOUT_MS, GROUP_CONFIG_CONSUMER_HEARTBEAT_INTERVAL_MS},
        {GROUP_CONFIG_SHARE_SESSION_TIMEOUT_MS, GROUP_CONFIG_SHARE_HEARTBEAT_INTERVAL_MS},
        {GROUP_CONFIG_STREAMS_SESSION_TIMEOUT_MS, GROUP_CONFIG_STREAMS_HEARTBEAT_INTERVAL_MS}};

    for (size_t i = 0; i < COUNT_OF(pairs); i++) {
        if (group_config_number(v, own, pairs[i].session) <=
            group_config_number(v, own, pairs[i].heartbeat)) {
            *why = arena_format(arena, "%s must be greater than %s",
                                group_config_info(pairs[i].session)->name,
                                group_config_info(pairs[i].heartbeat)->name);
            return ERR_USAGE;
        }
    }
    return OK;
}

int64_t group_config_i64(const struct config *c, const struct image *i, struct bytes group,
                         enum group_config_key key)
{
    struct config_view v = config_view_of(c, i);
    struct own_configs own = {NULL, 0};

    ASSERT(group_config_info(key)->type != CONFIG_STRING &&
           group_config_info(key)->type != CONFIG_LIST);
    if (i != NULL) {
        own.at = image_group_configs(i, group, &own.len);
    }
    return group_config_number(&v, own, key);
}
