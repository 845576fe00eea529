/* tools/commands/schema_command.h: what the `weir schema` commands share. */
#pragma once

#include "protocol/registry/client/schema_fetch.h"
#include "tools/registry/registry_client.h"

/* Opens the command's registry, calls run() and closes the registry. Returns an exit code. */
int schema_command_run(struct cli *c, int (*run)(struct cli *c, struct registry_client *r));

/* Reads a positive number, or "latest" as -1. */
bool schema_version_parse(struct bytes text, int32_t *out);
/* Reads the arguments SUBJECT [VERSION]; the version is 0 if there is none. Prints what is wrong and returns an exit code. */
int schema_arguments(const struct cli *c, struct schema_link *out);

/* The schema with one declaration per line. Null, with err_reason(), if it cannot be printed. */
struct bytes schema_indented(struct arena *arena, const struct schema *schema);
/* Prints text with its line breaks and tabs. Other characters that a terminal would obey become JSON escapes. */
void schema_print_text(FILE *out, struct bytes text);
/* A cell for a subject. Unlike cli_cell(), it escapes control characters also for -o name. */
void schema_subject_cell(const struct cli *c, struct cli_table *t, struct bytes subject);
/* Returns true if the output format is human-readable. */
bool schema_prints_text(const struct cli *c);
