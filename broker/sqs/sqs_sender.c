/* broker/sqs/sqs_sender.c: decides who may write another user's name as the sender.
 *
 * Dead letters, subscriptions and move tasks may name any sender, because they pass on a sender that was checked. They run as a stored owner, which
 * unlike a client has no listener. A user with Alter on the cluster may too, because that user can create anyone's access key.
 */
#include "broker/sqs/sqs_sender.h"

#include "broker/image/sqs_catalog.h"
#include "broker/security/access.h"
#include "broker/sqs/sqs_message.h"

struct bytes sqs_sender_of(struct bytes principal)
{
    return bytes_slice(principal, (size_t)(bytes_find(principal, ':') + 1), principal.len);
}

void sqs_sender_restrict(const struct request *rq, const struct image_topic *topic,
                         struct batch_rules *rules)
{
    if (image_sns_topic_stored_in(rq->image, topic) != NULL) {
        rules->sns_record_bytes_max = SQS_MESSAGE_BYTES_MAX + SQS_RECORD_OVERHEAD_BYTES;
    }
    if (rq->caller.listener.len > 0 && image_topic_has_messages(rq->image, topic) &&
        !access_whole_cluster(rq, ACL_ALTER)) {
        rules->sqs_user = sqs_sender_of(caller_principal(&rq->caller));
        rules->sqs_account = config_text(rq->core->config, CONFIG_WEIR_SQS_ACCOUNT_ID);
    }
}
