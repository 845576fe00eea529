/* tools/apply/setting_risk.c: one rule for each setting that protects records.
 *
 * Rules compare the values in force, so setting a value below the default and removing one above it are both found.
 */
#include "tools/apply/setting_risk.h"

#include "broker/config/config_value.h"
#include "tools/admin/share_group.h"

enum { MINUTE_MS = 60 * 1000, HOUR_MS = 60 * MINUTE_MS };

enum trigger {
    LOWERED,          /* a negative value means no limit */
    LOWERED_DEPTH,    /* the same, unless a full queue refuses new jobs */
    LOWERED_OVERRIDE, /* the same; 0 means that another setting applies */
    CHANGED,          /* to anything but the safe value, if there is one */
    EMPTIED,
    POLICY_ADDED,
};

#define DELETES "delete records"
#define DROPS   "drop jobs"
#define WEAKENS "lose acknowledged records in a failure"

static const struct rule {
    const char *name;
    enum trigger trigger;
    const char *effect, *safe;
} rules[] = {
    {"cleanup.policy", POLICY_ADDED, DELETES, NULL},
    {"delete.retention.ms", LOWERED, "delete tombstones", NULL},
    {"errors.deadletterqueue.copy.record.enable", CHANGED, DROPS, "true"},
    {"errors.deadletterqueue.group.enable", CHANGED, DELETES, "true"},
    {"errors.deadletterqueue.topic.name", EMPTIED, DROPS, NULL},
    {"min.compaction.lag.ms", LOWERED, DELETES, NULL},
    {"min.insync.replicas", LOWERED, WEAKENS, NULL},
    {"remote.log.delete.on.disable", CHANGED, DELETES, "false"},
    {"remote.storage.enable", CHANGED, DELETES, "true"},
    {"retention.bytes", LOWERED, DELETES, NULL},
    {"retention.ms", LOWERED, DELETES, NULL},
    {"share.auto.offset.reset", CHANGED, "skip jobs in new partitions", "earliest"},
    {"share.delivery.count.limit", LOWERED, DROPS, NULL},
    {"unclean.leader.election.enable", CHANGED, WEAKENS, "false"},
    {"weir.dead.letters.protect", CHANGED, DELETES, "true"},
    {"weir.durability", CHANGED, WEAKENS, "fsync"},
    {"weir.queue", CHANGED, "change which records expire", NULL},
    {"weir.queue.dedup.max", LOWERED, "repeat jobs", NULL},
    {"weir.queue.dedup.ms", CHANGED, "skip or repeat jobs", NULL},
    {"weir.queue.dedup.transactions", CHANGED, "skip or repeat jobs", NULL},
    {"weir.queue.delete.finished", CHANGED, DELETES, "false"},
    {"weir.queue.depth.max", LOWERED_DEPTH, DROPS, NULL},
    {"weir.queue.depth.max.bytes", LOWERED_DEPTH, DROPS, NULL},
    {"weir.queue.overflow", CHANGED, DROPS, "refuse"},
    {"weir.queue.unused.ms", LOWERED, "delete the topic", NULL},
    {"weir.replay.until.ms", CHANGED, "make new groups skip or replay records", NULL},
    {"weir.retention.from", CHANGED, DELETES, "append"},
    {"weir.share.attempts", CHANGED, DROPS, "unlimited"},
    {"weir.share.attempts.max", LOWERED_OVERRIDE, DROPS, NULL},
    {"weir.share.expired", CHANGED, DROPS, "dead-letter"},
    {"weir.share.filter", CHANGED, "skip jobs", ""},
    {"weir.share.ttl.ms", LOWERED, DROPS, NULL},
    {"weir.share.unused.ms", LOWERED, "delete the queue", NULL},
};

static const struct describe_configs_response_config *described(const struct setting_changes *s,
                                                                struct bytes name)
{
    for (int32_t i = 0; i < s->now.len; i++) {
        if (bytes_equal(s->now.at[i].name, name)) {
            return &s->now.at[i];
        }
    }
    return NULL;
}

/* Brokers leave out Weir's own settings while they have this value. */
static struct bytes built_in(const struct setting_changes *s, struct bytes name)
{
    const struct config_info *info = spec_setting_info(s->of_group, name);

    return info == NULL || info->default_text == NULL ? BYTES_NULL : bytes_of(info->default_text);
}

struct bytes setting_before(const struct setting_changes *s, struct bytes name)
{
    const struct describe_configs_response_config *now = described(s, name);

    return now == NULL ? built_in(s, name) : now->value;
}

