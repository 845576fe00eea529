/* broker/security/audit_writer.h: one attempt to write a batch to the audit topic, creating the topic if necessary.
 *
 * Persistent failures are logged once a minute. Below feature level 1 nothing is written, because older nodes would not protect the
 * topic. A writer is used on one core only.
 */
#pragma once

#include "broker/security/audit_topic.h"

/* To initialize a writer, zero it and set `core` and `done`. */
struct audit_writer {
    struct core *core;
    /* Called once per attempt, possibly inside audit_writer_start(). After a failure, the batch may or may not be in the topic. */
    void (*done)(struct audit_writer *w, bool is_written);

    /* Private from here on. */
    struct caller caller;
    struct audit_topic_plan plan;
    struct broker_produce produce;
    uint64_t warn_us; /* when to log the next failure; 0 if the last write succeeded */
};

/* The batch must stay valid until done() or audit_writer_cancel(). */
void audit_writer_start(struct audit_writer *w, struct bytes batch);
/* Call instead of audit_writer_start() if the caller could not build a batch. Handles that like a failed write. */
void audit_writer_fail(struct audit_writer *w, const char *reason);
void audit_writer_cancel(struct audit_writer *w);
