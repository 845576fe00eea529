/* protocol/sasl/jaas.h: Java's login configuration, in which Kafka users write passwords, keytabs and token options.
 *
 *     line:  org.apache.kafka.common.security.plain.PlainLoginModule required username="ann" password="secret";
 *     file:  KafkaServer { <one or more such entries> };
 *
 * Results are copied into the arena. An error is ERR_USAGE or ERR_NOMEM. Its text names the line and never quotes the input,
 * because any word may be a password.
 */
#pragma once

#include "base/arena.h"

struct jaas_option {
    const struct jaas_option *next; /* later options come first */
    struct bytes name, value;       /* both are followed by a NUL */
};

struct jaas_module {
    const struct jaas_module *next; /* next entry in the same section */
    struct bytes class_name;
    const struct jaas_option *options;
};

/* Parses the value of sasl.jaas.config, which must have exactly one entry. */
enum err jaas_parse_line(struct arena *a, struct bytes text, const struct jaas_module **out);
/* The entries of one section of a file, or NULL if it has no such section. The whole file is checked. */
enum err jaas_parse_file(struct arena *a, struct bytes text, struct bytes section,
                         const struct jaas_module **out);

/* The first entry of the list with that class, or NULL. */
const struct jaas_module *jaas_find(const struct jaas_module *list, const char *class_name);
/* Returns null if the option is absent or `module` is NULL. If the option appears twice, the later value is used. */
struct bytes jaas_option(const struct jaas_module *module, const char *name);
/* Returns true if the option's value is "true", ignoring case. */
bool jaas_flag(const struct jaas_module *module, const char *name);
