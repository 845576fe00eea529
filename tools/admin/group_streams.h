/* tools/admin/group_streams.h: the tasks, topology and status of streams groups.
 *
 * Except for group_streams_resolve(), these functions need a group whose `streams` is set. Its members have the same order as those
 * of `streams`. Results are in the arena.
 */
#pragma once

#include "base/json/json_out.h"
#include "schema/streams_group_describe.h"
#include "tools/admin/group_view.h"

/* Translates the tasks of all described streams groups into their members' topics and partitions, with one Metadata request. */
enum err group_streams_resolve(struct cli *c, struct group_view *v);

/* Prints a line for each status, with what to do about it. */
void group_streams_print_status(struct cli *c, const struct group_view_group *g);
/* Prints the tables of tasks and subtopologies. Returns an exit code. */
int group_streams_print_tables(struct cli *c, const struct group_view_group *g);
/* Adds "streams" to the JSON object of the group or of its member at this index. */
void group_streams_print_json(struct json_out *o, const struct group_view_group *g);
void group_streams_print_member_json(struct json_out *o, const struct group_view_group *g,
                                     int32_t member);
