/* tests/fuzz/aws_credentials_fuzz.c: the responses of AWS's credential services, and its shared files.
 *
 * FORMAT   The input is the text. It is parsed as JSON, as XML and as both files.
 */
#include "base/http_client.h"
#include "broker/objects/aws_credentials.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check(const struct aws_credentials *c)
{
    struct aws_credentials_times times = aws_credentials_times(c, INT64_C(1) << 40);

    ASSERT(c->key_id[0] != 0 && c->secret[0] != 0);
    ASSERT(http_header_is_valid((struct http_client_header){BYTES("a"), bytes_of(c->key_id)}));
    ASSERT(http_header_is_valid((struct http_client_header){BYTES("a"), bytes_of(c->token)}));
    ASSERT(times.renew_us > 0 && times.renew_us < times.usable_us);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static struct aws_credentials c;
    const struct bytes text = {data, size};
    const struct aws_profile profile = {BYTES("p"), text, text};

    if (aws_credentials_of_json(text, &c) == OK || aws_credentials_of_xml(text, &c) == OK) {
        check(&c);
    }
    ASSERT(aws_profile_value(&profile, "region").len == 0 || aws_profile_exists(&profile));
    return 0;
}
