/* broker/links/mirror_retention.c: keeps size retention from deleting records that a mirror's source still has.
 *
 * The same records can take more bytes or segments here, so the source's retention.bytes could keep fewer of them. The source's log
 * start bounds the mirror instead. Followers get their start from the leader. If the link copies no settings, the limit is the operator's.
 */
#include "broker/links/link_steps.h"
#include "broker/links/mirror_internal.h"
#include "broker/partition/remote_log.h"
#include "storage/retention.h"

int64_t mirror_retention_bytes(const struct partition_observer *o)
{
    const struct mirror_partition *m = CONTAINER_OF(o, const struct mirror_partition, observer);
    const struct partition *p = m->partition;
    const int64_t bytes = p->settings.retention_bytes;
    const struct mirror_record *record =
        bytes < 0 ? NULL : image_mirror(p->core->image, p->key.topic_id);

    if (mirror_is_writable(record) ||
        link_skips_step(image_link_by_id(p->core->image, record->link_id), &link_sync_settings)) {
        return bytes;
    }
    if (m->client == NULL || m->source_start <= partition_log_start_min(p)) {
        return -1;
    }
    /* The log has records from before the source's start, and those may go. */
    return MAX(bytes, (int64_t)plog_bytes_from(p->log, MAX(m->source_start, plog_start(p->log))));
}
