/* broker/metadata/metadata_state.h: the records that rebuild an image from nothing, which are the content of a snapshot.
 *
 * Each function writes the state of one kind of record. They are the `snapshot` column of the table in
 * broker/metadata/metadata_apply.c. Any thread.
 */
#pragma once

#include "base/arena.h"
#include "broker/metadata/metadata_snapshot_file.h"
#include "protocol/message.h"

struct snapshot_output {
    const struct metadata_snapshot *of;
    struct arena arena; /* for the parts of one record; add() may reset it */
    enum err err;       /* the first error; add() does nothing after it */
    void (*add)(struct snapshot_output *out, const struct message_info *type, const void *record);
};

void metadata_state_features(struct snapshot_output *out);
/* Writes only the brokers that are registered. A single node does not register: its entry comes from its settings. */
void metadata_state_brokers(struct snapshot_output *out);
/* The settings of brokers and groups. */
void metadata_state_configs(struct snapshot_output *out);
/* Each topic is followed by its partitions and its settings. */
void metadata_state_topics(struct snapshot_output *out);
void metadata_state_identity(struct snapshot_output *out);
void metadata_state_acls(struct snapshot_output *out);
void metadata_state_credentials(struct snapshot_output *out);
void metadata_state_tokens(struct snapshot_output *out);
void metadata_state_quotas(struct snapshot_output *out);
void metadata_state_remote_folders(struct snapshot_output *out);
void metadata_state_audit(struct snapshot_output *out);
/* The links, and then their mirrors. */
void metadata_state_links(struct snapshot_output *out);
/* SQS queues, SNS topics, forwardings and access keys. */
void metadata_state_sqs(struct snapshot_output *out);
/* The whole schema store. */
void metadata_state_schemas(struct snapshot_output *out);
void metadata_state_balancer(struct snapshot_output *out);
void metadata_state_producer_ids(struct snapshot_output *out);
