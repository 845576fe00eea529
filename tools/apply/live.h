/* tools/apply/live.h: what the cluster has now, in the terms of spec.h. Both `weir apply` and `weir export` read it.
 *
 * Functions that return int print their errors and return an exit code. Results live in c->arena, sorted by name.
 */
#pragma once

#include "tools/admin/configs.h"
#include "tools/admin/group_view.h"
#include "tools/apply/spec.h"

/* The settings that were set on a topic or a group. */
struct live_settings {
    struct bytes name;
    spec_settings own;
    int64_t digest; /* for compare-and-set; 0 if the cluster lacks it */
};

struct live_topic {
    struct spec_item item;
    const struct metadata_response_topic *metadata;
    int32_t replicas;    /* of partition 0, after any reassignment that is in progress */
    const char *manager; /* what else manages the topic, such as "a cluster link"; or NULL */
    bool will_be_plain;  /* after a promotion or a restore */
    bool is_kind_known;  /* false: `manager` may be NULL wrongly */
    bool is_used;        /* set by the plan: a queue that stays needs the topic */
    struct live_settings settings;
};

struct live_group {
    struct spec_item item;
    const struct group_view_group *view;
    bool is_queue;     /* a share group that does not belong to SQS, SNS or a redrive */
    spec_names topics; /* after live_load_queue() */
    struct live_settings settings;
};

struct live_user {
    struct spec_item item;
    int32_t iterations[SPEC_MECHANISM_COUNT]; /* 0: no such credential */
};

struct live {
    ARRAY_OF(struct live_topic) topics;
    ARRAY_OF(struct live_group) groups;
    ARRAY_OF(struct live_user) users;
    ARRAY_OF(struct spec_quota) quotas;
    struct acl_view access;
};

typedef ARRAY_OF(struct live_settings *) live_settings_list;

/* Fails unless the broker has all acknowledged changes. Kafka and older versions cannot tell, and pass. */
int live_catch_up(struct cli *c);
/* Loads topics and groups without their settings. */
int live_load_topics(struct cli *c, struct live *live);
int live_load_groups(struct cli *c, struct live *live);
/* Loads the existing topics of a share group. Call live_load_topics() first. */
int live_load_queue(struct cli *c, const struct live *live, struct live_group *group);
/* Fills in `own` and `digest` of each entry. */
int live_load_settings(struct cli *c, enum configs_resource resource,
                       const live_settings_list *list);
int live_load_users(struct cli *c, struct live *live);
int live_load_quotas(struct cli *c, struct live *live);

/* Sends DescribeConfigs, and fails unless every resource has a result, in the order of the request. */
int live_describe(struct cli *c, struct arena *arena, const struct describe_configs_request *rq,
                  struct describe_configs_response *rs);
/* True for the replication throttles, which reassignments set and remove, and for the setting that a failover adds. */
bool live_is_transient(struct bytes setting);
/* True for the names of groups that belong to SQS, SNS or a redrive. */
bool live_is_reserved_group(struct bytes name);
