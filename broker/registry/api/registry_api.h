/* broker/registry/api/registry_api.h: the schema registry's REST API, as a function of a store and a request.
 *
 * It does no I/O, keeps no state and never modifies the store, so any thread may call it. A request that writes yields a list of
 * changes. The caller commits them and only then sends the response.
 *
 * A place is where a request runs: on the event loop, in a job, or on the controller. Later places may do more.
 * If the request needs a later place, the response names that place and has no other content, and
 * the caller runs the same request again there. Finding that out is cheap.
 */
#pragma once

#include "base/arena.h"
#include "broker/image/schema_store.h"

enum {
    REGISTRY_API_TARGET_BYTES_MAX = 8 << 10,
    REGISTRY_API_BODY_BYTES_MAX = 8 << 20,      /* of a request */
    REGISTRY_API_RESPONSE_BYTES_MAX = 64 << 20, /* a longer list must be read in pages */
};

#define REGISTRY_API_CONTENT_TYPE "application/vnd.schemaregistry.v1+json"

enum registry_place {
    REGISTRY_ON_EVENT_LOOP, /* parses no schema, and does a bounded amount of work */
    REGISTRY_IN_JOB,        /* on any node, whose store may be behind */
    REGISTRY_ON_CONTROLLER, /* in a job, with the current store: may write, and may answer "not found" */
};

enum registry_right {
    REGISTRY_MAY_DESCRIBE, /* Kafka's Describe, which Read, Write, Delete and Alter imply */
    REGISTRY_MAY_WRITE,
    REGISTRY_MAY_DELETE,
    REGISTRY_MAY_DESCRIBE_CONFIGS,
    REGISTRY_MAY_ALTER_CONFIGS,
};

struct registry_rights {
    /* Does the caller have this right on the Topic resource `topic`, or on the Cluster if `topic` is null? It is called on the
     * thread of registry_api_run(), for a list once per subject. NULL allows everything. */
    bool (*allows)(void *arg, enum registry_right right, struct bytes topic);
    void *arg;
};

/* Everything is borrowed during the call. */
struct registry_api_request {
    struct bytes method; /* GET, POST, PUT or DELETE */
    struct bytes target; /* the path and the query, still percent-encoded */
    struct bytes body;
    enum registry_place place;
    bool is_copied;            /* sent by a link; runs as in IMPORT mode, whatever the mode is */
    bool imports_without_mode; /* a client may set is_copied with weirImport=true */
    /* The cluster may have records whose schema ids another cluster assigned, even if the store does not say so. */
    bool shares_records;
    uint64_t random;           /* chooses where a new range of ids begins */
    const struct image *image; /* for its topics, not for its store; may be NULL */
    struct registry_rights rights;
    struct bytes cluster_id; /* for /v1/metadata/id */
    /* The default compatibility level, in capitals; BACKWARD if empty. */
    struct bytes default_level;
    /* The size limit of one schema with its references, metadata and rules. 0 means the largest
     * size that can be parsed. */
    int64_t schema_bytes_max;
    int64_t stored_bytes_max; /* size limit of the whole store; 0 means no limit */
    /* True if the node's memory, not the setting, determines the limit. This changes only the advice in a refusal. */
    bool memory_limits_schema, memory_limits_store;
    /* Memory for parsing. The response's body may take half as much in addition. 0 selects the built-in maximum. */
    size_t work_bytes_max;
};

struct registry_api_response {
    /* Where the request must run. If that is later than the request's place, nothing below is set. */
    enum registry_place place;
    int32_t status;     /* the HTTP status code */
    int32_t error_code; /* as in the body; 0 for success */
    struct buf body;    /* JSON, except for the routes that return a bare schema */

    bool lacks_memory; /* the request failed, and may succeed with a larger work_bytes_max */

    /* To be committed together and in this order. Only on the controller, and only on success. They may point into the
     * store that was passed, so keep it until they are encoded. */
    struct schema_change *changes;
    int32_t change_count;

    /* For the audit trail. Both are null unless there are changes or the status is 403. */
    struct bytes subject; /* qualified; null for the whole registry */
    struct bytes summary; /* "register version 3 with id 17" */
    /* With status 403, the right that is missing. */
    enum registry_right denied_right;
    struct bytes denied_topic; /* null for the Cluster */

    struct arena arena; /* holds the changes and texts above */
};

/* Allocates nothing. A response can be used for any number of calls, and keeps a little memory between them. */
void registry_api_response_init(struct registry_api_response *response);
void registry_api_response_deinit(struct registry_api_response *response);

/* Replaces the content of `response`. Every failure is a response; without memory even for that, the status is 500 and the body
 * is empty. `store` may be NULL for an empty store. */
void registry_api_run(const struct schema_store *store, const struct registry_api_request *request,
                      struct registry_api_response *response);

/* Replaces the content of `response` with an error in the API's form, for failures outside of it: 50002 timeout, 50003 forwarding
 * failed, 50004 no leader, 40101 not authenticated. The status is the code's first three digits. */
void registry_api_refuse(struct registry_api_response *response, int32_t error_code,
                         struct bytes message);
