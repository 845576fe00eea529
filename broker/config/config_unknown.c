/* broker/config/config_unknown.c: reports unknown settings and settings without effect.
 *
 * WHY      An old server.properties contains settings of earlier Kafka versions, plug-ins and other programs. Kafka ignores them,
 *          so Weir must start with them too. A typo, however, is a setting that the operator relies on. So a name that is close
 *          to a known one fails the startup, and all other unknown names are logged in one line.
 * TYPOS    A name is close if its case-insensitive edit distance is at most CONFIG_MISTYPED_LETTERS. The settings of older
 *          versions and of clients differ by more (tests/unit/config_test.c checks many).
 */
#include "broker/config/config.h"

#include "broker/config/config_unused.h"
#include "broker/config/image_variables.h"

enum { NEAR_NAME_BYTES = 80, SENTENCE_BYTES_MAX = 1 << 20 };

static const struct {
    const char *name, *now;
} old_keys[] = {
#define OLD_KEY(key, successor) {(key), (successor)},
#include "broker/config/config.def"
};

static uint8_t small(uint8_t c)
{
    return c >= 'A' && c <= 'Z' ? (uint8_t)(c + 32) : c;
}

/* Returns the Levenshtein distance, computed one row at a time. */
static size_t distance(struct bytes a, struct bytes b)
{
    size_t row[NEAR_NAME_BYTES + 1];

    for (size_t j = 0; j <= b.len; j++) {
        row[j] = j;
    }
    for (size_t i = 1; i <= a.len; i++) {
        size_t diagonal = row[0];
        row[0] = i;
        for (size_t j = 1; j <= b.len; j++) {
            size_t change = diagonal + (small(a.at[i - 1]) == b.at[j - 1] ? 0 : 1);
            diagonal = row[j];
            row[j] = MIN(change, MIN(row[j], row[j - 1]) + 1);
        }
    }
    return row[b.len];
}

/* Returns the known key with the smallest edit distance, or NULL if that exceeds `most`. */
static const char *nearest(struct bytes name, size_t most)
{
    const char *best = NULL;

    if (name.len > NEAR_NAME_BYTES) {
        return NULL;
    }
    for (int i = 0; i < CONFIG_KEY_COUNT; i++) {
        struct bytes known = bytes_of(config_info((enum config_key)i)->name);
        if (known.len > NEAR_NAME_BYTES || known.len > name.len + most ||
            name.len > known.len + most) {
            continue;
        }
        size_t d = distance(name, known);
        if (d < most || (d == most && best == NULL)) {
            most = d;
            best = (const char *)known.at;
        }
    }
    return best;
}

const char *config_nearest(struct bytes name)
{
    return nearest(name, name.len / 4 + 1);
}

const char *config_successor(struct bytes name)
{
    for (size_t i = 0; i < COUNT_OF(old_keys); i++) {
        if (bytes_equal(name, bytes_of(old_keys[i].name))) {
            return old_keys[i].now;
        }
    }
    return NULL;
}

const char *config_mistyped(struct bytes name)
{
    return config_successor(name) != NULL ? NULL : nearest(name, CONFIG_MISTYPED_LETTERS);
}

/* ---- the line that lists ignored settings ---- */

static enum err add_name(struct buf *to, bool first, const char *name)
{
    return buf_add_format(to, "%s%s", first ? "" : ", ", name);
}

static enum err add_known(const struct config *c, struct buf *to)
{
    bool any = false;

    for (int i = 0; i < CONFIG_KEY_COUNT; i++) {
        const struct config_info *info = config_info((enum config_key)i);
        if (config_is_set(c, (enum config_key)i) && info->use == CONFIG_STORED) {
            TRY(add_name(to, !any, info->name));
            any = true;
        }
    }
    return any ? buf_add(to, BYTES(" (without effect here)")) : OK;
}

static bool has_effect(struct bytes name)
{
    return config_is_listener_limit(config_name_of(name)) || config_is_listener_security(name) ||
           image_variable_names_secret(name) || bytes_equal(name, BYTES("java.security.krb5.conf"));
}

static enum err add_unknown(const struct config *c, struct buf *to)
{
    const struct config_extra *extra;
    bool any = false;

    for (int i = 0; (extra = config_extra(c, i)) != NULL; i++) {
        struct bytes name = bytes_of(extra->name);
        if (has_effect(name)) {
            continue;
        }
        const char *now = config_successor(name), *near = config_mistyped(name);
        TRY(buf_add(to, bytes_of(any ? ", " : to->len > 0 ? "; " : "")));
        TRY(buf_add(to, name));
        any = true;
        if (now != NULL) {
            TRY(buf_add_format(to, " (now %s)", now));
        } else if (near != NULL) {
            TRY(buf_add_format(to, " (did you mean %s?)", near));
        }
    }
    return any ? buf_add(to, BYTES(" (unknown settings)")) : OK;
}

static enum err add_tiering_advice(const struct config *c, struct buf *to)
{
    if (!config_is_set(c, CONFIG_REMOTE_LOG_STORAGE_SYSTEM_ENABLE) &&
        !config_is_set(c, CONFIG_REMOTE_LOG_STORAGE_MANAGER_CLASS_NAME) &&
        !config_is_set(c, CONFIG_REMOTE_LOG_METADATA_MANAGER_CLASS_NAME)) {
        return OK;
    }
    return buf_add(
        to,
        config_text(c, CONFIG_WEIR_REMOTE_URL).len > 0
            ? BYTES("; tiered storage is on because weir.remote.url is set, and needs no plugin")
            : BYTES("; tiered storage needs no plugin: to use it, set weir.remote.url"));
}

struct bytes config_ignored(const struct config *c, struct arena *arena)
{
    struct buf text;
    struct bytes out = BYTES_NULL;

    buf_init(&text, SENTENCE_BYTES_MAX);
    enum err e = add_known(c, &text);
    e = e == OK ? add_tiering_advice(c, &text) : e;
    e = e == OK ? add_unknown(c, &text) : e;
    e = e == OK ? config_unused_protections(c, &text) : e;
    if (e == OK && text.len > 0) {
        out = arena_copy(arena, buf_view(&text));
    }
    buf_deinit(&text);
    return out;
}

const char *config_warning(const struct config *c)
{
    const struct config_extra *extra;
    bool zookeeper = false;

    for (int i = 0; (extra = config_extra(c, i)) != NULL; i++) {
        zookeeper = zookeeper || (strcmp(extra->name, "zookeeper.connect") == 0 && *extra->value);
    }
    if (!zookeeper || config_text(c, CONFIG_CONTROLLER_QUORUM_VOTERS).len > 0 ||
        config_text(c, CONFIG_CONTROLLER_QUORUM_BOOTSTRAP_SERVERS).len > 0 ||
        config_text(c, CONFIG_WEIR_SEEDS).len > 0) {
        return NULL;
    }
    /* Every broker warns, because the first broker of a ZooKeeper cluster cannot be told from a standalone broker. */
    return "zookeeper.connect is ignored, so this broker runs as A CLUSTER OF ITS OWN and shares "
           "no "
           "data with other brokers. To form one cluster, start every broker with an empty data "
           "directory and the same controller.quorum.voters (KAFKA_CONTROLLER_QUORUM_VOTERS), "
           "such as 1@kafka1:9092,2@kafka2:9092,3@kafka3:9092";
}
