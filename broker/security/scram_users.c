/* broker/security/scram_users.c: stored users, initial users and decoys.
 *
 * The initial users have the syntax of Kafka's `kafka-storage format --add-scram`:
 *     SCRAM-SHA-256=[name=admin,password=secret],SCRAM-SHA-512=[name=ann,salt=BASE64,saltedpassword=BASE64,iterations=8192]
 */
#include "broker/security/scram_users.h"

#include "base/base64.h"
#include "base/text.h"
#include "broker/config/listener_protocol.h"
#include "broker/security/sasl_internal.h"

enum { SAMPLED_RECORDS_MAX = 16 };

struct initial_user {
    const struct initial_user *next;
    struct bytes name;
    enum sasl_mechanism mechanism;
    struct scram_credential credential;
    struct bytes salted_password;
    struct bytes password; /* empty if the setting has only the salted password */
};

bool scram_user_name_is_valid(struct bytes name)
{
    return name.len <= SCRAM_NAME_BYTES_MAX && bytes_find(name, 0) < 0 && text_is_utf8(name);
}

static bool has_marker(const struct image *image, struct bytes name, enum sasl_mechanism mechanism)
{
    return scram_user_stored(image, name, (int8_t)-scram_type(mechanism)) != NULL;
}

static const struct initial_user *initial_find(const struct sasl_server *server, struct bytes name,
                                               enum sasl_mechanism mechanism)
{
    const struct initial_user *u = server->initial_users;

    while (u != NULL && (u->mechanism != mechanism || !bytes_equal(u->name, name))) {
        u = u->next;
    }
    return u;
}

/* ---- initial users ---- */

struct user_fields {
    struct bytes name, password, salt, salted_password, iterations;
};

/* If two entries have the same name and mechanism, the first wins. */
static enum err initial_add(const struct node *n, enum sasl_mechanism mechanism,
                            const struct user_fields *f)
{
    struct arena *a = &n->sasl->arena;
    struct initial_user *u = ARENA_NEW(a, struct initial_user);
    struct bytes salt = scram_random(n->env, a), salted = BYTES_NULL;
    int64_t iterations = SCRAM_ITERATIONS_MIN;

    if (u == NULL || salt.at == NULL) {
        return fail(ERR_NOMEM, "out of memory for a user");
    }
    if (f->iterations.at != NULL &&
        (bytes_to_i64(f->iterations, &iterations) != OK || iterations < SCRAM_ITERATIONS_MIN ||
         iterations > SCRAM_ITERATIONS_MAX)) {
        return fail(ERR_USAGE, "iterations must be between %d and %d", SCRAM_ITERATIONS_MIN,
                    SCRAM_ITERATIONS_MAX);
    }
    if (f->name.len == 0 || (f->password.len > 0) == (f->salted_password.len > 0) ||
        (f->salted_password.len > 0 && f->salt.len == 0)) {
        return fail(ERR_USAGE, "it needs a name, and either password, or salt and saltedpassword");
    }
    if (!scram_user_name_is_valid(f->name) || f->salt.len > SCRAM_SALT_BYTES_MAX) {
        return fail(ERR_USAGE, "the name or the salt is too long, or the name is not UTF-8");
    }
    if ((f->salt.len > 0 && base64_decode(a, f->salt, &salt) != OK) ||
        base64_decode(a, f->salted_password, &salted) != OK) {
        return fail(ERR_USAGE, "salt and saltedpassword must be base64");
    }
    if (salted.len == 0) {
        struct crypto_digest *derived = ARENA_NEW(a, struct crypto_digest);
        TRY(derived == NULL ? fail(ERR_NOMEM, "out of memory for a user")
                            : crypto_pbkdf2(scram_hash(mechanism), f->password, salt,
                                            (int32_t)iterations, derived));
        salted = crypto_digest_view(derived);
    }
    *u = (struct initial_user){.next = n->sasl->initial_users,
                               .name = f->name,
                               .mechanism = mechanism,
                               .credential = {.salt = salt, .iterations = (int32_t)iterations},
                               .salted_password = salted,
                               .password = f->password};
    TRY(scram_keys_from_salted(mechanism, salted, &u->credential));
    if (initial_find(n->sasl, f->name, mechanism) == NULL) {
        n->sasl->initial_users = u;
    }
    return OK;
}

/* Takes a value that is quoted, or that ends before a comma or a closing bracket. */
static struct bytes take_value(struct bytes *rest)
{
    size_t len = 0;

    if (bytes_starts_with(*rest, BYTES("\""))) {
        *rest = bytes_slice(*rest, 1, rest->len);
        return sasl_take_field(rest, '"');
    }
    while (len < rest->len && rest->at[len] != ',' && rest->at[len] != ']') {
        len++;
    }
    struct bytes value = bytes_slice(*rest, 0, len);
    *rest = bytes_slice(*rest, len, rest->len);
    return value;
}

