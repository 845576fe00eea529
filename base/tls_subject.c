/* base/tls_subject.c: a certificate's subject, exactly as Java's X500Principal.getName() prints it.
 *
 * ACLs and super.users that were written for Kafka must match. OpenSSL's RFC 2253 output differs: it knows more keywords (Java
 * prints emailAddress as an OID with a hexadecimal value), escapes other characters, and reverses multi-valued names.
 */
#include "base/tls_internal.h"

enum { OID_TEXT_BYTES = 128 };

static const char *keyword_of(const ASN1_OBJECT *type)
{
    static const struct {
        int nid;
        const char *keyword;
    } keywords[] = {
        {NID_commonName, "CN"},        {NID_countryName, "C"},
        {NID_localityName, "L"},       {NID_stateOrProvinceName, "ST"},
        {NID_organizationName, "O"},   {NID_organizationalUnitName, "OU"},
        {NID_streetAddress, "STREET"}, {NID_domainComponent, "DC"},
        {NID_userId, "UID"},
    };

    for (size_t i = 0; i < COUNT_OF(keywords); i++) {
        if (keywords[i].nid == OBJ_obj2nid(type)) {
            return keywords[i].keyword;
        }
    }
    return NULL;
}

static bool is_blank(uint8_t c)
{
    return c == ' ' || c == '\r';
}

static enum err add_escaped(struct buf *out, struct bytes text)
{
    size_t first = 0, end = text.len;

    while (first < end && is_blank(text.at[first])) {
        first++;
    }
    while (end > first && is_blank(text.at[end - 1])) {
        end--;
    }
    for (size_t i = 0; i < text.len; i++) {
        uint8_t c = text.at[i];

        if (c == 0) {
            TRY(buf_add(out, BYTES("\\00")));
            continue;
        }
        if (i < first || i >= end || strchr(",=+<>#;\"\\", c) != NULL) {
            TRY(buf_add_u8(out, '\\'));
        }
        TRY(buf_add_u8(out, c));
    }
    return OK;
}

/* Appends "#" and the value's DER encoding in hex. */
static enum err add_hexadecimal(struct buf *out, const ASN1_STRING *value)
{
    uint8_t *der = NULL;
    int len = i2d_ASN1_PRINTABLE(value, &der);
    enum err e = len > 0 ? buf_add_u8(out, '#') : fail(ERR_MALFORMED, "invalid subject name");

    for (int i = 0; e == OK && i < len; i++) {
        e = buf_add_format(out, "%02x", der[i]);
    }
    OPENSSL_free(der);
    return e;
}

static enum err add_attribute(struct buf *out, const X509_NAME_ENTRY *entry)
{
    const ASN1_OBJECT *type = X509_NAME_ENTRY_get_object(entry);
    const ASN1_STRING *value = X509_NAME_ENTRY_get_data(entry);
    const char *keyword = keyword_of(type);
    char oid[OID_TEXT_BYTES] = "";
    uint8_t *text = NULL;

    if (keyword == NULL && OBJ_obj2txt(oid, sizeof(oid), type, 1) >= (int)sizeof(oid)) {
        return fail(ERR_MALFORMED, "invalid subject name");
    }
    TRY(buf_add_format(out, "%s=", keyword != NULL ? keyword : oid));
    int len = keyword != NULL ? ASN1_STRING_to_UTF8(&text, value) : -1;
    enum err e =
        len < 0 ? add_hexadecimal(out, value) : add_escaped(out, (struct bytes){text, (size_t)len});
    OPENSSL_free(text);
    return e;
}

static int set_at(const X509_NAME *name, int i)
{
    return X509_NAME_ENTRY_set(X509_NAME_get_entry(name, i));
}

enum err tls_subject(const X509 *certificate, struct buf *out)
{
    const X509_NAME *name = X509_get_subject_name(certificate);
    int count = X509_NAME_entry_count(name);

    /* The last relative name comes first; its attributes keep their order. */
    for (int end = count, first; end > 0; end = first) {
        first = end - 1;
        while (first > 0 && set_at(name, first - 1) == set_at(name, first)) {
            first--;
        }
        for (int i = first; i < end; i++) {
            TRY(buf_add(out, bytes_of(i > first ? "+" : end < count ? "," : "")));
            TRY(add_attribute(out, X509_NAME_get_entry(name, i)));
        }
    }
    return OK;
}
