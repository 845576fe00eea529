/* tools/links/link_view.h: requests about cluster links, and the figures that several commands derive from the responses.
 *
 * Functions that return int print their errors and return an exit code. In every figure, -1 means unknown.
 */
#pragma once

#include "schema/alter_link.h"
#include "schema/alter_mirrors.h"
#include "schema/describe_links.h"
#include "tools/cli/cli.h"

/* Does the connected cluster have the feature level for links? Kafka and older versions of Weir would close the connection. */
enum err link_is_supported(struct cli *c, bool *out);
/* Sets *out to whether the cluster's feature level allows truncating a mirror. */
enum err link_can_truncate(struct cli *c, bool *out);
enum err link_has_checkpoints(struct cli *c, bool *out);
/* Sets *out to whether the feature level ensures that all nodes know protocol/first_offsets.h. */
enum err link_has_first_offsets(struct cli *c, bool *out);
/* Sets *out if a failover can set FIRST_OFFSET_SETTING (protocol/first_offsets.h). */
enum err link_can_replay(struct cli *c, bool *out);
/* Connects, and fails unless the cluster supports links. It waits for a cluster that has just started. */
int link_connect(struct cli *c);

/* Describes one link, or all if `name` is null. Prints nothing. A refusal is in out->error_code. */
enum err link_query(struct cli *c, struct arena *arena, struct bytes name, bool with_status,
                    struct describe_links_response *out);
/* Describes the command's link, with its status, for a check before a failover. Returns an exit code. Fails if there is no response,
 * unless --force is given. *out has no link then, or if the link does not exist. */
int link_query_for_check(struct cli *c, struct describe_links_response *out);
/* Returns true if the link named by the command's first argument exists. */
bool link_exists(struct cli *c);
/* Waits until the broker knows a link that was just created, so that the next request finds it. */
void link_await(struct cli *c);
/* Describes a link that must exist, with its status. */
int link_describe(struct cli *c, struct arena *arena, struct bytes name,
                  struct describe_links_response_link *out);
/* Sends a request to any broker, and reports a failure or `*error` under the name of the link. `error` and `message` point into `response`. */
int link_request(struct cli *c, struct client_call call, const enum kafka_error *error,
                 const struct bytes *message);
int link_alter(struct cli *c, const struct alter_link_request *rq);

/* An AlterMirrors request for the link and the topics in the command's arguments. Without topics it applies to all. */
struct alter_mirrors_request link_mirrors_request(struct cli *c, const char *action);
/* Sends the request, and prints each refused topic. Only the accepted topics remain in *out. CLI_PARTLY: some were refused. */
int link_alter_mirrors(struct cli *c, const struct alter_mirrors_request *rq,
                       struct alter_mirrors_response_topics *out);

/* Returns NULL if the link has no such mirror. */
const struct describe_links_response_mirror *
link_find_mirror(const struct describe_links_response_link *link, struct bytes topic);
/* Returns NULL if the step is skipped, or the link's task has not reported. */
const struct describe_links_response_step *
link_find_step(const struct describe_links_response_link *link, const char *name);
bool link_names_contain(struct string_array names, struct bytes name);
bool link_skips(struct string_array skipped_steps, const char *name);
/* True if the arguments after the link's name include the topic, or name no topic. */
bool link_command_covers(const struct cli *c, struct bytes topic);
/* Removes the mirrors that the command's arguments after the first do not name, if it names any. Fails if one is missing. */
int link_select_mirrors(const struct cli *c, struct describe_links_response_link *link);

bool link_mirror_is(const struct describe_links_response_mirror *m, const char *state);
/* Was the mirror promoted or failed over? */
bool link_mirror_has_ended(const struct describe_links_response_mirror *m);

/* The lag of a topic or a link. A figure is unknown if it is unknown for any partition. */
struct link_lag {
    int64_t records;        /* sum over the partitions */
    int64_t ms;             /* maximum over the partitions */
    int64_t contact_age_ms; /* maximum over the partitions */
};

struct link_lag link_mirror_lag(const struct describe_links_response_mirror *m);
/* The lag of the mirrors that have not ended. */
struct link_lag link_total_lag(const struct describe_links_response_link *link);
/* The mirror's message, or else that of the first partition that has one. May be empty. */
struct bytes link_mirror_message(struct arena *arena,
                                 const struct describe_links_response_mirror *m);

/* Returns a note that topics are being promoted, and how to cancel that. Returns null if no topic is being promoted. */
struct bytes link_promotion_note(struct arena *arena,
                                 const struct describe_links_response_link *link);

/* A table cell that has no value if the text is empty. */
void link_cell_text(struct cli_table *t, struct bytes text);
/* Prints what the link could not copy, which the user must know before copying stops. */
void link_print_notes(struct cli *c, const struct describe_links_response_link *link);
/* Is the topic a read-only mirror that the command covers? */
bool link_fails_over(const struct cli *c, const struct describe_links_response_link *link,
                     struct bytes topic);
