/* broker/image/unread_links.c: searches a link's stored notes.
 *
 * Each note ends with a NUL. A link whose first reading has failed stores a note that says so.
 */
#include "broker/image/unread_links.h"

#include "broker/image/config_view.h"
#include "broker/image/link_checkpoints.h"
#include "protocol/first_offsets.h"
#include "protocol/link_notes.h"

bool image_link_is_unread(const struct image *image, struct uuid link_id)
{
    const struct link_record *link = image_link_by_id(image, link_id);

    if (link == NULL || !image_allows(image, FEATURE_LEVEL_8) ||
        image_link_checkpoint(image, link_id) != NULL) {
        return false;
    }
    for (struct bytes rest = link->failover_notes; rest.len > 0;) {
        if (bytes_starts_with(bytes_take_until(&rest, '\0'), BYTES(LINK_NOTE_UNREAD))) {
            return true;
        }
    }
    return link->failover_notes.len == 0;
}

int64_t topic_replay_until_ms(const struct image_topic *t)
{
    const struct bytes text =
        own_config((struct own_configs){t->configs, t->config_count}, BYTES(FIRST_OFFSET_SETTING));
    int64_t ms;

    return text.at != NULL && bytes_to_i64(bytes_trim(text), &ms) == OK ? ms : 0;
}
