/* tools/cli/cli_advice.c: advice for errors that a missing permission or a failed node causes.
 *
 * The table lists only APIs whose errors are reported right after the request. Other denials get general advice.
 */
#include "tools/cli/cli_advice.h"

static const struct {
    int16_t api;
    enum kafka_error error;
    const char *right;
} rights[] = {
    {API_PRODUCE, KAFKA_TOPIC_AUTHORIZATION_FAILED, "Write on the topic"},
    {API_INIT_PRODUCER_ID, KAFKA_TOPIC_AUTHORIZATION_FAILED, "Write on the topic"},
    {API_CREATE_TOPICS, KAFKA_TOPIC_AUTHORIZATION_FAILED, "Create on the topic"},
    {API_DELETE_TOPICS, KAFKA_TOPIC_AUTHORIZATION_FAILED, "Delete on the topic"},
    {API_DELETE_RECORDS, KAFKA_TOPIC_AUTHORIZATION_FAILED, "Delete on the topic"},
    {API_CREATE_PARTITIONS, KAFKA_TOPIC_AUTHORIZATION_FAILED, "Alter on the topic"},
    {API_DELETE_GROUPS, KAFKA_GROUP_AUTHORIZATION_FAILED, "Delete on the group"},
    {API_OFFSET_DELETE, KAFKA_GROUP_AUTHORIZATION_FAILED, "Delete on the group"},
    {API_OFFSET_DELETE, KAFKA_TOPIC_AUTHORIZATION_FAILED, "Read on the topic"},
    {API_DESCRIBE_CONFIGS, KAFKA_TOPIC_AUTHORIZATION_FAILED, "DescribeConfigs on the topic"},
    {API_DESCRIBE_CONFIGS, KAFKA_GROUP_AUTHORIZATION_FAILED, "DescribeConfigs on the group"},
    {API_DESCRIBE_CONFIGS, KAFKA_CLUSTER_AUTHORIZATION_FAILED, "DescribeConfigs on the cluster"},
    {API_INCREMENTAL_ALTER_CONFIGS, KAFKA_TOPIC_AUTHORIZATION_FAILED, "AlterConfigs on the topic"},
    {API_INCREMENTAL_ALTER_CONFIGS, KAFKA_GROUP_AUTHORIZATION_FAILED, "AlterConfigs on the group"},
    {API_INCREMENTAL_ALTER_CONFIGS, KAFKA_CLUSTER_AUTHORIZATION_FAILED,
     "AlterConfigs on the cluster"},
    {API_DESCRIBE_CLIENT_QUOTAS, KAFKA_CLUSTER_AUTHORIZATION_FAILED,
     "DescribeConfigs on the cluster"},
    {API_ALTER_CLIENT_QUOTAS, KAFKA_CLUSTER_AUTHORIZATION_FAILED, "AlterConfigs on the cluster"},
    {API_DESCRIBE_ACLS, KAFKA_CLUSTER_AUTHORIZATION_FAILED, "Describe on the cluster"},
    {API_CREATE_ACLS, KAFKA_CLUSTER_AUTHORIZATION_FAILED, "Alter on the cluster"},
    {API_DELETE_ACLS, KAFKA_CLUSTER_AUTHORIZATION_FAILED, "Alter on the cluster"},
    {API_DESCRIBE_USER_SCRAM_CREDENTIALS, KAFKA_CLUSTER_AUTHORIZATION_FAILED,
     "Describe on the cluster"},
    {API_ALTER_USER_SCRAM_CREDENTIALS, KAFKA_CLUSTER_AUTHORIZATION_FAILED, "Alter on the cluster"},
    {API_ALTER_PARTITION_REASSIGNMENTS, KAFKA_CLUSTER_AUTHORIZATION_FAILED, "Alter on the cluster"},
    {API_ELECT_LEADERS, KAFKA_CLUSTER_AUTHORIZATION_FAILED, "Alter on the cluster"},
};

static const char *denial_advice(const struct cli *c, enum kafka_error error)
{
    for (size_t i = 0; c->client != NULL && i < COUNT_OF(rights); i++) {
        if (rights[i].api == client_last_api(c->client) && rights[i].error == error) {
            return cli_cstr(
                c->arena,
                arena_format(c->arena,
                             "\n  this needs %s; an administrator can grant it with 'weir acl add'",
                             rights[i].right));
        }
    }
    return "\n  this user lacks the right; an administrator can grant it with 'weir acl'";
}

const char *cli_advice(const struct cli *c, enum kafka_error error)
{
    if (client_is_denial(error) && error != KAFKA_SASL_AUTHENTICATION_FAILED) {
        return denial_advice(c, error);
    }
    bool is_outage = error == KAFKA_LEADER_NOT_AVAILABLE || error == KAFKA_NOT_LEADER_OR_FOLLOWER ||
                     error == KAFKA_NOT_COORDINATOR || error == KAFKA_COORDINATOR_NOT_AVAILABLE;

    return is_outage ? CLI_SEE_HEALTH : "";
}
