/* broker/links/sync_users.c: reports the source's SCRAM users that this cluster lacks.
 *
 * The protocol never reveals a credential, so users cannot be copied. Their clients could not log in after a move.
 */
#include "broker/links/link_sync.h"

#include "broker/links/sync_call.h"
#include "protocol/sasl/mechanism.h"
#include "schema/apis.h"
#include "schema/describe_user_scram_credentials.h"

enum { MECHANISM_SHA_256 = 1 }; /* the protocol's number */

struct user_sync {
    struct sync_call call;
    struct describe_user_scram_credentials_request describe;
    struct describe_user_scram_credentials_response described;
};

static void check_user(struct link_run *run,
                       const struct describe_user_scram_credentials_response_result *user)
{
    for (int32_t i = 0; i < user->credential_infos.len; i++) {
        const struct user_scram_credential_record probe = {
            .name = user->user, .mechanism = user->credential_infos.at[i].mechanism};

        if (image_record_find(run->image, RECORDS_SCRAM, &probe) == NULL) {
            link_run_note(run,
                          "User %.*s has no %s password on this cluster, and passwords cannot be "
                          "copied. Set one with 'weir user'.",
                          SYNC_NAME(user->user),
                          sasl_mechanism_name(probe.mechanism == MECHANISM_SHA_256
                                                  ? SASL_SCRAM_SHA_256
                                                  : SASL_SCRAM_SHA_512));
        }
    }
}

static void described(struct sync_call *call)
{
    const struct user_sync *s = CONTAINER_OF(call, struct user_sync, call);

    if (s->described.error_code != KAFKA_NONE) {
        sync_report(call, s->described.error_code, BYTES_NULL,
                    "Cannot list the source's users, which needs Describe on its cluster");
    }
    for (int32_t i = 0; i < s->described.results.len; i++) {
        call->run->count++;
        check_user(call->run, &s->described.results.at[i]);
    }
    sync_finish(call);
}

static void start(struct link_run *run)
{
    struct user_sync *s = sync_begin(run, sizeof(*s));

    if (s != NULL) {
        /* An empty list means all users. So does null, but Kafka never sends its refusal then. */
        s->describe.users.len = 0;
        sync_ask_source(&s->call, OUTBOUND_ANY_BROKER,
                        (struct outbound_call){.api = API_DESCRIBE_USER_SCRAM_CREDENTIALS,
                                               .in = &s->describe,
                                               .out = &s->described},
                        described);
    }
}

const struct link_step link_sync_users = {
    .name = "users", .every = 6, .is_cluster_wide = true, .start = start, .cancel = sync_cancel};
