/* broker/controller/alter_config.h: changing settings of topics, brokers and groups while the broker runs. For
 * IncrementalAlterConfigs and AlterConfigs.
 *
 * All changes of a request are one metadata change, decided on core 0; things that are refused do not keep the
 * others from being changed, but one thing is changed as a whole or not at all.
 */
#pragma once

#include "broker/core/request.h"
#include "broker/image/config_view.h"
#include "broker/metadata/metadata.h"
#include "schema/errors.h"

/* The protocol's numbers (AlterConfigOp). */
enum alter_operation { ALTER_SET = 0, ALTER_DELETE = 1, ALTER_APPEND = 2, ALTER_SUBTRACT = 3 };

struct config_alter {
    struct bytes key, value;
    int8_t operation; /* as it came */
};

/* What is asked of one thing, and what comes of it. */
struct config_alteration {
    int8_t type; /* as it came: enum image_resource_type, or one that is refused */
    struct bytes name;
    const struct config_alter *alters;
    int32_t count;
    int64_t expected_digest;     /* broker/image/config_digest.h; 0: no condition */
    bool replace;                /* what is set and not named is taken away */
    const struct caller *caller; /* becomes the owner of a group (broker/security/owner.h) */
    int32_t subscriptions_added; /* by the earlier items of the same request */
    bool adds_subscription;      /* set by the plan */
    enum kafka_error error;
    struct bytes message; /* null without error */
    /* What is to be written; a null value takes away. */
    const struct image_config *puts;
    int32_t put_count;
    struct own_configs before, after; /* all its settings; valid as long as the image */
};

/* Fills error and message, or puts; in the arena. `image`: the draft. */
void alter_config_plan(struct config_alteration *a, const struct image *image,
                       const struct config *config, struct arena *arena);

/* What is wrong with such settings of a broker, or of all brokers; BYTES_NULL: nothing. */
struct bytes broker_configs_wrong(struct own_configs next, bool for_all, struct arena *arena);

/* Why a broker setting cannot be given this value, although the type is right; NULL if it can. */
const char *broker_config_unenforceable(struct bytes name, struct bytes value);
/* Would these settings reject every connection, including the one needed to undo them? */
bool broker_configs_lock_out(const struct config_view *next);

struct config_alterations {
    struct request *rq;
    struct config_alteration *items;
    int32_t count;
    bool validate_only;
    void *out; /* the handler's answer */
    /* Fills in `out`: on core 0 after the decision, and again before the request is released. */
    void (*done)(struct config_alterations *all);
    struct metadata_change change;      /* the rest is its own */
    struct awaited_deletion *deletions; /* by item */
};

/* The caller fills in the `count` items. Returns NULL if the request's arena is exhausted. */
struct config_alterations *config_alterations_new(struct request *rq, int32_t count,
                                                  bool validate_only, void *out,
                                                  void (*done)(struct config_alterations *all));
/* All but `change` is set, in the request's arena. Things that stand twice are refused. */
void alter_configs_start(struct config_alterations *all);
