/* tools/registry/schema_verdict.h: whether a schema is compatible, and the settings that decide it.
 *
 * Functions that return int print their errors and return an exit code. Results live in c->arena.
 */
#pragma once

#include "tools/registry/schema_file.h"

enum { SCHEMA_PROBLEMS_MAX = SCHEMA_FINDINGS_MAX };

/* The reasons why a schema is incompatible. A compatible schema has none. */
struct schema_problems {
    int32_t count;
    struct bytes texts[SCHEMA_PROBLEMS_MAX];
};

/* Compares two schemas locally, and adds the findings after `prefix`. The caller sets the comparison's inputs. */
int schema_verdict_compare(struct cli *c, struct schema_comparison *comparison, struct bytes prefix,
                           struct schema_problems *out);
/* Would the registry accept the file for its subject? Call it for the files in their order. The registry is not changed. */
int schema_verdict_of_file(const struct schema_files *files, struct schema_file *file,
                           struct schema_problems *out);
/* The problems as a JSON array. */
struct bytes schema_problems_json(struct arena *arena, const struct schema_problems *problems);

struct schema_setting {
    const struct json_node *json; /* NULL if the registry has no such route */
    bool is_own;
};

/* Fetches the setting that applies to a subject: its own, its context's or the global one. `route` is "/config/" or "/mode/". */
int schema_setting_fetch(struct cli *c, struct registry_client *r, const char *route,
                         struct bytes subject, struct schema_setting *out);
