/* tests/fuzz/sns_form_fuzz.c: the form of an SNS request, and the message and the attributes in it.
 *
 * The items of a list must be disjoint parts of their form, and a valid message must be within its topic's limit.
 */
#include "broker/sqs/sns/sns_attributes.h"
#include "broker/sqs/sns/sns_message.h"
#include "broker/sqs/sns/sns_names.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void read_attributes(struct arena *arena, const struct sns_form *form)
{
    int32_t count = 0;
    const struct sns_form *items = sns_form_list(arena, form, "Attributes.entry", &count);
    const struct sns_field *end = form->fields;

    for (int32_t i = 0; i < count; i++) {
        struct name_value given = {sns_form_get(&items[i], "key"), sns_form_get(&items[i], "value"),
                                   NULL};
        struct name_values changes;

        ASSERT(items[i].fields >= end && items[i].count > 0);
        end = items[i].fields + items[i].count;
        ASSERT(end <= form->fields + form->count);
        (void)sns_attributes_read(arena, SNS_OF_TOPIC, (struct name_values){&given, 1}, &changes);
        (void)sns_attributes_read(arena, SNS_OF_SUBSCRIPTION, (struct name_values){&given, 1},
                                  &changes);
    }
}

static uint64_t fixed_random(struct env *env)
{
    (void)env;
    return 1;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const struct env_vtable functions = {.random = fixed_random};
    static struct env env = {.v = &functions};
    static struct core core = {.env = &env};
    struct arena arena;
    struct sqs_call call = {.core = &core, .arena = &arena};
    struct sns_form form;
    struct sns_message message;
    struct bytes name;
    struct uuid id;

    arena_init(&arena, 64 << 20);
    if (sns_form_parse(&arena, (struct bytes){data, size}, &form) == OK) {
        const struct sns_topic_record topic = {.name =
                                                   size % 2 == 0 ? BYTES("t") : BYTES("t.fifo")};

        read_attributes(&arena, &form);
        (void)sns_arn_parse(sns_form_get(&form, "SubscriptionArn"), &name, &id);
        if (sns_message_check_ids(&call, &topic, &form, false).error == SQS_OK &&
            sns_message_read(&call, &topic, &form, &message).error == SQS_OK) {
            ASSERT(message.record.value.len > 0 && message.bytes <= SNS_MESSAGE_BYTES_DEFAULT);
        }
    }
    arena_deinit(&arena);
    return 0;
}
