/* broker/coordinators/share/share_messages.h: reads and writes the fields that ShareFetch and ShareAcknowledge have in common.
 *
 * These are macros because the generated structs of the two APIs have the same field names, but different types. `api` is share_fetch or
 * share_acknowledge, and `r` is a struct share_request. An exhausted arena leaves the result incomplete.
 */
#pragma once

#include "broker/coordinators/share/share_request.h"

/* Sets the group, the member, the session epoch and the targets from the request `in`. */
#define SHARE_REQUEST_READ(r, api, in)                                                             \
    do {                                                                                           \
        struct share_target *target = (r)->targets;                                                \
                                                                                                   \
        for (int32_t i = 0; i < (in)->topics.len; i++) {                                           \
            for (int32_t k = 0; k < (in)->topics.at[i].partitions.len; k++) {                      \
                const struct api##_request_partition *p = &(in)->topics.at[i].partitions.at[k];    \
                const struct api##_request_acknowledgement_batch *b =                              \
                    p->acknowledgement_batches.at;                                                 \
                const int32_t len = p->acknowledgement_batches.len;                                \
                struct share_ack *acks = ARENA_ARRAY((r)->rq->arena, struct share_ack, len);       \
                                                                                                   \
                for (int32_t n = 0; acks != NULL && n < len; n++, b++) {                           \
                    acks[n] =                                                                      \
                        (struct share_ack){b->first_offset, b->last_offset,                        \
                                           b->acknowledge_types.at, b->acknowledge_types.len};     \
                }                                                                                  \
                *target++ =                                                                        \
                    (struct share_target){.id = {(in)->topics.at[i].topic_id, p->partition_index}, \
                                          .acks = acks,                                            \
                                          .ack_count = len};                                       \
            }                                                                                      \
        }                                                                                          \
        (r)->call.group = (in)->group_id;                                                          \
        (r)->call.member = (in)->member_id;                                                        \
        (r)->epoch = (in)->share_session_epoch;                                                    \
        (r)->may_renew = (in)->is_renew_ack;                                                       \
    } while (0)

/* Writes the response, and calls write_partition(arena, target, partition) for each target. */
#define SHARE_RESPONSE_WRITE(r, api, write_partition)                                             \
    do {                                                                                          \
        struct arena *a = (r)->rq->arena;                                                         \
        struct api##_response *out = (r)->rq->out;                                                \
        int32_t at = 0;                                                                           \
                                                                                                  \
        out->error_code = (r)->error;                                                             \
        out->error_message = (r)->message;                                                        \
        out->acquisition_lock_timeout_ms = (r)->lock_ms;                                          \
        out->responses = api##_response_topics_new(a, share_request_topic_count(r));              \
        for (int32_t i = 0; i < out->responses.len; i++) {                                        \
            struct api##_response_topic *topic = &out->responses.at[i];                           \
                                                                                                  \
            topic->topic_id = (r)->targets[at].id.topic_id;                                       \
            topic->partitions = api##_response_partitions_new(a, share_request_topic_len(r, at)); \
            for (int32_t k = 0; k < topic->partitions.len; k++) {                                 \
                write_partition(a, &(r)->targets[at++], &topic->partitions.at[k]);                \
            }                                                                                     \
        }                                                                                         \
        out->node_endpoints = api##_response_node_endpoints_new(a, (r)->hints.count);             \
        for (int32_t i = 0; i < out->node_endpoints.len; i++) {                                   \
            const struct broker_view *b = &(r)->hints.at[i];                                      \
                                                                                                  \
            out->node_endpoints.at[i] = (struct api##_response_node_endpoint){                    \
                .node_id = b->id, .host = b->host, .port = b->port, .rack = b->rack};             \
        }                                                                                         \
    } while (0)