static enum err parse_user(const struct node *n, struct bytes *rest)
{
    enum sasl_mechanism mechanism = sasl_mechanism_find(bytes_trim(sasl_take_field(rest, '=')));
    struct user_fields f = {0};

    if (!sasl_is_scram(mechanism) || !bytes_starts_with(*rest, BYTES("["))) {
        return fail(ERR_USAGE, "write it as SCRAM-SHA-256=[name=NAME,password=PASSWORD]");
    }
    do {
        *rest = bytes_slice(*rest, 1, rest->len);
        struct bytes key = bytes_trim(sasl_take_field(rest, '='));
        struct bytes *field = bytes_equal(key, BYTES("name"))             ? &f.name
                              : bytes_equal(key, BYTES("password"))       ? &f.password
                              : bytes_equal(key, BYTES("salt"))           ? &f.salt
                              : bytes_equal(key, BYTES("saltedpassword")) ? &f.salted_password
                              : bytes_equal(key, BYTES("iterations"))     ? &f.iterations
                                                                          : NULL;
        if (field == NULL) {
            return fail(ERR_USAGE,
                        "only name, password, salt, saltedpassword and iterations are "
                        "allowed; quote a value that contains ',' or ']'");
        }
        *field = take_value(rest);
    } while (bytes_starts_with(*rest, BYTES(",")));
    if (!bytes_starts_with(*rest, BYTES("]"))) {
        return fail(ERR_USAGE, "the closing bracket is missing");
    }
    *rest = bytes_trim(bytes_slice(*rest, 1, rest->len));
    *rest = bytes_slice(*rest, bytes_starts_with(*rest, BYTES(",")) ? 1 : 0, rest->len);
    return initial_add(n, mechanism, &f);
}

enum err scram_users_start(struct node *n)
{
    struct bytes rest = bytes_trim(config_text(n->config, CONFIG_WEIR_SASL_SCRAM_INITIAL_USERS));

    crypto_random(n->env, n->sasl->decoy_secret, sizeof(n->sasl->decoy_secret));
    for (int number = 1; rest.len > 0; number++) {
        if (parse_user(n, &rest) != OK) {
            return fail(ERR_USAGE, "weir.sasl.scram.initial.users, entry %d: %s", number,
                        err_reason());
        }
    }
    return OK;
}

enum err scram_users_add_node(const struct sasl_scope *scope, const struct jaas_module *module)
{
    const struct config *config = scope->node->config;
    bool to_controller = bytes_equal_ignoring_case(scope->listener, controller_listener(config));
    struct user_fields f = {.name = jaas_option(module, "username"),
                            .password = jaas_option(module, "password")};

    if (f.name.len == 0 || f.password.len == 0 ||
        sasl_node_mechanism(config, to_controller) != scope->mechanism ||
        (!to_controller &&
         !bytes_equal_ignoring_case(scope->listener, inter_broker_listener(config)))) {
        return OK;
    }
    return initial_add(scope->node, scope->mechanism, &f);
}

int32_t scram_users_unstored(const struct node *n, const struct image *image,
                             struct alter_user_scram_credentials_request_upsertion *out)
{
    int32_t count = 0;

    for (const struct initial_user *u = n->sasl->initial_users; u != NULL; u = u->next) {
        bool unstored = !has_marker(image, u->name, u->mechanism);

        if (unstored && out != NULL) {
            out[count] = (struct alter_user_scram_credentials_request_upsertion){
                .name = u->name,
                .mechanism = scram_type(u->mechanism),
                .iterations = u->credential.iterations,
                .salt = u->credential.salt,
                .salted_password = u->salted_password};
        }
        count += unstored;
    }
    return count;
}

/* ---- stored users ---- */

const struct user_scram_credential_record *scram_user_stored(const struct image *image,
                                                             struct bytes name, int8_t type)
{
    struct user_scram_credential_record probe = {.name = name, .mechanism = type};

    return image == NULL ? NULL : image_record_find(image, RECORDS_SCRAM, &probe);
}

static void put_marker(struct metadata *m, struct bytes name, enum sasl_mechanism mechanism,
                       struct bytes content)
{
    struct user_scram_credential_record marker = {.name = name,
                                                  .mechanism = (int8_t)-scram_type(mechanism),
                                                  .salt = BYTES(""),
                                                  .stored_key = BYTES(""),
                                                  .server_key = content};

    metadata_put_record(m, &user_scram_credential_record_message, &marker);
}

/* Returns the record with the secret for decoy salts, which is the marker for the empty user name. The secret is random. A salt that
 * was derived from a user's key would let anybody test guesses of that user's password without logging in. */
static const struct user_scram_credential_record *shared_secret(const struct image *image)
{
    return scram_user_stored(image, BYTES(""), (int8_t)-scram_type(SASL_SCRAM_SHA_256));
}

