/* tools/cli/findings.c: prints findings as numbered sentences for people, or as rows for programs.
 *
 * WHY      Problems and advice are whole sentences, which do not fit table columns.
 */
#include "tools/cli/findings.h"

#include "tools/cli/cli_position.h"

#include <stdio.h>

void findings_begin(struct cli *c, struct findings *f)
{
    static const struct cli_column columns[] = {{"CHECK", "check", CLI_TEXT},
                                                {"RESULT", "result", CLI_TEXT},
                                                {"WHAT", "what", CLI_TEXT},
                                                {"SINCE", "since_ms", CLI_TIME},
                                                {"ADVICE", "advice", CLI_TEXT}};

    *f = (struct findings){
        .cli = c,
        .table = c->format == CLI_TABLE ? NULL : cli_table_begin(c, columns, COUNT_OF(columns))};
}

static void print_finding(struct findings *f, const struct finding *one)
{
    struct bytes what = cli_plain(f->cli->arena, one->what);
    char age[DURATION_TEXT_BYTES];

    if (!one->wrong) {
        (void)printf("ok  %.*s\n", BYTES_ARG(what));
    } else {
        (void)printf("%d.  %.*s", f->wrong, BYTES_ARG(what));
        if (one->since_ms > 0) {
            duration_text(MAX(env_wall_ms(f->cli->env) - one->since_ms, 0), age);
            (void)printf(", for %s", age);
        }
        (void)putchar('\n');
    }
    if (one->advice.at != NULL) {
        (void)printf("    %.*s\n", BYTES_ARG(cli_plain(f->cli->arena, one->advice)));
    }
    (void)fflush(stdout);
}

void finding_add(struct findings *f, const struct finding *one)
{
    struct bytes skipped;

    for (int i = 0; cli_value_at(f->cli, CLI_OPT_SKIP, i, &skipped); i++) {
        if (bytes_equal(skipped, bytes_of(one->check))) {
            return;
        }
    }
    f->wrong += one->wrong;
    if (f->cli->format == CLI_TABLE) {
        print_finding(f, one);
        return;
    }
    cli_cell(f->table, bytes_of(one->check));
    cli_cell(f->table, one->wrong ? BYTES("wrong") : BYTES("ok"));
    cli_cell(f->table, one->what);
    if (one->since_ms > 0) {
        cli_cell_number(f->table, one->since_ms);
    } else {
        cli_cell_none(f->table);
    }
    cli_cell(f->table, one->advice);
}

int findings_end(struct findings *f)
{
    CLI_TRY(f->cli->format == CLI_TABLE ? CLI_OK : cli_table_end(f->table));
    return f->wrong > 0 ? CLI_CHECK : CLI_OK;
}
