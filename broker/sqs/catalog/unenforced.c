/* broker/sqs/catalog/unenforced.c: decides whether an attribute without effect is refused.
 *
 * The node that serves the client checks, because a dedicated controller may have no security settings. For a queue the controller
 * checks too, because a Kafka client can send AlterSqsQueue.
 */
#include "broker/sqs/catalog/unenforced.h"

#include "broker/config/listener_protocol.h"
#include "broker/security/authorizer.h"

struct bytes sqs_unenforced_refusal(const struct config *config, const struct caller *caller,
                                    struct arena *arena, struct bytes attribute)
{
    bool is_secured = access_is_enabled(config) || config_has_secured_listener(config) ||
                      !bytes_equal(caller_principal(caller), CALLER_ANONYMOUS);

    if (!is_secured || config_bool(config, CONFIG_WEIR_SQS_ACCEPT_UNENFORCED_ATTRIBUTES)) {
        return BYTES_NULL;
    }
    struct bytes message = arena_format(
        arena,
        "%.*s would have no effect: this server controls access with ACLs, and does not encrypt "
        "stored messages. Leave it out, or set weir.sqs.accept.unenforced.attributes=true on all "
        "nodes to store it anyway.",
        BYTES_ARG(attribute));

    return message.at == NULL ? BYTES("The attribute would have no effect.") : message;
}
