/* broker/links/unread_failover.c: stores the end of the replay in a topic setting, which outlives the link.
 *
 * The replay lasts for offsets.retention.minutes, after which a stopped group would have lost a copied offset too.
 */
#include "broker/links/unread_failover.h"

#include "broker/image/config_view.h"
#include "broker/image/unread_links.h"
#include "broker/links/link_steps.h"
#include "protocol/first_offsets.h"

#include <inttypes.h>
#include <stdio.h>

enum { MINUTE_MS = 60 * 1000, NUMBER_BYTES = 24 };

void unread_failover_protect(struct metadata *m, const struct link_record *link,
                             const struct mirror_record *mirror)
{
    const struct image *draft = metadata_draft(m);
    const struct image_topic *topic = image_topic_by_id(draft, mirror->topic_id);

    if (topic == NULL || mirror_is_writable(mirror) || link_skips_step(link, &link_sync_offsets) ||
        !image_link_is_unread(draft, link->link_id)) {
        return;
    }
    const struct core *c = metadata_core(m);
    const struct config_view view = config_view_of(c->config, draft);
    char until[NUMBER_BYTES];

    (void)snprintf(until, sizeof(until), "%" PRId64,
                   c->wall_ms +
                       config_view_i64(&view, CONFIG_OFFSETS_RETENTION_MINUTES) * MINUTE_MS);
    metadata_put_config(m, RESOURCE_TOPIC, topic->name,
                        &(struct image_config){BYTES(FIRST_OFFSET_SETTING), bytes_of(until)});
}

void unread_failover_end(struct metadata *m, const struct image_topic *topic)
{
    if (topic_replay_until_ms(topic) > 0) {
        metadata_put_config(m, RESOURCE_TOPIC, topic->name,
                            &(struct image_config){BYTES(FIRST_OFFSET_SETTING), BYTES_NULL});
    }
}
