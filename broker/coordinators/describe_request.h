/* broker/coordinators/describe_request.h: serves the four APIs that describe classic, consumer, share and streams groups.
 *
 * The caller needs Describe on each group. A group that names a topic which the caller may not describe is hidden as a whole.
 */
#pragma once

#include "broker/coordinators/group_machine.h"

/* A response's array of groups, with the offsets of the fields that all four APIs have. */
struct described_groups {
    void *at;
    int32_t len;
    size_t item_bytes, group_id, error_code, error_message, authorized_operations;
};

#define DESCRIBED_GROUPS(array)                                                    \
    ((struct described_groups){(array).at, (array).len, sizeof((array).at[0]),     \
                               offsetof(__typeof__((array).at[0]), group_id),      \
                               offsetof(__typeof__((array).at[0]), error_code),    \
                               offsetof(__typeof__((array).at[0]), error_message), \
                               offsetof(__typeof__((array).at[0]), authorized_operations)})

struct describe_request {
    group_operation *operation;
    struct string_array ids;
    struct described_groups groups; /* one for each id, with default values */
    bool includes_operations;       /* the request's include_authorized_operations */
    enum kafka_error refusal;       /* if set, every group fails with this error */
    /* Returns true if the caller may describe all topics in an item of `groups`. NULL: topics are not checked. */
    bool (*is_visible)(const struct request *rq, const void *group);
    const char *hidden_message; /* the error message of a group that is not visible */
};

/* Call on the request's core. Holds `rq` until the coordinators have filled in all groups. */
void describe_request_start(struct request *rq, const void *in, void *out,
                            struct describe_request request);
