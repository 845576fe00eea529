/* tools/links/saved_file.h: a series of files with one record per line, in which no line is repeated.
 *
 * A command that runs again may find some of the same records and some others. It never changes a file, and adds a file for the new records.
 * Memory is 16 bytes for each line of the earlier files.
 */
#pragma once

#include "tools/cli/cli.h"

#include <stdio.h>

struct saved_file {
    /* Set by the caller. The files are FOLDER/PREFIX<number>SUFFIX. */
    struct cli *cli;
    struct bytes folder, prefix, suffix;
    enum err (*fill)(struct saved_file *f); /* prints each line, and calls saved_file_end_line() */

    FILE *to; /* the stream that fill() prints to */
    /* Path of the last file of the series, in the command's arena; null if there is none. */
    struct bytes path;
    bool has_others; /* the folder has a file with this suffix and another prefix */

    /* Private. */
    struct buf known, pending;
    size_t line_start; /* position of the current line in `pending` */
    uint64_t position;
    int64_t number;
    int file;
};

/* Creates the folder, and calls fill(). On success, every line is durably in a file of the series. */
enum err saved_file_write(struct saved_file *f);
enum err saved_file_end_line(struct saved_file *f);

typedef enum err line_visitor(void *context, struct bytes line);
/* Calls visit() for each line of one file, without its line feed. An error of visit() ends the reading and is returned. */
enum err saved_file_read(struct cli *c, struct bytes path, line_visitor *visit, void *context);
