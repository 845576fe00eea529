/* broker/links/sync_users.c: reports the source's SCRAM users that this cluster lacks.
 *
 * The protocol never reveals a credential, so users cannot be copied. Their clients could not log in after a move.
 */
#include "broker/links/link_steps.h"

#include "protocol/sasl/mechanism.h"
#include "schema/apis.h"
#include "schema/describe_user_scram_credentials.h"

enum { MECHANISM_SHA_256 = 1 }; /* the protocol's number */

struct user_sync {
    struct step_task step;
    struct describe_user_scram_credentials_request describe;
    struct describe_user_scram_credentials_response described;
};

static void check_user(struct step_context *context,
                       const struct describe_user_scram_credentials_response_result *user)
{
    for (int32_t i = 0; i < user->credential_infos.len; i++) {
        const struct user_scram_credential_record probe = {
            .name = user->user, .mechanism = user->credential_infos.at[i].mechanism};

        if (image_record_find(context->image, RECORDS_SCRAM, &probe) == NULL) {
            step_note(context,
                      "User %.*s has no %s password on this cluster, and passwords cannot be "
                      "copied. Set one with 'weir user'.",
                      SOURCE_TEXT(user->user),
                      sasl_mechanism_name(probe.mechanism == MECHANISM_SHA_256
                                              ? SASL_SCRAM_SHA_256
                                              : SASL_SCRAM_SHA_512));
        }
    }
}

static void described(struct task *t)
{
    const struct user_sync *s = context_of(t)->state;

    if (s->described.error_code != KAFKA_NONE) {
        step_error(t, s->described.error_code, BYTES_NULL,
                   "Cannot list the source's users, which needs Describe on its cluster");
    }
    for (int32_t i = 0; i < s->described.results.len; i++) {
        context_of(t)->count++;
        check_user(context_of(t), &s->described.results.at[i]);
    }
    step_finish(t);
}

static void start(struct task *t)
{
    struct user_sync *s = context_of(t)->state;

    /* An empty list means all users. Null does too, but Kafka does not respond if it refuses a null list. */
    s->describe.users.len = 0;
    step_call_source(t, OUTBOUND_ANY_BROKER,
                     (struct outbound_call){.api = API_DESCRIBE_USER_SCRAM_CREDENTIALS,
                                            .in = &s->describe,
                                            .out = &s->described},
                     described);
}

const struct link_step link_sync_users = {.name = "users",
                                          .every = 6,
                                          .is_cluster_wide = true,
                                          .state_bytes = sizeof(struct user_sync),
                                          .start = start};
