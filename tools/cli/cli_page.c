/* tools/cli/cli_page.c: lets a command do the HTTP API's pagination itself.
 *
 * The command and the API use the same search function, so a row matches in both or in neither.
 */
#include "tools/cli/cli_page.h"

struct cli_page *cli_page_of(const struct cli *c)
{
    return c->embedding == NULL ? NULL : c->embedding->page;
}

struct cli_page_range cli_page_cut(struct cli_page *page, int32_t total)
{
    if (page == NULL) {
        return (struct cli_page_range){0, total};
    }
    int32_t first = MIN(page->offset, total);

    page->is_cut = true;
    page->total = total;
    return (struct cli_page_range){first, MIN(page->limit, total - first)};
}

bool cli_text_contains(struct bytes text, struct bytes part)
{
    for (size_t i = 0; part.len > 0 && i + part.len <= text.len; i++) {
        if ((text.at[i] | 0x20) == (part.at[0] | 0x20) &&
            bytes_equal_ignoring_case(bytes_slice(text, i, part.len), part)) {
            return true;
        }
    }
    return part.len == 0;
}
