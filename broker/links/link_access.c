/* broker/links/link_access.c: checks the rights of a link's owner against the current ACLs.
 *
 * Nothing is cached, so a revoked right takes effect with the next image.
 */
#include "broker/links/link_access.h"

const char *link_missing_right(const struct config *config, const struct image *image,
                               const struct link_record *link, struct bytes topic)
{
    struct caller owner;

    owner_of(config, link->owner, &owner);
    if (!caller_allowed(&owner, image, ACL_ALTER, ACL_CLUSTER, ACL_CLUSTER_NAME)) {
        return "The link's owner lacks Alter on the cluster. Grant it, or alter the link as a "
               "user who has it.";
    }
    if (topic.at != NULL && !caller_allowed(&owner, image, ACL_WRITE, ACL_TOPIC, topic)) {
        return "The link's owner lacks Write on the topic. Grant it, or alter the link as a user "
               "who has it.";
    }
    return NULL;
}
