/* base/tls_store.c: reads keys and certificates from PEM and PKCS12.
 *
 * PEM     A properties file or a variable often has the whole text on one line, with spaces or "\n" for the line breaks. Each
 *         block is therefore wrapped again before OpenSSL reads it.
 * PKCS12  The bags are read one by one, because Java allows the key to have another password than the store. Stores from Java 8
 *         protect their certificates with RC2. OpenSSL offers that in its legacy provider, which may not be installed, so this file
 *         calls the deprecated RC2 functions.
 */
#define OPENSSL_SUPPRESS_DEPRECATED
#include "base/tls_internal.h"

#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/pkcs12.h>
#include <openssl/rc2.h>

enum { PEM_LINE_BYTES = 64, DER_SEQUENCE = 0x30, RC2_KEY_BYTES = 5 };

/* A password as the two arguments that OpenSSL takes. */
#define BYTES_TEXT(b) ((b).len == 0 ? "" : (const char *)(b).at), (int)(b).len

void tls_secret_free(struct buf *b)
{
    if (b->at != NULL) {
        OPENSSL_cleanse(b->at, b->cap);
    }
    buf_deinit(b);
}

void tls_store_deinit(struct tls_store *s)
{
    EVP_PKEY_free(s->key);
    sk_X509_pop_free(s->certificates, X509_free);
    *s = (struct tls_store){0};
}

/* Takes ownership of `x`. */
static enum err add_certificate(struct tls_store *s, const struct tls_source *from, X509 *x)
{
    if (x == NULL) {
        return fail(ERR_USAGE, "%s has an invalid certificate: %s", from->setting,
                    tls_library_reason());
    }
    if (s->certificates == NULL) {
        s->certificates = sk_X509_new_null();
    }
    if (s->certificates == NULL || sk_X509_push(s->certificates, x) <= 0) {
        X509_free(x);
        return fail(ERR_NOMEM, "out of memory for a certificate");
    }
    return OK;
}

static struct bytes key_password_of(const struct tls_source *from)
{
    return from->key_password.len > 0 ? from->key_password : from->password;
}

/* ---- why a key cannot be decrypted ---- */

/* The cipher of a PKCS8 key; NID_undef if it is unknown. */
static int cipher_of(const X509_SIG *key)
{
    const X509_ALGOR *scheme = NULL;
    int cipher = NID_undef;

    if (key == NULL) {
        return NID_undef;
    }
    X509_SIG_get0(key, &scheme, NULL);
    if (OBJ_obj2nid(scheme->algorithm) != NID_pbes2) {
        (void)EVP_PBE_find(EVP_PBE_TYPE_OUTER, OBJ_obj2nid(scheme->algorithm), &cipher, NULL, NULL);
        return MAX(cipher, NID_undef);
    }
    PBE2PARAM *how = ASN1_TYPE_unpack_sequence(ASN1_ITEM_rptr(PBE2PARAM), scheme->parameter);
    cipher = how == NULL ? NID_undef : OBJ_obj2nid(how->encryption->algorithm);
    PBE2PARAM_free(how);
    return cipher;
}

/* `remedy` is a command that converts the file. */
static enum err cannot_decrypt(const struct tls_source *from, int cipher, const char *remedy)
{
    EVP_CIPHER *available =
        cipher == NID_undef ? NULL : EVP_CIPHER_fetch(NULL, OBJ_nid2sn(cipher), NULL);
    bool is_obsolete = cipher != NID_undef && available == NULL;

    EVP_CIPHER_free(available);
    if (is_obsolete) {
        return fail(ERR_USAGE,
                    "%s: the private key is encrypted with %s, which is obsolete. Convert it: %s",
                    from->setting, OBJ_nid2sn(cipher), remedy);
    }
    return fail(ERR_USAGE, "%s: cannot decrypt the private key; check ssl.key.password",
                from->setting);
}

/* ---- PEM ---- */

/* Splits *text at the first `mark`: returns what is before it and leaves what is after it. Null if there is no mark. */
static struct bytes take_until(struct bytes *text, struct bytes mark)
{
    const uint8_t *at = text->len == 0 ? NULL : memmem(text->at, text->len, mark.at, mark.len);

