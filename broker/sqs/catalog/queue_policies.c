/* broker/sqs/catalog/queue_policies.c: validates and edits the JSON attributes of a queue.
 *
 * A document is stored as the client wrote it, because tools compare what they read with what they set. The exception is a
 * maxReceiveCount in quotes, which Amazon returns as a number.
 */
#include "broker/sqs/catalog/queue_policies.h"

#include "base/json/json_out.h"
#include "base/json/json_tree.h"
#include "broker/sqs/catalog/queue_names.h"
#include "broker/sqs/sqs_message.h"

enum { DOCUMENT_DEPTH_MAX = 16, SOURCE_QUEUES_MAX = 10, QUOTED_BYTES_MAX = 1024 };

/* Returns NULL unless the text is a JSON object of an allowed size. */
static const struct json_node *parse_object(struct arena *arena, struct bytes text)
{
    const struct json_tree_options options = {
        .bytes_max = QUEUE_POLICY_BYTES_MAX, .depth_max = DOCUMENT_DEPTH_MAX, .borrows_text = true};
    const struct json_node *node = NULL;

    return text.at != NULL && json_tree_parse(arena, text, &options, &node) == OK &&
                   node->kind == JSON_KIND_OBJECT
               ? node
               : NULL;
}

bool queue_policies_equal(struct arena *arena, struct bytes a, struct bytes b)
{
    const struct json_node *x = parse_object(arena, a), *y = parse_object(arena, b);

    return x == NULL || y == NULL ? a.at == NULL && b.at == NULL : json_tree_equal(x, y);
}

static bool refuse_value(struct queue_draft *d, const char *parameter, struct bytes text,
                         const char *reason)
{
    text = bytes_slice(text, 0, QUOTED_BYTES_MAX);
    return queue_draft_refuse(d, KAFKA_INVALID_REQUEST,
                              "Value %.*s for parameter %s is invalid. Reason: %s", BYTES_ARG(text),
                              parameter, reason);
}

/* Stores the content of `out` as the attribute, and frees `out`. `e` is the result of writing that content. */
static bool store_written(struct queue_draft *d, struct bytes attribute, struct buf *out,
                          enum err e)
{
    struct bytes text = e == OK ? arena_copy(d->arena, buf_view(out)) : BYTES_NULL;

    buf_deinit(out);
    if (e == ERR_LIMIT) {
        return queue_draft_refuse(d, KAFKA_POLICY_VIOLATION, "%.*s would be larger than %d bytes.",
                                  BYTES_ARG(attribute), QUEUE_POLICY_BYTES_MAX);
    }
    return text.at == NULL ? queue_draft_refuse_memory(d) : queue_draft_store(d, attribute, text);
}

/* ---- RedrivePolicy ---- */

static enum err write_redrive_policy(struct buf *out, struct bytes arn, int64_t count)
{
    struct json_out o = {.buf = out};

    json_out_open(&o, NULL, '{');
    json_out_string_member(&o, "deadLetterTargetArn", arn);
    json_out_int_member(&o, "maxReceiveCount", count);
    json_out_close(&o, '}');
    return o.err;
}

/* Returns why the policy is invalid, or NULL after setting *count. */
static const char *redrive_problem(const struct json_node *policy, int64_t *count)
{
    const struct json_node *arn = json_tree_get(policy, "deadLetterTargetArn");
    const struct json_node *limit = json_tree_get(policy, "maxReceiveCount");

    if (policy == NULL) {
        return "Redrive policy is not a valid JSON map.";
    }
    if (limit == NULL) {
        return "Redrive policy does not contain mandatory attribute: maxReceiveCount.";
    }
    if (arn == NULL) {
        return "Redrive policy does not contain mandatory attribute: deadLetterTargetArn.";
    }
    if (policy->count > 2) {
        return "Only following attributes are supported: [deadLetterTargetArn, maxReceiveCount].";
    }
    if (sqs_queue_name_of_arn(json_tree_string(arn)).at == NULL) {
        return "Invalid value for deadLetterTargetArn.";
    }
    bool is_number = limit->kind == JSON_KIND_STRING ? bytes_to_i64(limit->text, count) == OK
                                                     : json_tree_to_i64(limit, count);

    return is_number && *count >= 1 && *count <= QUEUE_MAX_RECEIVE_COUNT_MAX
               ? NULL
               : "Invalid value for maxReceiveCount, valid values are from 1 to 1000 both "
                 "inclusive.";
}

