/* broker/security/audit_writer.c: checks the topic, and writes as CALLER_AUDIT.
 *
 * Each attempt plans the topic again, because the number of brokers decides its replication factor.
 */
#include "broker/security/audit_writer.h"

#include "base/log.h"

enum {
    WRITE_US = 5 * 1000 * 1000, /* timeout of one attempt */
    FAILURE_QUIET_US =
        10 * 1000 *
        1000, /* no warning for short failures, as in a new cluster or a leader change */
    FAILURE_LOG_US = 60 * 1000 * 1000,
};

void audit_writer_fail(struct audit_writer *w, const char *reason)
{
    const struct core *c = w->core;

    if (w->warn_us == 0) {
        w->warn_us = c->now_us + FAILURE_QUIET_US;
    } else if (c->now_us >= w->warn_us) {
        w->warn_us = c->now_us + FAILURE_LOG_US;
        log_warn("cannot write audit records, keeping them for a retry",
                 "records=%" PRIu64 " reason=\"%s\"",
                 c->stats.audit_records_queued + c->stats.audit_records_stored, reason);
    }
    w->done(w, false);
}

static void produced(struct broker_produce *p, enum kafka_error error)
{
    struct audit_writer *w = CONTAINER_OF(p, struct audit_writer, produce);

    if (error != KAFKA_NONE) {
        audit_writer_fail(w, kafka_error_info(error)->name);
        return;
    }
    w->warn_us = 0;
    w->done(w, true);
}

void audit_writer_start(struct audit_writer *w, struct bytes batch)
{
    struct core *c = w->core;
    const struct image_topic *topic = image_topic_by_name(c->image, AUDIT_TOPIC);

    if (!image_allows(c->image, FEATURE_LEVEL_1)) {
        audit_writer_fail(w, FEATURE_LEVEL_ADVICE);
        return;
    }
    if (topic != NULL && !topic->internal) {
        audit_writer_fail(w,
                          "an ordinary topic is named __audit_log; move its records and delete it");
        return;
    }
    audit_topic_plan(&w->plan, c->config, c->image);
    w->caller = CALLER_AUDIT;
    w->produce = (struct broker_produce){.caller = &w->caller,
                                         .topic = AUDIT_TOPIC,
                                         .batch = batch,
                                         .create = &w->plan.topic,
                                         .timeout_us = WRITE_US,
                                         .done = produced};
    broker_produce_start(c, &w->produce);
}

void audit_writer_cancel(struct audit_writer *w)
{
    broker_produce_cancel(&w->produce);
}