    if (at == NULL) {
        return BYTES_NULL;
    }
    struct bytes before = {text->at, (size_t)(at - text->at)};
    *text = bytes_slice(*text, before.len + mark.len, text->len);
    return before;
}

static enum err wrap_body(struct bytes body, struct buf *out)
{
    size_t column = 0;

    if (bytes_find(body, ':') >= 0) { /* headers of a key in OpenSSL's old encrypted format */
        return buf_add(out, bytes_trim(body));
    }
    for (size_t i = 0; i < body.len; i++) {
        if (body.at[i] == '\\') {
            i += i + 1 < body.len && (body.at[i + 1] == 'n' || body.at[i + 1] == 'r');
        } else if (body.at[i] > ' ') {
            TRY(column > 0 && column % PEM_LINE_BYTES == 0 ? buf_add_u8(out, '\n') : OK);
            TRY(buf_add_u8(out, body.at[i]));
            column++;
        }
    }
    return OK;
}

static enum err wrap_block(struct bytes label, struct bytes body, struct buf *out)
{
    TRY(buf_reserve(out, out->max)); /* a realloc would leave key bytes in freed memory */
    TRY(buf_add_format(out, "-----BEGIN %.*s-----\n", BYTES_ARG(label)));
    TRY(wrap_body(body, out));
    return buf_add_format(out, "\n-----END %.*s-----\n", BYTES_ARG(label));
}

/* Without a callback OpenSSL would prompt on the terminal. */
static int give_password(char *to, int size, int is_writing, void *context)
{
    const struct bytes *password = context;

    (void)is_writing;
    if (password->len == 0 || password->len > (size_t)size) {
        return -1;
    }
    memcpy(to, password->at, password->len);
    return (int)password->len;
}

static enum err explain_key(const struct tls_source *from, struct bytes block)
{
    struct bytes rest = block, name = block;
    char old_name[PEM_LINE_BYTES];
    int cipher = NID_undef;

    if (take_until(&rest, BYTES("ENCRYPTED")).at == NULL) {
        return fail(ERR_USAGE, "%s: the private key is invalid", from->setting);
    }
    if (take_until(&name, BYTES("DEK-Info: ")).at == NULL) {
        BIO *bio = BIO_new_mem_buf(block.at, (int)block.len);
        X509_SIG *key =
            bio == NULL ? NULL : PEM_read_bio_PKCS8(bio, NULL, give_password, &BYTES_NULL);

        cipher = cipher_of(key);
        X509_SIG_free(key);
        BIO_free(bio);
    } else if (bytes_to_cstr(take_until(&name, BYTES(",")), old_name, sizeof(old_name)) == OK) {
        cipher = OBJ_sn2nid(old_name);
    }
    return cannot_decrypt(from, cipher,
                          "openssl pkey -provider legacy -provider default -aes256 -in FILE");
}

static enum err read_block(struct tls_store *s, const struct tls_source *from, bool is_key,
                           struct bytes block)
{
    struct bytes password = key_password_of(from);
    BIO *bio = BIO_new_mem_buf(block.at, (int)block.len);
    enum err e = OK;

    if (bio == NULL) {
        return fail(ERR_NOMEM, "out of memory for %s", from->setting);
    }
    if (!is_key) {
        e = add_certificate(s, from, PEM_read_bio_X509_AUX(bio, NULL, give_password, &password));
    } else if ((s->key = PEM_read_bio_PrivateKey(bio, NULL, give_password, &password)) == NULL) {
        e = explain_key(from, block);
    }
    BIO_free(bio);
    return e;
}

static enum err add_block(struct tls_store *s, const struct tls_source *from, struct bytes label,
                          struct bytes body)
{
    struct bytes rest = label;
    bool is_key = take_until(&rest, BYTES("PRIVATE KEY")).at != NULL;
    bool is_certificate = bytes_equal(label, BYTES("CERTIFICATE")) ||
                          bytes_equal(label, BYTES("TRUSTED CERTIFICATE"));
    struct buf block;

    if (is_key ? !from->wants_key || s->key != NULL : !is_certificate) {
        return OK;
    }
    buf_init(&block, 2 * (label.len + body.len + PEM_LINE_BYTES));
    enum err e = wrap_block(label, body, &block);
    e = e == OK ? read_block(s, from, is_key, buf_view(&block)) : e;
    tls_secret_free(&block);
    return e;
}

