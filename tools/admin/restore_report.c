/* tools/admin/restore_report.c: the table of `weir remote restore`.
 *
 * Items that were refused get rows too, so that a program can see which offsets are missing.
 */
#include "tools/admin/restore_report.h"

void restore_report_begin(struct restore_report *r, struct cli *c)
{
    static const struct cli_column columns[] = {
        {"NAME", "name", CLI_TEXT},
        {"KIND", "kind", CLI_TEXT},
        {"PARTITION", "partition", CLI_NUMBER},
        {"START", "start", CLI_NUMBER},
        {"END", "end", CLI_NUMBER},
        {"SIZE", "bytes", CLI_SIZE},
        {"COUNT", "count", CLI_NUMBER},
        {"MISSING", "missing", CLI_NUMBER},
        {"RESULT", "result", CLI_TEXT},
    };

    *r = (struct restore_report){.cli = c,
                                 .table = cli_table_begin(c, columns, COUNT_OF(columns)),
                                 .is_dry_run = cli_has(c, CLI_OPT_DRY_RUN)};
}

void restore_report_add(struct restore_report *r, const struct restore_row *row)
{
    const int64_t numbers[] = {row->partition, row->start, row->end,
                               row->bytes,     row->count, row->missing};

    cli_cell(r->table, row->name);
    cli_cell(r->table, bytes_of(row->kind));
    for (size_t i = 0; i < COUNT_OF(numbers); i++) {
        if (numbers[i] >= 0) {
            cli_cell_number(r->table, numbers[i]);
        } else {
            cli_cell_none(r->table);
        }
    }
    cli_cell(r->table, bytes_of(row->is_refused ? "refused"
                                : row->existed  ? "unchanged"
                                : r->is_dry_run ? "planned"
                                                : "restored"));
}

void restore_report_count(struct restore_report *r, int exit)
{
    r->done += exit == CLI_OK;
    r->failed += exit != CLI_OK;
    r->exit = exit == CLI_OK ? r->exit : exit;
}

int restore_report_end(struct restore_report *r)
{
    int exit = cli_table_end(r->table);

    return r->failed == 0 ? exit : r->done > 0 ? CLI_PARTLY : r->exit;
}
