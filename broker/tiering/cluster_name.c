/* broker/tiering/cluster_name.c: joins the cluster id and the topic id of __remote_log_state.
 *
 * A cluster id may be any text, so it is shortened, and characters that a key cannot have are replaced.
 */
#include "broker/tiering/cluster_name.h"

#include "broker/image/internal_topics.h"

#include <ctype.h>

enum { ID_BYTES_MAX = 64 };

struct bytes cluster_own_name(const struct image *image, struct arena *arena)
{
    const struct image_topic *state = image_topic_by_name(image, REMOTE_STATE_TOPIC);
    struct bytes id = bytes_slice(image_cluster_id(image), 0, ID_BYTES_MAX);
    char plain[ID_BYTES_MAX + 1] = "", random[UUID_TEXT_BYTES + 1];

    if (state == NULL) {
        return BYTES_NULL;
    }
    for (size_t i = 0; i < id.len; i++) {
        plain[i] = (char)(isalnum(id.at[i]) || id.at[i] == '-' ? id.at[i] : '_');
    }
    uuid_text(state->id, random);
    return arena_format(arena, "%s-%s", plain, random);
}

struct bytes cluster_heartbeat_key(struct arena *arena, struct bytes name)
{
    return arena_format(arena, "%.*s%.*s/heartbeat", BYTES_ARG(CLUSTERS_FOLDER), BYTES_ARG(name));
}
