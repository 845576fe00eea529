/* tests/sim/operator/fifo_outage.c: a node that forwards a FIFO topic to a FIFO queue is off for longer than the de-duplication window.
 *
 * CHECKED  The queue delivers every published message once and in order. A de-duplication id from before the outage is new again.
 *          It has a node of its own, because neither links nor the bucket carry queues.
 */
#include "tests/sim/operator/procedures.h"
#include "tests/sim/sqs_clients.h"
#include "tests/sim/sqs_link.h"

#define TOPIC "TopicArn=arn:aws:sns:r:1:"
#define QUEUE "arn:aws:sqs:r:1:"

enum {
    MESSAGES = 3 /* messages published before the outage, and again after it */,
    OUTAGE_MS = 6 * 60 * 1000,
    HTTP_OK = 200
};

struct fifo {
    struct estate *estate;
    struct site *site;
    struct sqs_link link;
};

/* Repeats a request until it succeeds, and returns the response. */
static const char *call(struct fifo *f, const char *action, const char *body)
{
    struct estate *e = f->estate;
    const uint64_t end_us = sim_now(e->sim) + PATIENCE_US;
    struct env_event events[2];

    for (bool is_sent = false;; sim_run_for(e->sim, is_sent ? 200 : SECOND_US / 10)) {
        SCENARIO_CHECK(sim_now(e->sim) < end_us, "%s keeps failing", body);
        if (!is_sent) {
            is_sent =
                sqs_link_send(&f->link, f->site->stage.voters[0].at.host, action, bytes_of(body));
        } else if (env_poll(f->link.env, f->link.poller, events, COUNT_OF(events), 0) > 0 &&
                   sqs_link_ready(&f->link)) {
            is_sent = false;
            if (f->link.status == HTTP_OK) {
                return estate_text(e, "%.*s", BYTES_ARG(f->link.body));
            }
        }
    }
}

static void publish(struct fifo *f, int first)
{
    for (int i = 0; i < MESSAGES; i++) {
        (void)call(f, NULL,
                   estate_text(f->estate,
                               "Action=Publish&" TOPIC
                               "t.fifo&MessageGroupId=g&Message=%d&MessageDeduplicationId=%d",
                               first + i, i));
    }
}

static void receive(struct fifo *f, int number)
{
    static const char label[] = "\"ReceiptHandle\":\"";
    const char *got =
        call(f, "ReceiveMessage", "{\"QueueUrl\":\"/000000000000/q.fifo\",\"WaitTimeSeconds\":20}");

    SCENARIO_CHECK(command_row(got, "Body", estate_text(f->estate, "%d", number)).at != NULL,
                   "in place of message %d, the FIFO queue delivers %s", number, got);
    const char *handle = strstr(got, label) + strlen(label);

    (void)call(f, "DeleteMessage",
               estate_text(f->estate, "{\"QueueUrl\":\"/000000000000/q.fifo\",%s%.*s\"}", label,
                           (int)strcspn(handle, "\""), handle));
}

static bool is_forwarded(void *context)
{
    const struct partition *queue =
        script_replica(((struct fifo *)context)->site->client, 0, "q.fifo", 0);

    return queue != NULL && partition_high_watermark(queue) >= MESSAGES;
}

bool run_fifo_outage(struct estate *e)
{
    struct fifo f = {.estate = e, .site = estate_add_site(e, 1)};
    struct env *env = sim_node_restart(e->desk);
    struct env_poller *poller = NULL;

    ASSERT(env_poller_new(env, &poller) == OK);
    sqs_link_init(&f.link, env, poller);
    sqs_clients_configure(&f.site->stage, 0);
    site_power_on(f.site, SITE_ALL);
    (void)call(&f, "CreateQueue",
               "{\"QueueName\":\"q.fifo\",\"Attributes\":{\"FifoQueue\":\"true\"}}");
    (void)call(&f, NULL,
               "Action=CreateTopic&Name=t.fifo&Attributes.entry.1.key=FifoTopic&Attributes.entry.1."
               "value=true");
    (void)call(&f, NULL,
               "Action=Subscribe&Protocol=sqs&" TOPIC "t.fifo&Endpoint=" QUEUE
               "q.fifo&Attributes.entry.1.key=RawMessageDelivery&Attributes.entry.1.value=true");
    publish(&f, 0);
    SCENARIO_CHECK(sim_run_until(e->sim, is_forwarded, &f, PATIENCE_US), "nothing is forwarded");
    if (!draw_option(e->run, "mid_forward", 70)) {
        estate_sleep(e, 1000);
    }
    sqs_link_close(&f.link);
    site_power_off(f.site, SITE_ALL);
    sim_node_wall_jump(f.site->stage.brokers[0].machine, OUTAGE_MS);
    site_power_on(f.site, SITE_ALL);
    publish(&f, MESSAGES);
    for (int i = 0; i < 2 * MESSAGES; i++) {
        receive(&f, i);
    }
    sqs_link_deinit(&f.link);
    env_poller_free(env, poller);
    sim_node_power_off(e->desk);
    site_free(f.site);
    return true;
}
