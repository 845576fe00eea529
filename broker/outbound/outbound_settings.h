/* broker/outbound/outbound_settings.h: how to reach another cluster, as the text of a Kafka client's properties file.
 *
 * The names are Java's or librdkafka's, and the last line of a name wins. Settings for producers and consumers are ignored. A security
 * setting that cannot be honoured is refused. Errors never quote a value, because it may be a secret.
 *
 * The text comes from a user, so it must be self-contained: the broker reads no file, ticket cache or variable because of it. A command
 * first passes the user's file through outbound_settings_embed(), which adds the content of each file that it names.
 *
 * THREADS  No state. Any thread.
 */
#pragma once

#include "base/arena.h"
#include "base/env.h"

enum { OUTBOUND_PROPERTIES_BYTES_MAX = 512 << 10 };

/* Checks everything that needs neither the network nor a key store's decryption. Can fail with
 * ERR_USAGE or ERR_NOMEM. */
enum err outbound_settings_check(struct bytes properties);

/* Blocks. Meant for command-line tools. Sets *out to self-contained properties in `arena` that are
 * equivalent to `properties`, and loads their key stores once to check them. Fails with ERR_USAGE,
 * ERR_NOMEM, or an error of reading a file. */
enum err outbound_settings_embed(struct env *env, struct arena *arena, struct bytes properties,
                                 struct bytes *out);

/* Describes valid properties for people, without any secret: "SASL_SSL, SCRAM-SHA-512 as ann".
 * Returns BYTES_NULL if `arena` is exhausted. */
struct bytes outbound_settings_summary(struct arena *arena, struct bytes properties);