bool queue_redrive_policy_set(struct queue_draft *d, struct bytes text)
{
    const struct json_node *policy = parse_object(d->arena, text);
    int64_t count = 0;
    struct buf out;

    if (text.len == 0 || (policy != NULL && policy->count == 0)) {
        d->record.dead_letter_queue = BYTES("");
        d->record.max_receive_count = 0;
        return queue_draft_store(d, BYTES(QUEUE_REDRIVE_POLICY), BYTES_NULL);
    }
    const char *problem = redrive_problem(policy, &count);
    if (problem != NULL) {
        return refuse_value(d, QUEUE_REDRIVE_POLICY, text, problem);
    }
    struct bytes arn = json_tree_string(json_tree_get(policy, "deadLetterTargetArn"));

    d->record.dead_letter_queue = sqs_queue_name_of_arn(arn);
    d->record.max_receive_count = (int32_t)count;
    if (json_tree_string(json_tree_get(policy, "maxReceiveCount")).at == NULL) {
        return queue_draft_store(d, BYTES(QUEUE_REDRIVE_POLICY), text);
    }
    buf_init(&out, QUEUE_POLICY_BYTES_MAX);
    return store_written(d, BYTES(QUEUE_REDRIVE_POLICY), &out,
                         write_redrive_policy(&out, arn, count));
}

/* A policy that cannot be read for lack of memory allows nothing. */
static bool allows_source(struct arena *arena, const struct sqs_queue_record *target,
                          struct bytes source)
{
    struct bytes text = sqs_queue_attribute(target, BYTES(QUEUE_REDRIVE_ALLOW_POLICY));
    const struct json_node *policy = parse_object(arena, text);
    const struct json_node *arns = json_tree_get(policy, "sourceQueueArns");

    for (int32_t i = 0; arns != NULL && arns->kind == JSON_KIND_ARRAY && i < arns->count; i++) {
        if (bytes_equal(sqs_queue_name_of_arn(json_tree_string(&arns->items[i])), source)) {
            return true;
        }
    }
    return text.at == NULL ||
           bytes_equal(json_tree_string(json_tree_get(policy, "redrivePermission")),
                       BYTES("allowAll"));
}

bool queue_redrive_target_check(struct queue_draft *d, const struct image *image)
{
    const struct sqs_queue_record *target = image_sqs_queue(image, d->record.dead_letter_queue);
    const char *problem = NULL;

    if (d->record.dead_letter_queue.len == 0) {
        return true;
    }
    if (target == NULL) {
        problem = "Dead letter target does not exist.";
    } else if (bytes_equal(target->name, d->record.name)) {
        problem = "A queue cannot be its own dead-letter queue.";
    } else if (target->fifo != d->record.fifo) {
        problem = "Dead-letter queue must be same type of queue as the source.";
    } else if (!allows_source(d->arena, target, d->record.name)) {
        problem = "The RedriveAllowPolicy of the dead-letter queue does not allow this queue.";
    }
    return problem == NULL ||
           refuse_value(d, QUEUE_REDRIVE_POLICY,
                        sqs_queue_attribute(&d->record, BYTES(QUEUE_REDRIVE_POLICY)), problem);
}

/* ---- RedriveAllowPolicy ---- */

