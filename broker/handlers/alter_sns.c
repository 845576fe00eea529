/* broker/handlers/alter_sns.c: AlterSns, one of Weir's own requests: a change of an SNS topic or subscription, on the controller.
 *
 * Clients reach it only through the SNS API. broker/sqs/sns/sns_change.h has the rights that it needs.
 */
#include "schema/alter_sns.h"
#include "broker/handlers/handler.h"

#include "broker/sqs/sns/sns_change.h"

void handle_alter_sns(struct request *rq, const struct alter_sns_request *in,
                      struct alter_sns_response *out)
{
    sns_change_submit(rq, in, out);
}
