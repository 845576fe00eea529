/* broker/metadata/remote_folder_records.c: creates and deletes the record of a topic's folder in the object store.
 *
 * A topic gets a new folder each time tiering is enabled, so emptying the previous one cannot touch new objects.
 */
#include "broker/metadata/remote_folder_records.h"

#include "broker/config/config.h"
#include "broker/config/config_value.h"
#include "broker/image/internal_topics.h"
#include "broker/image/remote_folders.h"

void remote_folder_delete(struct metadata *m, struct uuid topic_id)
{
    const struct image *draft = metadata_draft(m);
    const struct remote_folder_record *folder = remote_folder_of(draft, topic_id);

    if (folder != NULL) {
        struct remote_folder_record deleted = *folder;

        deleted.deleted = true;
        /* Nothing is uploaded before __remote_log_state exists. */
        deleted.is_deletion_pending = image_allows(draft, FEATURE_LEVEL_8) &&
                                      remote_folder_is_owned(draft, folder) &&
                                      image_topic_by_name(draft, REMOTE_STATE_TOPIC) != NULL;
        metadata_put_record(m, &remote_folder_record_message, &deleted);
    }
}

void remote_folder_follow_config(struct metadata *m, struct uuid topic_id, struct bytes topic_name,
                                 const struct image_config *config)
{
    const struct image *draft = metadata_draft(m);
    struct env *env = metadata_core(m)->env;
    int64_t is_enabled = 0;

    if (topic_config_find(config->key) != TOPIC_CONFIG_REMOTE_STORAGE_ENABLE) {
        return;
    }
    const struct remote_folder_record *newest = remote_folder_newest(draft, topic_id);

    if (config->value.at == NULL || !config_number(CONFIG_BOOLEAN, config->value, &is_enabled) ||
        is_enabled == 0) {
        remote_folder_delete(m, topic_id);
    } else if (newest == NULL || newest->deleted) {
        struct remote_folder_record folder = {.topic_id = topic_id, .topic_name = topic_name};

        folder.generation = MAX(image_version(draft), newest == NULL ? 0 : newest->generation) + 1;
        folder.folder_id = (int32_t)env_random(env);
        folder.owner_id = (int64_t)env_random(env);
        metadata_put_record(m, &remote_folder_record_message, &folder);
    }
}
