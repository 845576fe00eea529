/* protocol/retention_settings.c: the settings that decide how long a topic keeps its records.
 *
 * A link and `weir link reverse` both use them, so that the preview says what the link will do.
 */
#include "protocol/retention_settings.h"

#include <string.h>

bool cleanup_policy_has(struct bytes value, const char *policy)
{
    return value.len > 0 && memmem(value.at, value.len, policy, strlen(policy)) != NULL;
}

static int64_t limit_of(struct bytes value)
{
    int64_t limit;

    return bytes_to_i64(value, &limit) == OK && limit >= 0 ? limit : INT64_MAX;
}

bool setting_deletes_more(struct bytes name, struct bytes own, struct bytes other)
{
    if (bytes_equal(name, BYTES("cleanup.policy"))) {
        return (cleanup_policy_has(other, "compact") && !cleanup_policy_has(own, "compact")) ||
               (cleanup_policy_has(other, "delete") && !cleanup_policy_has(own, "delete"));
    }
    if (bytes_equal(name, BYTES("weir.retention.from"))) {
        return bytes_equal(other, BYTES("record")) && !bytes_equal(own, other);
    }
    return (bytes_equal(name, BYTES("retention.ms")) ||
            bytes_equal(name, BYTES("retention.bytes"))) &&
           limit_of(other) < limit_of(own);
}

bool setting_is_local(struct bytes name)
{
    static const char *const prefixes[] = {
        "follower.replication.", "leader.replication.", "min.insync.replicas",
        "unclean.leader.",       "local.retention.",    "remote.",
        "weir.remote.",          "weir.durability",     "weir.replay."};

    for (size_t i = 0; i < COUNT_OF(prefixes); i++) {
        if (bytes_starts_with(name, bytes_of(prefixes[i]))) {
            return true;
        }
    }
    return false;
}
