/* protocol/retention_settings.h: compares two values of a topic setting, as DescribeConfigs reports them. */
#pragma once

#include "base/bytes.h"

/* Could changing the setting from `own` to `other` delete records that the topic keeps now? */
bool setting_deletes_more(struct bytes name, struct bytes own, struct bytes other);
/* Does the value of cleanup.policy include "compact" or "delete"? */
bool cleanup_policy_has(struct bytes value, const char *policy);
/* Is the setting about replicas or storage? Each cluster has its own value, so a link does not copy it. */
bool setting_is_local(struct bytes name);
