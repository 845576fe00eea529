/* broker/sqs/sns/sns_policy.c: the default policy, AddPermission and RemovePermission.
 *
 * The two operations read the policy and then set it. Of two that run at once on one topic, only one may take effect.
 */
#include "broker/sqs/sns/sns_policy.h"

#include "base/json/json_tree.h"
#include "broker/sqs/catalog/queue_names.h"
#include "broker/sqs/catalog/queue_policies.h"
#include "broker/sqs/catalog/unenforced.h"
#include "broker/sqs/sns/sns_attributes.h"
#include "broker/sqs/sns/sns_names.h"
#include "broker/sqs/sns/sns_operations.h"

#define ACTIONS                                                                    \
    "\"SNS:GetTopicAttributes\",\"SNS:SetTopicAttributes\",\"SNS:AddPermission\"," \
    "\"SNS:RemovePermission\",\"SNS:DeleteTopic\",\"SNS:Subscribe\","              \
    "\"SNS:ListSubscriptionsByTopic\",\"SNS:Publish\""

enum { LIST_ITEMS_MAX = 20, POLICY_DEPTH_MAX = 32 };

struct bytes sns_policy_of(const struct sqs_call *call, const struct sns_topic_record *topic)
{
    struct bytes policy = name_values_get(NAME_VALUES(topic->attributes), "Policy");
    struct bytes arn = sns_topic_arn(call, topic->name);

    return policy.at != NULL
               ? policy
               : arena_format(call->arena,
                              "{\"Version\":\"2008-10-17\",\"Id\":\"__default_policy_ID\","
                              "\"Statement\":[{\"Sid\":\"__default_statement_ID\",\"Effect\":"
                              "\"Allow\",\"Principal\":{\"AWS\":\"*\"},\"Action\":[" ACTIONS
                              "],"
                              "\"Resource\":\"%.*s\",\"Condition\":{\"StringEquals\":"
                              "{\"AWS:SourceOwner\":\"%.*s\"}}}]}",
                              BYTES_ARG(arn), BYTES_ARG(call->account));
}

bool sns_check_unenforced(struct sns_request *r)
{
    const struct name_values given = NAME_VALUES(r->change.attributes);

    for (int32_t i = 0; i < given.len; i++) {
        struct bytes refusal = sns_attribute_is_unenforced(&given.at[i])
                                   ? sqs_unenforced_refusal(r->call->core->config, &r->call->caller,
                                                            r->call->arena, given.at[i].name)
                                   : BYTES_NULL;

        if (refusal.at != NULL) {
            return SNS_FAIL_INVALID(r, "%.*s", BYTES_ARG(refusal));
        }
    }
    return true;
}

/* ---- AddPermission and RemovePermission ---- */

static bool is_action(struct arena *arena, struct bytes name)
{
    const struct bytes all = BYTES(ACTIONS ",\"SNS:Receive\"");
    struct bytes quoted = arena_format(arena, "\"SNS:%.*s\"", BYTES_ARG(name));

    return quoted.at != NULL && memmem(all.at, all.len, quoted.at, quoted.len) != NULL;
}

/* Reads a list of accounts or of actions. Returns false if it has failed the call. */
static bool read_list(struct sns_request *r, const char *list, bool is_of_actions,
                      struct string_array *out)
{
    const struct sns_form *items = sns_form_list(r->call->arena, &r->form, list, &out->len);

    if (out->len == 0 || out->len > LIST_ITEMS_MAX) {
        return SNS_FAIL_INVALID(r, "%s Reason: There must be 1 to %d", list, LIST_ITEMS_MAX);
    }
    for (int32_t i = 0; i < out->len; i++) {
        struct bytes item = out->at[i] = sns_form_get(&items[i], "");

        if (!sqs_is_batch_id(item) || (is_of_actions && !is_action(r->call->arena, item))) {
            return sqs_fail(r->call, SNS_INVALID_PARAMETER, "%s",
                            is_of_actions ? "Policy statement action out of service scope!"
                                          : "Invalid parameter: AWSAccountId");
        }
    }
    return true;
}

