/* protocol/link_notes.h: the notes of a link's steps that commands recognize. Their text must not change. */
#pragma once

#include "base/bytes.h"

/* Begins a note of the step `offsets`. The topic's name and a space follow. */
#define LINK_NOTE_EXPIRING "Finished jobs of topic "
/* Likewise, for finished jobs that are not known to expire. */
#define LINK_NOTE_REPEATED "Some finished jobs of topic "
/* Begins a note of the same step about running groups that get the mirror's first offset. */
#define LINK_NOTE_UNCOMMITTED "The source has no commit of "
/* These two begin the notes about groups that may need that offset, and lack it. The second alone stops no failover. */
#define LINK_NOTE_UNKNOWN_TOPICS "The source does not list the topics of "
#define LINK_NOTE_UNREAD         "The link cannot tell which groups lack a commit"
/* Begins a note about a share group whose first position cannot be stored. */
#define LINK_NOTE_UNSTORED "A mirror partition had no leader to store the position of "
/* Ends the last note of a step that has too many. */
#define LINK_NOTE_OMITTED " more notes are not shown."

/* Older commands have no --force. */
#define LINK_FORCE_ADVICE                                                                    \
    "`weir link failover --force` (with an older command, run `weir link alter LINK --skip " \
    "offsets` first)"
#define LINK_UNKNOWN_GROUPS_ADVICE                                               \
    "If the source is running, see `weir link status` and try again. Otherwise " \
    "use " LINK_FORCE_ADVICE ", and start the consumers with auto.offset.reset=earliest."

/* Why the controller or the command refuses a failover below feature level 5. The first two take a broker id. */
#define LINK_OLD_BROKER                                                                   \
    "Broker %d still runs version 0.2.0, so groups without a commit could skip records. " \
    "Finish the upgrade first."
#define LINK_SILENT_BROKER                                                                         \
    "Broker %d does not report its version. If that is 0.2.0, groups without a commit could skip " \
    "records. See `weir cluster health`, and try again."
#define LINK_UNREAD_IN_UPGRADE                                                                   \
    LINK_NOTE_UNREAD                                                                             \
    " and could skip records, because it has not read them since it restarted during an "        \
    "upgrade. If the source is running, see `weir link status` and try again. Otherwise finish " \
    "the upgrade first, and unset weir.feature.level.max."

static inline bool link_note_stops_failover(struct bytes note)
{
    return bytes_starts_with(note, BYTES(LINK_NOTE_UNKNOWN_TOPICS)) ||
           bytes_starts_with(note, BYTES(LINK_NOTE_UNSTORED));
}