void scram_user_put(struct metadata *m, struct bytes name, enum sasl_mechanism mechanism,
                    const struct scram_credential *credential)
{
    struct user_scram_credential_record record = {
        .name = name,
        .mechanism = scram_type(mechanism),
        .salt = credential->salt,
        .stored_key = crypto_digest_view(&credential->stored_key),
        .server_key = crypto_digest_view(&credential->server_key),
        .iterations = credential->iterations,
    };

    if (shared_secret(metadata_draft(m)) == NULL) {
        uint8_t secret[SASL_DECOY_SECRET_BYTES];

        crypto_random(metadata_core(m)->env, secret, sizeof(secret));
        put_marker(m, BYTES(""), SASL_SCRAM_SHA_256, (struct bytes){secret, sizeof(secret)});
    }
    metadata_put_record(m, &user_scram_credential_record_message, &record);
}

void scram_user_put_initial(struct metadata *m, struct bytes name, enum sasl_mechanism mechanism,
                            const struct scram_credential *credential)
{
    if (has_marker(metadata_draft(m), name, mechanism)) {
        return;
    }
    if (scram_user_stored(metadata_draft(m), name, scram_type(mechanism)) == NULL) {
        scram_user_put(m, name, mechanism, credential);
    }
    put_marker(m, name, mechanism, BYTES(""));
}

/* The initial user whose credential applies to this login, or NULL. */
static const struct initial_user *initial_in_force(const struct node *n, const struct image *image,
                                                   const struct scram_exchange *x)
{
    return scram_user_stored(image, x->username, scram_type(x->mechanism)) != NULL ||
                   has_marker(image, x->username, x->mechanism)
               ? NULL
               : initial_find(n->sasl, x->username, x->mechanism);
}

bool scram_users_is_own_login(const struct node *n, const struct image *image,
                              const struct scram_exchange *x, const struct jaas_module *module)
{
    const struct initial_user *u = initial_in_force(n, image, x);

    return u != NULL && module != NULL && u->password.len > 0 && !x->delegation_token &&
           bytes_equal(u->name, jaas_option(module, "username")) &&
           bytes_equal(u->password, jaas_option(module, "password"));
}

bool scram_users_find(const struct node *n, const struct image *image, struct scram_exchange *x)
{
    const struct user_scram_credential_record *r =
        scram_user_stored(image, x->username, scram_type(x->mechanism));
    const struct initial_user *initial = initial_in_force(n, image, x);
    size_t len = crypto_hash_bytes(scram_hash(x->mechanism));

    if (initial != NULL) {
        x->credential = initial->credential;
        return true;
    }
    if (r == NULL || r->stored_key.len != len || r->server_key.len != len) {
        return false;
    }
    x->credential = (struct scram_credential){
        .salt = r->salt, .iterations = r->iterations, .stored_key.len = len, .server_key.len = len};
    memcpy(x->credential.stored_key.at, r->stored_key.at, len);
    memcpy(x->credential.server_key.at, r->server_key.at, len);
    return true;
}

static int32_t stored_count(const struct image *image)
{
    return image == NULL ? 0 : image_record_count(image, RECORDS_SCRAM);
}

/* Guesses the iteration count for a decoy. Most clusters use one count for all users, so a few credentials are enough. */
static int32_t usual_iterations(const struct image *image, enum sasl_mechanism mechanism)
{
    for (int32_t i = 0; i < MIN(stored_count(image), SAMPLED_RECORDS_MAX); i++) {
        const struct user_scram_credential_record *r = image_record_at(image, RECORDS_SCRAM, i);

        if (r->mechanism == scram_type(mechanism)) {
            return r->iterations;
        }
    }
    return SCRAM_ITERATIONS_MIN;
}

enum err scram_users_decoy(const struct node *n, const struct image *image,
                           struct scram_exchange *x)
{
    const struct user_scram_credential_record *shared = shared_secret(image);
    struct bytes secret = shared != NULL
                              ? shared->server_key
                              : (struct bytes){n->sasl->decoy_secret, SASL_DECOY_SECRET_BYTES};
    struct bytes label =
        arena_format(x->arena, "decoy %d %.*s", scram_type(x->mechanism), BYTES_ARG(x->username));
    size_t len = crypto_hash_bytes(scram_hash(x->mechanism));
    struct crypto_digest salt;

    TRY(crypto_hmac(CRYPTO_SHA_256, secret, label, &salt));
    scram_make_printable(salt.at, SCRAM_RANDOM_BYTES);
    x->credential = (struct scram_credential){
        .salt = arena_copy(x->arena, (struct bytes){salt.at, SCRAM_RANDOM_BYTES}),
        .iterations = usual_iterations(image, x->mechanism),
        .stored_key.len = len,
        .server_key.len = len,
    };
    return x->arena->exhausted ? fail(ERR_NOMEM, "out of memory for a login") : OK;
}