static bool has_statement(struct arena *arena, struct bytes policy, struct bytes label)
{
    const struct json_tree_options options = {
        .bytes_max = policy.len, .depth_max = POLICY_DEPTH_MAX, .borrows_text = true};
    const struct json_node *document = NULL;

    if (json_tree_parse(arena, policy, &options, &document) != OK) {
        return false;
    }
    const struct json_node *list = json_tree_get(document, "Statement");

    for (int32_t i = 0; list != NULL && list->kind == JSON_KIND_ARRAY && i < list->count; i++) {
        if (bytes_equal(json_tree_string(json_tree_get(&list->items[i], "Sid")), label)) {
            return true;
        }
    }
    return false;
}

/* Adds the statement, or removes the one with the request's label if `statement` is null. A queue's policy has the same form. */
static void edit_policy(struct sns_request *r, struct bytes statement)
{
    struct queue_draft d = {.arena = r->call->arena};
    struct bytes policy = sns_policy_of(r->call, sns_topic_of(r));
    struct bytes label = sns_form_get(&r->form, "Label");
    bool is_present = has_statement(d.arena, policy, label);

    if (statement.at == NULL && !is_present) {
        sns_respond(r->call);
        return;
    }
    if (statement.at != NULL && is_present) {
        sqs_fail(r->call, SNS_INVALID_PARAMETER, "Statement already exists");
        return;
    }
    if (!queue_draft_store(&d, BYTES(QUEUE_POLICY), policy) ||
        !(statement.at == NULL ? queue_policy_remove(&d, label)
                               : queue_policy_add(&d, label, statement, BYTES("")))) {
        SNS_FAIL_INVALID(r, "Policy: %.*s", BYTES_ARG(d.message));
        return;
    }
    policy = sqs_queue_attribute(&d.record, BYTES(QUEUE_POLICY));

    struct name_values change = name_values_with(d.arena, (struct name_values){0}, BYTES("Policy"),
                                                 policy.at == NULL ? BYTES("") : policy);

    NAME_VALUES_STORE(r->change.attributes, change);
    r->change.operation = BYTES("SetTopicAttributes");
    if (statement.at == NULL || sns_check_unenforced(r)) {
        sns_send_change(r, SNS_INVALID_PARAMETER, sns_respond);
    }
}

static void add_statement(struct sqs_call *call)
{
    struct sns_request *r = call->state;
    struct bytes accounts[LIST_ITEMS_MAX], actions[LIST_ITEMS_MAX];
    struct policy_grant grant = {.label = sns_form_get(&r->form, "Label"),
                                 .accounts.at = accounts,
                                 .actions.at = actions,
                                 .action_prefix = BYTES("SNS:"),
                                 .arn = sns_topic_arn(call, r->change.name)};

    if (read_list(r, "AWSAccountId.member", false, &grant.accounts) &&
        read_list(r, "ActionName.member", true, &grant.actions)) {
        edit_policy(r, queue_policy_statement(call->arena, call->region, &grant));
    }
}

static void remove_statement(struct sqs_call *call)
{
    edit_policy(call->state, BYTES_NULL);
}

static void change_permission(struct sns_request *r, sqs_step *then)
{
    if (sns_read_topic_arn(r, "TopicArn") &&
        (sqs_is_batch_id(sns_form_get(&r->form, "Label")) || SNS_FAIL_INVALID(r, "Label")) &&
        sns_authorize(r, ACL_ALTER_CONFIGS)) {
        sns_find_topic(r, then);
    }
}

void sns_add_permission(struct sns_request *r)
{
    change_permission(r, add_statement);
}

void sns_remove_permission(struct sns_request *r)
{
    change_permission(r, remove_statement);
}
