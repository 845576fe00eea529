/* tools/registry/line_diff.c: Myers' algorithm ("An O(ND) Difference Algorithm and Its Variations", 1986).
 *
 * reach[d][i] is how many lines of `a` are used up after d edits, of which i are removals. The lines of `b` follow from that.
 */
#include "tools/registry/line_diff.h"

struct lines {
    struct bytes *at;
    int32_t count;
};

static struct lines split(struct arena *arena, struct bytes text)
{
    size_t most = 1;

    for (size_t i = 0; i < text.len; i++) {
        most += text.at[i] == '\n';
    }
    struct lines out = {ARENA_ARRAY(arena, struct bytes, most), 0};
    while (out.at != NULL && text.len > 0) {
        out.at[out.count++] = bytes_take_until(&text, '\n');
    }
    return out;
}

/* Is the best way to (d, i) an insertion? */
static bool inserts(int32_t *const *reach, int32_t d, int32_t i)
{
    return i == 0 || (i < d && reach[d - 1][i - 1] < reach[d - 1][i]);
}

/* Returns the number of edits, or -1 if there are too many. */
static int32_t search(struct arena *arena, struct lines a, struct lines b, int32_t **reach)
{
    for (int32_t d = 0; d <= LINE_DIFF_EDITS_MAX; d++) {
        reach[d] = ARENA_ARRAY(arena, int32_t, d + 1);
        for (int32_t i = 0; reach[d] != NULL && i <= d; i++) {
            int32_t x = d == 0                 ? 0
                        : inserts(reach, d, i) ? reach[d - 1][i]
                                               : reach[d - 1][i - 1] + 1;
            int32_t y = x + d - 2 * i;

            while (x < a.count && y < b.count && bytes_equal(a.at[x], b.at[y])) {
                x++;
                y++;
            }
            reach[d][i] = x;
            if (x == a.count && y == b.count) {
                return d;
            }
        }
    }
    return -1;
}

/* The result is built from its end. */
static void prepend(struct line_diff *out, char change, struct bytes text)
{
    *--out->lines = (struct diff_line){change, text};
    out->count++;
    out->has_changes |= change != ' ';
}

static void prepend_middle(struct arena *arena, struct lines a, struct lines b,
                           struct line_diff *out)
{
    int32_t **reach = ARENA_ARRAY(arena, int32_t *, LINE_DIFF_EDITS_MAX + 1);
    int32_t edits = reach == NULL ? -1 : search(arena, a, b, reach), x = a.count, y = b.count;

    for (int32_t d = edits; d > 0; d--) {
        int32_t i = (x - y + d) / 2;
        bool is_insertion = inserts(reach, d, i);

        for (int32_t start = is_insertion ? reach[d - 1][i] : reach[d - 1][i - 1] + 1; x > start;
             y--) {
            prepend(out, ' ', a.at[--x]);
        }
        prepend(out, is_insertion ? '+' : '-', is_insertion ? b.at[--y] : a.at[--x]);
    }
    while (edits < 0 && y > 0) {
        prepend(out, '+', b.at[--y]);
    }
    while (x > 0) {
        prepend(out, edits < 0 ? '-' : ' ', a.at[--x]);
    }
}

enum err line_diff_make(struct arena *arena, struct bytes before, struct bytes after,
                        struct line_diff *out)
{
    struct lines a = split(arena, before), b = split(arena, after);
    struct diff_line *room = ARENA_ARRAY(arena, struct diff_line, a.count + b.count);
    int32_t same = 0;

    if (a.at == NULL || b.at == NULL || room == NULL) {
        return fail(ERR_NOMEM, "out of memory for a difference");
    }
    *out = (struct line_diff){.lines = room + a.count + b.count};
    while (same < MIN(a.count, b.count) && bytes_equal(a.at[same], b.at[same])) {
        same++;
    }
    for (; MIN(a.count, b.count) > same && bytes_equal(a.at[a.count - 1], b.at[b.count - 1]);
         b.count--) {
        prepend(out, ' ', a.at[--a.count]);
    }
    prepend_middle(arena, (struct lines){a.at + same, a.count - same},
                   (struct lines){b.at + same, b.count - same}, out);
    while (same > 0) {
        prepend(out, ' ', a.at[--same]);
    }
    return arena->exhausted ? fail(ERR_NOMEM, "out of memory for a difference") : OK;
}