static const char *allow_problem(const struct json_node *policy)
{
    const struct json_node *arns = json_tree_get(policy, "sourceQueueArns");
    struct bytes permission = json_tree_string(json_tree_get(policy, "redrivePermission"));

    if (policy == NULL) {
        return "Redrive allow policy is not a valid JSON map.";
    }
    if (arns != NULL && arns->kind != JSON_KIND_ARRAY) {
        return "sourceQueueArns must be an array.";
    }
    int32_t count = arns == NULL ? 0 : arns->count;

    if (bytes_equal(permission, BYTES("allowAll")) || bytes_equal(permission, BYTES("denyAll"))) {
        return count == 0 ? NULL : "sourceQueueArns needs the redrivePermission byQueue.";
    }
    if (!bytes_equal(permission, BYTES("byQueue"))) {
        return "redrivePermission must be allowAll, denyAll or byQueue.";
    }
    for (int32_t i = 0; i < count; i++) {
        if (sqs_queue_name_of_arn(json_tree_string(&arns->items[i])).at == NULL) {
            return "sourceQueueArns has a value that is not the ARN of a queue.";
        }
    }
    return count >= 1 && count <= SOURCE_QUEUES_MAX
               ? NULL
               : "The redrivePermission byQueue needs 1 to 10 sourceQueueArns.";
}

bool queue_redrive_allow_policy_set(struct queue_draft *d, struct bytes text)
{
    const char *problem = text.len == 0 ? NULL : allow_problem(parse_object(d->arena, text));

    if (problem != NULL) {
        return refuse_value(d, QUEUE_REDRIVE_ALLOW_POLICY, text, problem);
    }
    return queue_draft_store(d, BYTES(QUEUE_REDRIVE_ALLOW_POLICY),
                             text.len == 0 ? BYTES_NULL : text);
}

/* ---- Policy ---- */

bool queue_policy_set(struct queue_draft *d, struct bytes text)
{
    if (text.len > 0 && parse_object(d->arena, text) == NULL) {
        return queue_draft_refuse(d, KAFKA_INVALID_CONFIG,
                                  "Invalid value for the parameter Policy.");
    }
    return queue_draft_store(d, BYTES(QUEUE_POLICY), text.len == 0 ? BYTES_NULL : text);
}

struct statements {
    const struct json_node *at;
    int32_t count;
};

/* A single statement need not be in an array. */
static struct statements statements_of(const struct json_node *policy)
{
    const struct json_node *node = json_tree_get(policy, "Statement");

    if (node != NULL && node->kind == JSON_KIND_ARRAY) {
        return (struct statements){node->items, node->count};
    }
    return (struct statements){node, node != NULL && node->kind == JSON_KIND_OBJECT};
}

static const struct json_node *statement_labelled(struct statements all, struct bytes label)
{
    for (int32_t i = 0; i < all.count; i++) {
        struct bytes sid = json_tree_string(json_tree_get(&all.at[i], "Sid"));

        if (sid.at != NULL && bytes_equal(sid, label)) {
            return &all.at[i];
        }
    }
    return NULL;
}

/* Writes the policy without the statement `removed` and with the statement `added`. Either may be NULL. */
static enum err write_policy(struct buf *out, const struct json_node *policy,
                             const struct json_node *removed, const struct json_node *added)
{
    const struct json_tree_style style = {0};
    const struct statements all = statements_of(policy);
    struct json_out o = {.buf = out};

    json_out_open(&o, NULL, '{');
    for (int32_t i = 0; i < policy->count; i++) {
        if (!bytes_equal(policy->members[i].name, BYTES("Statement"))) {
            json_out_escaped_key(&o, policy->members[i].name);
            json_out_check(&o, json_tree_print(&policy->members[i].value, style, out));
        }
    }
    json_out_open(&o, "Statement", '[');
    for (int32_t i = 0; i <= all.count; i++) {
        const struct json_node *statement = i < all.count ? &all.at[i] : added;

        if (statement != NULL && statement != removed) {
            json_out_next(&o);
            json_out_check(&o, json_tree_print(statement, style, out));
        }
    }
    json_out_close(&o, ']');
    json_out_close(&o, '}');
    return o.err;
}

static bool store_policy(struct queue_draft *d, const struct json_node *policy,
                         const struct json_node *removed, const struct json_node *added)
{
    struct buf out;

    buf_init(&out, QUEUE_POLICY_BYTES_MAX);
    return store_written(d, BYTES(QUEUE_POLICY), &out, write_policy(&out, policy, removed, added));
}

