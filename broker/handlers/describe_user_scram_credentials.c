/* broker/handlers/describe_user_scram_credentials.c: DescribeUserScramCredentials (KIP-554): which mechanisms users have.
 *
 * Salts and keys never leave the broker. Results are sorted by name. A request without names describes all users.
 */
#include "schema/describe_user_scram_credentials.h"
#include "broker/handlers/handler.h"

#include "base/sort.h"
#include "broker/security/scram_users.h"

#include <stdlib.h>

static void describe(struct request *rq, struct describe_user_scram_credentials_response_result *r)
{
    static const enum sasl_mechanism mechanisms[] = {SASL_SCRAM_SHA_256, SASL_SCRAM_SHA_512};
    int32_t count = 0;

    r->credential_infos = describe_user_scram_credentials_response_credential_infos_new(
        rq->arena, COUNT_OF(mechanisms));
    for (size_t i = 0; i < COUNT_OF(mechanisms) && r->credential_infos.len > 0; i++) {
        const struct user_scram_credential_record *stored =
            scram_user_stored(rq->image, r->user, scram_type(mechanisms[i]));
        if (stored != NULL) {
            r->credential_infos.at[count].mechanism = stored->mechanism;
            r->credential_infos.at[count++].iterations = stored->iterations;
        }
    }
    r->credential_infos.len = count;
    if (count == 0) {
        r->error_code = KAFKA_RESOURCE_NOT_FOUND;
        r->error_message = BYTES("The user has no SCRAM credential.");
    }
}

void handle_describe_user_scram_credentials(
    struct request *rq, const struct describe_user_scram_credentials_request *in,
    struct describe_user_scram_credentials_response *out)
{
    bool all = in->users.len <= 0;
    struct string_array names = string_array_new(
        rq->arena, all ? image_record_count(rq->image, RECORDS_SCRAM) : in->users.len);
    int32_t named = 0, count = 0;

    for (int32_t i = 0; i < names.len; i++) {
        const struct user_scram_credential_record *stored =
            all ? image_record_at(rq->image, RECORDS_SCRAM, i) : NULL;

        if (stored == NULL || !scram_record_is_marker(stored)) {
            names.at[named++] = stored != NULL ? stored->name : in->users.at[i].name;
        }
    }
    names.len = named;
    if (names.len > 1) {
        qsort(names.at, (size_t)names.len, sizeof(*names.at), sort_compare_bytes);
    }
    out->results = describe_user_scram_credentials_response_results_new(rq->arena, names.len);
    for (int32_t i = 0, next; i < out->results.len; i = next) {
        struct describe_user_scram_credentials_response_result *r = &out->results.at[count++];

        for (next = i + 1; next < names.len && bytes_equal(names.at[next], names.at[i]); next++) {
        }
        r->user = names.at[i];
        r->error_message = BYTES_NULL;
        if (all || next == i + 1) {
            describe(rq, r);
        } else {
            r->error_code = KAFKA_DUPLICATE_RESOURCE;
            r->error_message = BYTES("The request names this user more than once.");
        }
    }
    out->results.len = count;
}
