/* broker/security/node_certificate.c: repeats the checks that other nodes make of this node's certificate.
 *
 * They verify its host name when they dial this node, and its issuer and its principal when this node dials them.
 */
#include "broker/security/node_certificate.h"

#include "broker/image/listener_settings.h"
#include "broker/security/acl_index.h"
#include "broker/security/authorizer.h"
#include "broker/security/login.h"

/* ---- being dialed ---- */

static enum err check_host(const struct node_certificate_change *c, struct bytes host)
{
    char name[ENV_HOST_BYTES];

    if (host.len > 0 && bytes_to_cstr(host, name, sizeof(name)) == OK &&
        tls_context_has_host(c->current.server, name) &&
        !tls_context_has_host(c->next.server, name)) {
        return fail(ERR_USAGE,
                    "peers connect to %s, which the new certificate does not name; add it as a "
                    "subject alternative name",
                    name);
    }
    return OK;
}

static enum err check_hosts(const struct node_certificate_change *c)
{
    const struct node *n = c->node;
    const struct image_broker *self =
        c->image == NULL ? NULL : image_broker_find(c->image, n->broker_id);
    struct bytes of_voters = controller_listener(n->config);

    for (int32_t i = 0; self != NULL && i < self->endpoint_count; i++) {
        if (bytes_equal_ignoring_case(self->endpoints[i].listener, c->listener)) {
            TRY(check_host(c, self->endpoints[i].host));
        }
    }
    for (int i = 0; i < n->options.voter_count; i++) {
        if (n->options.voters[i].node == n->broker_id &&
            (of_voters.len == 0 || bytes_equal_ignoring_case(of_voters, c->listener))) {
            TRY(check_host(c, bytes_of(n->options.voters[i].at.host)));
        }
    }
    return OK;
}

/* ---- dialing ---- */

static bool is_allowed(const struct node_certificate_change *c, struct caller caller,
                       struct bytes address)
{
    (void)bytes_to_cstr(address, caller.peer.host, sizeof(caller.peer.host));
    access_classify(c->node->config, &caller);
    return caller_allowed(&caller, c->image, ACL_CLUSTER_ACTION, ACL_CLUSTER, ACL_CLUSTER_NAME);
}

/* This node's address as other nodes see it is unknown, so an ACL for any host is accepted. */
static bool has_cluster_action(const struct node_certificate_change *c, struct bytes principal)
{
    const struct acl_index *acls = c->image == NULL ? NULL : acl_index_of(c->image);
    struct caller caller = {.principal = principal, .listener = c->listener};
    bool found = is_allowed(c, caller, BYTES(""));

    for (int32_t i = 0; !found && acls != NULL && i < acl_index_count(acls); i++) {
        const struct access_control_entry_record *acl = acl_index_at(acls, i);
        struct bytes address = bytes_slice(acl->host, 0, (size_t)bytes_find(acl->host, '/'));

        found = acl->resource_type == ACL_CLUSTER && is_allowed(c, caller, address);
    }
    return found;
}

static enum err check_principal_of(const struct node_certificate_change *c,
                                   const struct principal_rules *rules,
                                   const struct tls_context *client)
{
    struct tls_certificate own;
    struct buf principal;

    tls_context_certificate(client, &own);
    buf_init(&principal, LOGIN_PRINCIPAL_BYTES_MAX);
    enum err e = own.subject[0] == 0
                     ? buf_add(&principal, CALLER_ANONYMOUS)
                     : principal_rules_apply(rules, bytes_of(own.subject), &principal);
    if (e != OK && e != ERR_NOMEM) {
        e = fail(ERR_USAGE,
                 "other nodes would reject the new certificate, because no rule of "
                 "ssl.principal.mapping.rules matches %s",
                 own.subject);
    } else if (e == OK && !has_cluster_action(c, buf_view(&principal))) {
        e = fail(ERR_USAGE,
                 "other nodes would reject the new certificate, because %.*s lacks ClusterAction; "
                 "keep the subject, or grant that with 'weir acl add'",
                 BYTES_ARG(buf_view(&principal)));
    }
    buf_deinit(&principal);
    return e;
}

static enum err check_principal(const struct node_certificate_change *c)
{
    struct config_view fixed = config_view_of(c->node->config, NULL);
    struct principal_rules *rules = NULL;

    TRY(principal_rules_new(
        listener_setting(&fixed, c->listener, BYTES_NULL, CONFIG_SSL_PRINCIPAL_MAPPING_RULES),
        &rules));
    enum err e = check_principal_of(c, rules, c->current.client) == ERR_USAGE
                     ? OK
                     : check_principal_of(c, rules, c->next.client);
    principal_rules_free(rules);
    return e;
}

enum err node_certificate_check(const struct node_certificate_change *c)
{
    struct env *env = c->node->env;
    bool is_opened = c->next.server != NULL;

    TRY(is_opened && !c->settings->any_host_name ? check_hosts(c) : OK);
    bool is_ssl = listener_protocol(c->node->config, c->listener) == SECURITY_SSL;
    /* A broker's settings may not show whether the controllers' SSL listener requires a certificate, so assume that it does. */
    if (c->settings->client_auth == TLS_CLIENT_AUTH_NONE && (is_opened || !is_ssl)) {
        return OK;
    }
    if (tls_context_trusts_itself(env, c->current.client) != ERR_USAGE &&
        tls_context_trusts_itself(env, c->next.client) != OK) {
        return fail(ERR_USAGE, "other nodes would reject this node's certificate: %s",
                    err_reason());
    }
    return is_ssl ? check_principal(c) : OK;
}

enum err node_certificate_check_for_clients(const struct node_certificate_change *c)
{
    if (c->next.server == NULL || c->settings->any_host_name ||
        config_bool(c->node->config, CONFIG_SSL_ALLOW_SAN_CHANGES) || check_hosts(c) == OK) {
        return OK;
    }
    return fail(ERR_USAGE, "%s, or set ssl.allow.san.changes", err_reason());
}

enum err node_certificate_check_client_auth(const struct node_certificate_change *c)
{
    const struct config *config = c->node->config;

    if (c->settings->client_auth != TLS_CLIENT_AUTH_NONE ||
        listener_protocol(config, c->listener) != SECURITY_SSL ||
        !listener_accepts_nodes(config, c->listener) || has_cluster_action(c, CALLER_ANONYMOUS)) {
        return OK;
    }
    return fail(ERR_USAGE,
                "other nodes are identified by their certificates, so ssl.client.auth=none would "
                "lock them out; use 'requested', or change only a listener for clients");
}
