/* broker/registry/api/config.h: the settings under /config. The store has one JSON object per scope. */
#pragma once

#include "broker/registry/api/call.h"

enum rest_config_field {
    REST_ALIAS, /* first in the stored text, so that its absence shows without parsing */
    REST_ALIAS_FOR_DEKS,
    REST_NORMALIZE,
    REST_VALIDATE_FIELDS,
    REST_VALIDATE_NEW_SCHEMAS,
    REST_VALIDATE_RULES,
    REST_LEVEL,
    REST_POLICY,
    REST_GROUP,
    REST_DEFAULT_METADATA,
    REST_OVERRIDE_METADATA,
    REST_DEFAULT_RULES,
    REST_OVERRIDE_RULES,
    REST_CONFIG_FIELD_COUNT,
};

/* Each value is a string's content, "true" or "false", or a data contract's text. It is empty if the field is not set. */
struct rest_config {
    struct bytes values[REST_CONFIG_FIELD_COUNT];
};

/* The settings in force: the subject's own, else its context's, else those of REST_GLOBAL_SCOPE. The level is always set. */
bool rest_config_in_scope(struct rest_call *x, struct bytes scope, struct rest_config *out);
/* True if the field has exactly this value. */
bool rest_config_is(const struct rest_config *c, enum rest_config_field field, const char *value);
/* If the subject is an alias, replaces it with its target. An alias of an alias is not followed. */
bool rest_follow_alias(struct rest_call *x, struct bytes *subject);