enum err tls_store_add_pem(struct tls_store *s, const struct tls_source *from, struct bytes text)
{
    int blocks = 0;

    for (; take_until(&text, BYTES("-----BEGIN ")).at != NULL; blocks++) {
        struct bytes label = take_until(&text, BYTES("-----"));
        struct bytes body = take_until(&text, BYTES("-----END "));

        if (label.at == NULL || body.at == NULL) {
            return fail(ERR_USAGE, "%s: a PEM block has no END line", from->setting);
        }
        TRY(add_block(s, from, label, body));
    }
    return blocks > 0 ? OK : fail(ERR_USAGE, "%s is neither PEM nor PKCS12", from->setting);
}

/* ---- PKCS12 ---- */

static enum err add_bag(struct tls_store *s, const struct tls_source *from,
                        const PKCS12_SAFEBAG *bag)
{
    int kind = PKCS12_SAFEBAG_get_nid(bag);
    struct bytes password = key_password_of(from);

    if (kind == NID_certBag) {
        return add_certificate(s, from, PKCS12_SAFEBAG_get1_cert(bag));
    }
    if (!from->wants_key || s->key != NULL) {
        return OK;
    }
    if (kind == NID_keyBag) {
        s->key = EVP_PKCS82PKEY(PKCS12_SAFEBAG_get0_p8inf(bag));
    } else if (kind == NID_pkcs8ShroudedKeyBag) {
        PKCS8_PRIV_KEY_INFO *key = PKCS12_decrypt_skey(bag, BYTES_TEXT(password));

        /* keytool ignores -keypass for PKCS12, and uses the store's password. */
        key = key != NULL ? key : PKCS12_decrypt_skey(bag, BYTES_TEXT(from->password));
        s->key = key == NULL ? NULL : EVP_PKCS82PKEY(key);
        PKCS8_PRIV_KEY_INFO_free(key);
    } else {
        return OK;
    }
    return s->key != NULL ? OK
                          : cannot_decrypt(from, cipher_of(PKCS12_SAFEBAG_get0_pkcs8(bag)),
                                           "openssl pkcs12 -legacy -in FILE");
}

/* Derives the key or the IV from the password (RFC 7292, appendix B). */
static bool derive(const PBEPARAM *how, struct bytes password, int purpose, uint8_t *out, int len)
{
    long rounds = ASN1_INTEGER_get(how->iter);

    return rounds > 0 && rounds <= INT32_MAX &&
           PKCS12_key_gen_utf8(BYTES_TEXT(password), how->salt->data, how->salt->length, purpose,
                               (int)rounds, len, out, EVP_sha1()) == 1;
}

/* Decrypts an RC2-encrypted PKCS12 safe in place, and returns its bags. Returns NULL if it uses another cipher or is damaged. */
static STACK_OF(PKCS12_SAFEBAG) * unpack_rc2(PKCS7 *safe, struct bytes password)
{
    PKCS7_ENC_CONTENT *content = PKCS7_type_is_encrypted(safe) && safe->d.encrypted != NULL
                                     ? safe->d.encrypted->enc_data
                                     : NULL;
    uint8_t secret[RC2_KEY_BYTES], vector[RC2_BLOCK];
    RC2_KEY key;

    if (content == NULL || content->enc_data == NULL ||
        content->enc_data->length % RC2_BLOCK != 0 ||
        OBJ_obj2nid(content->algorithm->algorithm) != NID_pbe_WithSHA1And40BitRC2_CBC) {
        return NULL;
    }
    PBEPARAM *how =
        ASN1_TYPE_unpack_sequence(ASN1_ITEM_rptr(PBEPARAM), content->algorithm->parameter);
    bool has_key = how != NULL && derive(how, password, PKCS12_KEY_ID, secret, sizeof(secret)) &&
                   derive(how, password, PKCS12_IV_ID, vector, sizeof(vector));
    PBEPARAM_free(how);
    if (!has_key) {
        return NULL;
    }
    ASN1_OCTET_STRING *text = content->enc_data;
    RC2_set_key(&key, RC2_KEY_BYTES, secret, RC2_KEY_BYTES * 8);
    RC2_cbc_encrypt(text->data, text->data, text->length, &key, vector, RC2_DECRYPT);
    return ASN1_item_unpack(text, ASN1_ITEM_rptr(PKCS12_SAFEBAGS)); /* ignores the padding */
}