static struct bytes in_milliseconds(struct arena *arena,
                                    const struct describe_configs_response_synonym *synonym)
{
    const int64_t unit = bytes_ends_with(synonym->name, BYTES(".hours"))     ? HOUR_MS
                         : bytes_ends_with(synonym->name, BYTES(".minutes")) ? MINUTE_MS
                                                                             : 1;
    int64_t count = 0;

    if (unit == 1) {
        return synonym->value;
    }
    return config_number(CONFIG_INT, synonym->value, &count)
               ? arena_format(arena, "%" PRId64, count < 0 ? -1 : count * unit)
               : BYTES_NULL;
}

struct bytes setting_after(const struct setting_changes *s, struct bytes name)
{
    const struct spec_setting *change = spec_setting_find(s->changes, name);
    const struct describe_configs_response_config *now = described(s, name);
    const struct config_info *info = spec_setting_info(s->of_group, name);

    if (change == NULL || change->value.at != NULL) {
        return change == NULL ? setting_before(s, name) : change->value;
    }
    for (int32_t i = 0; now != NULL && i < now->synonyms.len; i++) {
        const struct describe_configs_response_synonym *synonym = &now->synonyms.at[i];

        if (synonym->source != CONFIGS_FROM_TOPIC && synonym->source != CONFIGS_FROM_GROUP &&
            synonym->value.at != NULL) {
            return in_milliseconds(s->arena, synonym);
        }
    }
    return info != NULL && info->broker_keys == NULL ? built_in(s, name) : BYTES_NULL;
}

static bool is_lowered(struct bytes before, struct bytes after)
{
    int64_t from = 0, to = 0;

    return bytes_to_i64(before, &from) != OK || bytes_to_i64(after, &to) != OK ||
           (to >= 0 && (from < 0 || to < from));
}

static bool gains(struct bytes before, struct bytes after, struct bytes element)
{
    return config_list_has(after, element) && !config_list_has(before, element);
}

static bool is_triggered(const struct setting_changes *s, const struct rule *rule,
                         struct bytes before, struct bytes after)
{
    if (bytes_equal(before, after)) {
        return false;
    }
    switch (rule->trigger) {
    case LOWERED:
        return is_lowered(before, after);
    case LOWERED_DEPTH:
        return is_lowered(before, after) &&
               !bytes_equal(setting_after(s, BYTES("weir.queue.overflow")), BYTES("refuse"));
    case LOWERED_OVERRIDE:
        return is_lowered(before, after) || bytes_equal(before, BYTES("0"));
    case CHANGED:
        return rule->safe == NULL || !bytes_equal_ignoring_case(after, bytes_of(rule->safe));
    case EMPTIED:
        return after.len == 0;
    case POLICY_ADDED:
        return gains(before, after, BYTES("delete")) || gains(before, after, BYTES("compact"));
    }
    UNREACHABLE();
}

const char *setting_risk(const struct setting_changes *s, struct bytes name)
{
    const struct bytes before = setting_before(s, name), after = setting_after(s, name);
    const struct spec_setting *change = spec_setting_find(s->changes, name);

    /* Only its own unlimited retention.ms exempts a dead-letter topic from the broker's retention.bytes. */
    if (change != NULL && change->value.at == NULL && bytes_equal(name, BYTES("retention.ms")) &&
        bytes_equal_ignoring_case(setting_before(s, SHARE_DLQ_ENABLE), BYTES("true"))) {
        return DELETES;
    }
    for (const struct rule *rule = rules; rule < rules + COUNT_OF(rules); rule++) {
        if (bytes_equal(name, bytes_of(rule->name)) &&
            (before.at == NULL || after.at == NULL ||
             is_triggered(s, rule, bytes_trim(before), bytes_trim(after)))) {
            return rule->effect;
        }
    }
    return NULL;
}

bool setting_is_always_safe(const struct setting_changes *s, struct bytes name)
{
    const struct spec_setting *change = spec_setting_find(s->changes, name);

    for (const struct rule *rule = rules; rule < rules + COUNT_OF(rules); rule++) {
        if (!bytes_equal(name, bytes_of(rule->name))) {
            continue;
        }
        if (change == NULL || change->value.at == NULL) {
            return false; /* the default can change too */
        }
        const struct bytes after = bytes_trim(change->value);

        return rule->trigger == LOWERED || rule->trigger == LOWERED_DEPTH
                   ? bytes_equal(after, BYTES("-1"))
                   : !is_triggered(s, rule, BYTES("unknown"), after);
    }
    return true;
}
