/* tools/cli/data_folder.h: the command line's own folders and small files. All calls block. */
#pragma once

#include "tools/cli/cli.h"

/* Like mkdir -p. Returns the errors of env_mkdir(). */
enum err create_folders(struct cli *c, struct bytes path);
/* Like create_folders(), for a data directory. Prints any error and returns an exit code. */
int make_folders(struct cli *c, struct bytes path);
/* Returns $XDG_DATA_HOME/weir/NAME or ~/.local/share/weir/NAME, or BYTES_NULL if there is no home directory. */
struct bytes home_folder(struct cli *c, const char *name);

/* Reads a file into c->arena. Fails with ERR_LIMIT if it exceeds `bytes_max`, or with a file error such as ERR_NOT_FOUND. */
enum err read_whole_file(struct cli *c, struct bytes path, size_t bytes_max, struct bytes *out);
/* Like read_whole_file(), for a file that the user names, which may be a pipe. */
enum err read_named_file(struct cli *c, struct bytes path, size_t bytes_max, struct bytes *out);
/* Like read_named_file(), but "-" is standard input. */
enum err read_input_file(struct cli *c, struct bytes path, size_t bytes_max, struct bytes *out);
/* Like read_input_file(), but appends to a buffer, up to the buffer's limit. */
enum err read_input_stream(struct cli *c, struct bytes path, struct buf *out);
/* Creates, writes and syncs a file, and removes it again if that fails. Fails with ERR_EXISTS or another file error. */
enum err write_new_file(struct cli *c, struct bytes path, struct bytes content);
