/* tools/cli/cli_page.h: the page of a list that an HTTP API request selects.
 *
 * The API filters, sorts and paginates whatever rows a command prints. A command whose rows are expensive can do that itself, and
 * compute only the rows of the page: it calls cli_page_cut() and prints exactly those rows, in order.
 */
#pragma once

#include "tools/cli/cli.h"

struct cli_page {
    struct bytes search; /* a row matches if its first field contains this, ignoring case */
    struct bytes sort;   /* "field" or "-field"; empty: the command's own order */
    int32_t offset, limit;
    bool is_cut;   /* set by cli_page_cut() */
    int32_t total; /* set by cli_page_cut(): the number of matching rows */
};

struct cli_page_range {
    int32_t first, count;
};

/* Returns the requested page, or NULL on the command line, where every row is printed. */
struct cli_page *cli_page_of(const struct cli *c);
/* Returns the range of rows to print, out of `total` matching, sorted rows. If `page` is NULL, the range is all rows. */
struct cli_page_range cli_page_cut(struct cli_page *page, int32_t total);

/* Substring search that ignores ASCII case. */
bool cli_text_contains(struct bytes text, struct bytes part);
