/* tools/admin/group_page.h: loads one page of the list of groups. Members and lag are loaded only for the groups that need them. */
#pragma once

#include "tools/admin/group_view.h"

struct group_page {
    struct group_view view; /* all groups, for error reporting; unordered, partly loaded */
    struct group_view_group
        *groups; /* the page, in order and completely loaded; points into the view */
    int32_t count;
    int32_t matching; /* the view begins with this many groups that pass the filters */
};

/* Like group_view_load() with members, offsets and times, for the groups that read `topic` (null: all groups). It applies
 * cli_page_of(c) if it can; otherwise the page holds all these groups, by name. In a long list, one entry of a group's offsets
 * may stand for several partitions of a topic, so use only the group's totals and errors. */
int group_page_load(struct cli *c, struct bytes topic, struct group_page *out);