static const struct json_node *stored_policy(struct queue_draft *d)
{
    return parse_object(d->arena, sqs_queue_attribute(&d->record, BYTES(QUEUE_POLICY)));
}

bool queue_policy_add(struct queue_draft *d, struct bytes label, struct bytes statement,
                      struct bytes policy_id)
{
    const struct json_member members[] = {
        {.name = BYTES("Version"),
         .value = {.kind = JSON_KIND_STRING, .text = BYTES("2012-10-17")}},
        {.name = BYTES("Id"), .value = {.kind = JSON_KIND_STRING, .text = policy_id}}};
    const struct json_member *const sorted[] = {&members[1], &members[0]};
    const struct json_node fresh = {
        .kind = JSON_KIND_OBJECT, .count = COUNT_OF(members), .members = members, .sorted = sorted};
    const struct json_node *policy = stored_policy(d), *added = parse_object(d->arena, statement);
    const struct json_node *old = statement_labelled(statements_of(policy), label);

    if (added == NULL) {
        return queue_draft_refuse(d, KAFKA_POLICY_VIOLATION,
                                  "The statement must be a JSON object of at most %d bytes.",
                                  QUEUE_POLICY_BYTES_MAX);
    }
    if (!sqs_is_batch_id(label) ||
        statement_labelled((struct statements){added, 1}, label) == NULL) {
        return refuse_value(
            d, "Label", label,
            "It must be the statement's Sid, of 1 to 80 letters, digits, hyphens and underscores.");
    }
    if (old != NULL) {
        return json_tree_equal(old, added) || refuse_value(d, "Label", label, "Already exists.");
    }
    return store_policy(d, policy == NULL ? &fresh : policy, NULL, added);
}

bool queue_policy_remove(struct queue_draft *d, struct bytes label)
{
    const struct json_node *policy = stored_policy(d);
    const struct json_node *old = statement_labelled(statements_of(policy), label);

    if (policy == NULL || old == NULL) {
        return refuse_value(d, "Label", label, "can't find label on existing policy.");
    }
    return statements_of(policy).count == 1 ? queue_draft_store(d, BYTES(QUEUE_POLICY), BYTES_NULL)
                                            : store_policy(d, policy, old, NULL);
}

/* Writes one string, or an array if there are several. The texts have been validated and need no escaping. */
static void write_strings(struct json_out *o, const char *name, struct string_array texts,
                          struct bytes prefix, const char *suffix)
{
    json_out_raw_member(o, name, texts.len > 1 ? BYTES("[") : BYTES(""));
    for (int32_t i = 0; i < texts.len; i++) {
        json_out_format_member(o, NULL, "\"%.*s%.*s%s\"", BYTES_ARG(prefix), BYTES_ARG(texts.at[i]),
                               suffix);
    }
    json_out_text(o, texts.len > 1 ? "]" : "");
}

struct bytes queue_policy_statement(struct arena *arena, struct bytes region,
                                    const struct policy_grant *grant)
{
    const struct bytes iam = arena_format(arena, "arn:%s:iam::", sqs_arn_partition(region));
    struct buf text;
    struct json_out o = {.buf = &text};

    buf_init(&text, QUEUE_POLICY_BYTES_MAX);
    json_out_open(&o, NULL, '{');
    json_out_string_member(&o, "Sid", grant->label);
    json_out_string_member(&o, "Effect", BYTES("Allow"));
    json_out_open(&o, "Principal", '{');
    write_strings(&o, "AWS", grant->accounts, iam, ":root");
    json_out_close(&o, '}');
    write_strings(&o, "Action", grant->actions, grant->action_prefix, "");
    json_out_string_member(&o, "Resource", grant->arn);
    json_out_close(&o, '}');
    arena->exhausted = arena->exhausted || o.err != OK;

    const struct bytes statement = arena_copy(arena, buf_view(&text));

    buf_deinit(&text);
    return statement;
}