static enum err add_safe(struct tls_store *s, const struct tls_source *from, PKCS7 *safe)
{
    STACK_OF(PKCS12_SAFEBAG) *bags =
        PKCS7_type_is_data(safe) ? PKCS12_unpack_p7data(safe)
                                 : PKCS12_unpack_p7encdata(safe, BYTES_TEXT(from->password));
    enum err e = OK;

    bags = bags != NULL ? bags : unpack_rc2(safe, from->password);
    if (bags == NULL) {
        return fail(ERR_USAGE,
                    "%s: cannot decrypt the certificates. If the store is old, copy it with a "
                    "current keytool -importkeystore",
                    from->setting);
    }
    for (int i = 0; e == OK && i < sk_PKCS12_SAFEBAG_num(bags); i++) {
        e = add_bag(s, from, sk_PKCS12_SAFEBAG_value(bags, i));
    }
    sk_PKCS12_SAFEBAG_pop_free(bags, PKCS12_SAFEBAG_free);
    return e;
}

static enum err add_pkcs12(struct tls_store *s, const struct tls_source *from, struct bytes content)
{
    PKCS12 *file = d2i_PKCS12(NULL, &content.at, (long)content.len);
    STACK_OF(PKCS7) *safes = NULL;
    enum err e = OK;

    if (file != NULL && PKCS12_mac_present(file) &&
        PKCS12_verify_mac(file, BYTES_TEXT(from->password)) != 1) {
        e = fail(ERR_USAGE, "%s: the password of the store is %s", from->setting,
                 from->password.len == 0 ? "missing" : "wrong");
    } else if (file == NULL || (safes = PKCS12_unpack_authsafes(file)) == NULL) {
        e = fail(ERR_USAGE, "%s is neither PEM nor PKCS12", from->setting);
    }
    for (int i = 0; e == OK && i < sk_PKCS7_num(safes); i++) {
        e = add_safe(s, from, sk_PKCS7_value(safes, i));
    }
    sk_PKCS7_pop_free(safes, PKCS7_free);
    PKCS12_free(file);
    return e;
}

/* ---- files ---- */

enum err tls_store_add(struct tls_store *s, const struct tls_source *from, struct bytes path,
                       struct bytes content)
{
    struct bytes rest = content;

    if (bytes_starts_with(content, BYTES("\xfe\xed\xfe\xed")) ||
        bytes_starts_with(content, BYTES("\xce\xce\xce\xce"))) {
        return fail(ERR_USAGE,
                    "%s: JKS is not supported. Convert it: keytool -importkeystore -deststoretype "
                    "PKCS12 -destkeystore store.p12 -srckeystore %.*s",
                    from->setting, BYTES_ARG(path));
    }
    if (content.len > 0 && content.at[0] == DER_SEQUENCE &&
        take_until(&rest, BYTES("-----BEGIN ")).at == NULL) {
        return add_pkcs12(s, from, content);
    }
    return tls_store_add_pem(s, from, content);
}

enum err tls_file_read(struct env *e, struct bytes path, struct buf *out)
{
    char name[ENV_PATH_BYTES];
    uint64_t size = 0;
    int file;

    TRY(bytes_to_cstr(path, name, sizeof(name)));
    TRY(env_open(e, name, ENV_OPEN_READ, &file));
    enum err result = env_size(e, file, &size);
    if (result == OK && size >= out->max) {
        result = fail(ERR_LIMIT, "%s is too large", name);
    }
    result = result == OK ? buf_reserve(out, (size_t)size + 1) : result;
    result = result == OK ? env_read(e, file, out->at, (size_t)size + 1, 0, &out->len) : result;
    (void)env_close(e, file);
    return result;
}

enum err tls_store_add_file(struct env *e, struct tls_store *s, const struct tls_source *from,
                            struct bytes path)
{
    struct buf content;

    buf_init(&content, TLS_STORE_BYTES_MAX);
    enum err result = tls_file_read(e, path, &content);
    if (result == OK) {
        result = tls_store_add(s, from, path, buf_view(&content));
    } else if (result != ERR_NOMEM) {
        result = fail(ERR_USAGE, "%s: %s", from->setting, err_reason());
    }
    tls_secret_free(&content);
    return result;
}
