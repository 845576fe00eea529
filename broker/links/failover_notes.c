/* broker/links/failover_notes.c: moves notes between reports and records.
 *
 * Stored notes pass through a report, which bounds them and replaces control characters.
 */
#include "broker/links/failover_notes.h"

#include "base/sort.h"
#include "protocol/link_notes.h"

#include <stdlib.h>

enum {
    COMPARISON_BYTES_MAX = 16 << 20,
    UNCOMMITTED_NOTES_MAX = 60, /* leaves room for the other notes */
    GROUP_BYTES_MAX = 200,      /* longer names are cut */
};

static bool next_note(struct bytes *rest, struct bytes *note)
{
    const int64_t len = rest->len == 0 ? -1 : bytes_find(*rest, '\0');

    if (len >= 0) {
        *note = bytes_slice(*rest, 0, (size_t)len);
        *rest = bytes_slice(*rest, (size_t)len + 1, rest->len);
    }
    return len >= 0;
}

void failover_notes_uncommitted(struct step_report *to, struct bytes group, struct bytes topic,
                                int32_t *count)
{
    if (*count < UNCOMMITTED_NOTES_MAX) {
        step_report_note(
            to,
            LINK_NOTE_UNCOMMITTED
            "group %.*s in topic %.*s, or in a part of it. After a failover the group reads those "
            "partitions from their start, unless you set its offsets here.",
            BYTES_ARG(bytes_slice(group, 0, GROUP_BYTES_MAX)), BYTES_ARG(topic));
    } else if (*count == UNCOMMITTED_NOTES_MAX) {
        step_report_note(to, LINK_NOTE_UNCOMMITTED
                         "more groups than are listed here. They read from the start too.");
    }
    ++*count;
}

/* A note that stops a failover replaces the last one of a full report. */
static void make_room(struct step_report *r)
{
    if (r->note_count == LINK_NOTES_MAX) {
        do {
            r->notes.len--;
        } while (r->notes.at[r->notes.len - 1] != '\0');
        r->note_count--;
        r->notes_omitted++;
    }
}

void failover_notes_unknown(struct step_report *to, struct bytes group, int32_t count)
{
    make_room(to);
    step_report_note(
        to,
        LINK_NOTE_UNKNOWN_TOPICS
        "group %.*s%s. Where it lacks a commit, it could skip records after a failover.",
        BYTES_ARG(bytes_slice(group, 0, GROUP_BYTES_MAX)), count > 1 ? ", among others" : "");
}

void failover_notes_unstored(struct step_report *to, struct bytes group)
{
    make_room(to);
    step_report_note(to,
                     LINK_NOTE_UNSTORED
                     "share group %.*s, and perhaps of others. They could skip jobs after a "
                     "failover, unless they have share.auto.offset.reset=earliest.",
                     BYTES_ARG(bytes_slice(group, 0, GROUP_BYTES_MAX)));
}

void failover_notes_load(struct step_report *to, const struct link_record *link)
{
    if (link->ended) {
        return;
    }
    if (!bytes_starts_with(link->failover_notes, FAILOVER_NOTES_HEAD)) {
        step_report_note(to, LINK_NOTE_UNREAD " until it has read them on the source.");
    }
    failover_notes_add(to, link->failover_notes);
}

bool failover_notes_stop_failover(const struct link_record *link)
{
    for (struct bytes rest = link->failover_notes, note; next_note(&rest, &note);) {
        if (link_note_stops_failover(note)) {
            return true;
        }
    }
    return false;
}

void failover_notes_add(struct step_report *to, struct bytes notes)
{
    for (struct bytes note; next_note(&notes, &note);) {
        struct bytes known = buf_view(&to->notes), own;
        bool is_wanted = bytes_starts_with(note, BYTES(LINK_NOTE_EXPIRING)) ||
                         bytes_starts_with(note, BYTES(LINK_NOTE_UNCOMMITTED)) ||
                         bytes_starts_with(note, BYTES(LINK_NOTE_UNREAD)) ||
                         link_note_stops_failover(note);

        while (is_wanted && next_note(&known, &own)) {
            is_wanted = !bytes_equal(own, note);
        }
        if (is_wanted && link_note_stops_failover(note)) {
            make_room(to);
        }
        if (is_wanted) {
            step_report_note(to, "%.*s", BYTES_ARG(note));
        }
    }
}

struct bytes failover_notes_of(const struct step_report *report, struct arena *arena)
{
    struct step_report kept;

    step_report_init(&kept);
    failover_notes_add(&kept, buf_view(&report->notes));
    arena->exhausted |= kept.notes_omitted > 0;
    const struct string_array all = step_report_notes(&kept, arena);
    size_t len = FAILOVER_NOTES_HEAD.len;
    uint8_t *text = all.len == 0 ? NULL : arena_alloc(arena, len + kept.notes.len);

    step_report_deinit(&kept);
    if (text == NULL || arena->exhausted) {
        return FAILOVER_NOTES_HEAD;
    }
    memcpy(text, FAILOVER_NOTES_HEAD.at, len);
    /* Groups finish in any order, and that alone must not change the record. */
    qsort(all.at, (size_t)all.len, sizeof(*all.at), sort_compare_bytes);
    for (int32_t i = 0; i < all.len; i++) {
        memcpy(text + len, all.at[i].at, all.at[i].len);
        len += all.at[i].len;
        text[len++] = '\0';
    }
    return (struct bytes){text, len};
}

struct string_array failover_notes_list(const struct link_record *link, struct arena *arena)
{
    struct step_report stored;

    step_report_init(&stored);
    failover_notes_load(&stored, link);
    const struct string_array notes = step_report_notes(&stored, arena);

    step_report_deinit(&stored);
    return notes;
}

bool failover_notes_are_only_change(const struct link_record *old, const struct link_record *now)
{
    const struct message_info *type = &link_record_message;
    struct link_record expected = *old;
    struct arena arena;

    if (bytes_equal(old->failover_notes, now->failover_notes)) {
        return false;
    }
    expected.failover_notes = now->failover_notes;
    arena_init(&arena, COMPARISON_BYTES_MAX);
    const bool is_equal = bytes_equal(message_bytes(&arena, type, type->last, &expected),
                                      message_bytes(&arena, type, type->last, now)) &&
                          !arena.exhausted;

    arena_deinit(&arena);
    return is_equal;
}
