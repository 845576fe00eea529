/* broker/security/peer_login.c: chooses the protocol for a connection to another node, and admits other nodes.
 *
 * A single node needs no credentials of its own, so missing ones are an error only when it has to dial.
 */
#include "broker/security/peer_login.h"

#include "base/mem.h"
#include "broker/config/config_value.h"
#include "broker/config/listener_protocol.h"
#include "broker/core/node.h"
#include "broker/peers/peer_guard.h"
#include "broker/security/access.h"
#include "broker/security/audit.h"
#include "broker/security/handshake.h"
#include "broker/security/login.h"
#include "broker/security/node_tls.h"
#include "broker/security/sasl_settings.h"
#include "protocol/sasl/credentials.h"

enum { CREDENTIALS_BYTES_MAX = 8 << 20 };

/* How this node logs in to one listener of other nodes. */
struct route {
    struct bytes listener; /* empty if this node's settings name no such listener */
    enum security_protocol protocol;
    struct sasl_credentials credentials;
    struct bytes problem;   /* why there are no credentials, or null */
    struct bytes principal; /* this node's principal; null if unknown, as with OAuth and Kerberos */
    bool is_super_user;     /* this node's principal on that listener was a super user at startup */
};

/* A message that reports a refused login to core 0, and then returns to its own core. Refusals that happen while the message is away
 * are not reported. That is harmless, because a refused node retries. */
struct refusal_note {
    struct message message;
    int home;
    bool is_away;
};

/* One core's copy of the highest metadata offset that a dialed node has announced, and the message that brings it from core 0. */
struct version_note {
    struct message message;
    int64_t known; /* used only on that core; -1 until a node has answered */
    int64_t sent;
    bool is_away;
};

/* Immutable after startup, except for the last three fields. */
struct peer_login {
    struct peer_guard guard;
    struct route to_broker, to_controller;
    struct arena arena;
    struct refusal_note notes[CORE_COUNT_MAX];
    uint32_t refusals; /* used only on core 0 */
    struct version_note versions[CORE_COUNT_MAX];
};

static struct peer_login *login_of(const struct core *c)
{
    return CONTAINER_OF(c->node->peer_guard, struct peer_login, guard);
}

/* ---- dialing ---- */

static bool is_same_address(const struct env_endpoint *a, struct bytes host, uint16_t port)
{
    return a->port == port && bytes_equal(bytes_of(a->host), host);
}

static bool is_configured_controller(const struct node *n, const struct env_endpoint *at)
{
    const struct node_options *o = &n->options;
    bool seeds_are_controllers = config_text(n->config, CONFIG_WEIR_SEEDS).len == 0;

    for (int i = 0; i < o->voter_count; i++) {
        if (is_same_address(&o->voters[i].at, bytes_of(at->host), at->port)) {
            return true;
        }
    }
    for (int i = 0; seeds_are_controllers && i < o->seed_count; i++) {
        if (is_same_address(&o->seeds[i], bytes_of(at->host), at->port)) {
            return true;
        }
    }
    return false;
}

/* Returns the name of the listener that a node has registered at this address, or null. */
static struct bytes registered_listener(const struct image *image, const struct env_endpoint *at)
{
    for (int32_t i = 0; image != NULL && i < image_broker_count(image); i++) {
        const struct image_broker *b = image_broker_at(image, i);

        for (int32_t j = 0; j < b->endpoint_count; j++) {
            if (is_same_address(at, b->endpoints[j].host, b->endpoints[j].port)) {
                return b->endpoints[j].listener;
            }
        }
    }
    return BYTES_NULL;
}

static const struct route *route_to(const struct core *c, const struct env_endpoint *at,
                                    int failures)
{
    const struct peer_login *p = login_of(c);
    struct bytes listener = registered_listener(c->image, at);

    if (p->to_controller.listener.len == 0) {
        return &p->to_broker;
    }
    if (listener.at != NULL
            ? config_list_has(config_text(c->config, CONFIG_CONTROLLER_LISTENER_NAMES), listener)
            : is_configured_controller(c->node, at)) {
        return &p->to_controller;
    }
    bool is_broker = listener.at != NULL && p->to_broker.listener.len > 0;
    return is_broker || failures % 2 == 0 ? &p->to_broker : &p->to_controller;
}

static void secured(void *owner, const struct handshake_result *r)
{
    peer_link_secured(owner, r->err == OK ? &r->transport : NULL, r->reason);
}

static enum err secure(struct peer_link *l, const struct env_endpoint *at, int failures)
{
    const struct route *r = route_to(l->core, at, failures);
    struct handshake_plan plan = {
        .socket = l->socket.socket,
        .context = node_tls_pair(l->core, r->listener).client,
        .host = at->host[0] != 0 ? at->host : "localhost",
        .credentials = security_protocol_has_sasl(r->protocol) ? &r->credentials : NULL,
        .done = secured,
        .owner = l};

    if (r->problem.at != NULL) {
        return fail(ERR_USAGE, "%.*s", BYTES_ARG(r->problem));
    }
    ASSERT(security_protocol_has_tls(r->protocol) == (plan.context != NULL));
    return r->protocol == SECURITY_PLAINTEXT ? OK : handshake_start(l->core, &plan, &l->handshake);
}

/* ---- being dialed ---- */

bool peer_login_reserves(const struct core *c, struct bytes listener)
{
    return c->peers != NULL &&
           (config_list_has(config_text(c->config, CONFIG_CONTROLLER_LISTENER_NAMES), listener) ||
            (c->node->endpoints.count > 1 &&
             bytes_equal(listener, config_text(c->config, CONFIG_INTER_BROKER_LISTENER_NAME))));
}

static bool logs_in_as(const struct route *r, struct bytes user)
{
    return user.len > 0 && bytes_equal(r->credentials.username, user);
}

bool peer_login_expects(const struct core *c, struct bytes listener, const struct env_address *peer,
                        struct bytes user)
{
    const struct bytes type = BYTES("User:");
    uint8_t name[LOGIN_PRINCIPAL_BYTES_MAX];

    if (c->peers == NULL || c->node->peer_guard == NULL ||
        !listener_accepts_nodes(c->config, listener) || user.len > sizeof(name) - type.len) {
        return false;
    }
    if (logs_in_as(&login_of(c)->to_broker, user) ||
        logs_in_as(&login_of(c)->to_controller, user)) {
        return true;
    }
    memcpy(name, type.at, type.len);
    memcpy(name + type.len, user.at, user.len);
    struct caller caller = {.principal = {name, type.len + user.len}, .peer = *peer};
    access_classify(c->config, &caller);
    caller.checks = caller.checks == CALLER_UNCHECKED ? CALLER_UNCHECKED : CALLER_DENIED_BY_DEFAULT;
    return access_is_enabled(c->config) &&
           caller_allowed(&caller, c->image, ACL_CLUSTER_ACTION, ACL_CLUSTER, ACL_CLUSTER_NAME);
}

static void note_returned(struct core *home, struct message *m)
{
    (void)home;
    CONTAINER_OF(m, struct refusal_note, message)->is_away = false;
}

static void note_arrived(struct core *zero, struct message *m)
{
    login_of(zero)->refusals++;
    m->run = note_returned;
    mailbox_send(zero, CONTAINER_OF(m, struct refusal_note, message)->home, m);
}

void peer_login_note_refusal(struct core *c)
{
    struct refusal_note *note =
        c->peers == NULL || c->node->peer_guard == NULL ? NULL : &login_of(c)->notes[c->index];

    if (note != NULL && !note->is_away) {
        note->is_away = true;
        note->home = c->index;
        note->message.run = note_arrived;
        mailbox_send(c, 0, &note->message);
    }
}

/* Returns true if this node has not caught up with the metadata yet. The test relies on the fact that a node registers its data
 * directory only after it has caught up. */
static bool lacks_metadata(const struct core *c)
{
    const struct node *n = c->node;
    const struct image_broker *b =
        c->image == NULL ? NULL : image_broker_find(c->image, n->broker_id);

    return node_has_others(n) &&
           (b == NULL || b->epoch < 0 || !uuid_equal(b->directory, n->directory_id));
}

static int64_t metadata_version(const struct core *c)
{
    return c->image == NULL ? 0 : image_version(c->image);
}

static void reached(struct core *zero, int64_t version);

static void version_returned(struct core *zero, struct message *m)
{
    struct version_note *note = CONTAINER_OF(m, struct version_note, message);

    note->is_away = false;
    reached(zero, note->sent);
}

static void version_arrived(struct core *on, struct message *m)
{
    struct version_note *note = CONTAINER_OF(m, struct version_note, message);

    note->known = note->sent;
    m->run = version_returned;
    mailbox_send(on, 0, m);
}

static void reached(struct core *zero, int64_t version)
{
    struct version_note *notes = login_of(zero)->versions;

    notes[0].known = MAX(notes[0].known, version);
    for (int i = 1; lacks_metadata(zero) && i < node_core_count(zero->node); i++) {
        if (!notes[i].is_away && notes[i].sent < notes[0].known) {
            notes[i].is_away = true;
            notes[i].sent = notes[0].known;
            notes[i].message.run = version_arrived;
            mailbox_send(zero, i, &notes[i].message);
        }
    }
}

bool peer_login_awaits_metadata(const struct core *c)
{
    if (c->node->peer_guard == NULL || !lacks_metadata(c)) {
        return false;
    }
    const int64_t needed = login_of(c)->versions[c->index].known;

    return needed < 0 || metadata_version(c) < needed;
}

static const struct route *route_of(const struct core *c, struct bytes listener)
{
    const struct peer_login *p = login_of(c);

    return bytes_equal(listener, p->to_controller.listener) ? &p->to_controller : &p->to_broker;
}

bool peer_login_lacks_acls(const struct core *c, const struct caller *caller)
{
    struct caller classified = *caller;

    access_classify(c->config, &classified);
    return classified.checks != CALLER_UNCHECKED && peer_login_awaits_metadata(c) &&
           !bytes_equal(caller_principal(caller), route_of(c, caller->listener)->principal);
}

/* Returns true if this node must ignore allow.everyone.if.no.acl.found on this listener now. See EMPTY in peer_login.h. */
static bool distrusts_default(const struct core *c, struct bytes listener)
{
    return route_of(c, listener)->is_super_user && lacks_metadata(c);
}

bool peer_login_is_super_user(const struct core *c)
{
    return c->node->peer_guard != NULL && login_of(c)->to_broker.is_super_user &&
           login_of(c)->to_controller.is_super_user;
}

bool peer_login_ignores_default(const struct core *c, const struct caller *caller)
{
    struct caller classified = *caller;

    access_classify(c->config, &classified);
    return classified.checks == CALLER_ALLOWED_BY_DEFAULT && distrusts_default(c, caller->listener);
}

bool peer_login_admit(struct core *c, const struct caller *caller)
{
    struct caller classified = *caller;

    access_classify(c->config, &classified);
    if (peer_login_ignores_default(c, caller)) {
        classified.checks = CALLER_DENIED_BY_DEFAULT;
    }
    if (caller_allowed(&classified, c->image, ACL_CLUSTER_ACTION, ACL_CLUSTER, ACL_CLUSTER_NAME)) {
        return true;
    }
    peer_login_note_refusal(c);
    audit_record(c, &(struct audit_event){.kind = AUDIT_DENIED,
                                          .principal = caller_principal(caller),
                                          .listener = caller->listener,
                                          .peer = &caller->peer,
                                          .api = BYTES("NodeConnection"),
                                          .operation = BYTES("ClusterAction"),
                                          .resource_type = BYTES("Cluster"),
                                          .resource = ACL_CLUSTER_NAME});
    return false;
}

/* ---- catching up ---- */

static uint32_t refusals(const struct core *c)
{
    return login_of(c)->refusals;
}

static int32_t controller(const struct core *c)
{
    return c->image == NULL ? -1 : image_controller_id(c->image);
}

static bool may_control(const struct core *c, int32_t node)
{
    const struct node_options *o = &c->node->options;
    const struct image_broker *b = c->image == NULL ? NULL : image_broker_find(c->image, node);

    for (int i = 0; i < o->voter_count; i++) {
        if (o->voters[i].node == node) {
            return true;
        }
    }
    return b == NULL || !b->never_controls;
}

/* ---- lifecycle ---- */

static enum err route_open(struct node *n, struct peer_login *p, struct route *r,
                           struct bytes listener)
{
    bool to_controller = r == &p->to_controller;

    r->listener = listener;
    r->protocol = listener_protocol(n->config, listener);
    if (!security_protocol_has_sasl(r->protocol) ||
        sasl_node_credentials(n, listener, to_controller, &p->arena, &r->credentials) == OK) {
        return OK;
    }
    r->problem = arena_format(&p->arena, "cannot log in to listener %.*s of other nodes: %s",
                              BYTES_ARG(listener), err_reason());
    if (r->problem.at == NULL) {
        return fail(ERR_NOMEM, "out of memory for this node's credentials");
    }
    return node_has_others(n) && (to_controller || n->is_broker)
               ? fail(ERR_USAGE, "%.*s", BYTES_ARG(r->problem))
               : OK;
}

/* Sets the route's `principal` and `is_super_user`. */
static void find_own_principal(const struct core *c, struct route *r)
{
    const struct principal_rules *rules = node_tls_rules(c->node, r->listener);
    struct tls_context *client = node_tls_pair(c, r->listener).client;
    struct buf principal;
    enum err e = ERR_NOT_FOUND;

    buf_init(&principal, LOGIN_PRINCIPAL_BYTES_MAX);
    if (r->credentials.username.len > 0) {
        e = buf_add_format(&principal, "User:%.*s", BYTES_ARG(r->credentials.username));
    } else if (rules != NULL && client != NULL) {
        struct tls_certificate own;

        tls_context_certificate(client, &own);
        e = principal_rules_apply(rules, bytes_of(own.subject), &principal);
    }
    struct caller caller = {.principal = buf_view(&principal)};
    access_classify(c->config, &caller);
    r->is_super_user = e == OK && caller.checks == CALLER_UNCHECKED;
    r->principal = e == OK ? arena_copy(&login_of(c)->arena, caller.principal)
                   : r->protocol == SECURITY_PLAINTEXT ? CALLER_ANONYMOUS
                                                       : BYTES_NULL;
    buf_deinit(&principal);
}

enum err peer_login_open(struct core *c)
{
    struct node *n = c->node;

    if (c->index != 0 || (n->tls == NULL && !access_is_enabled(n->config))) {
        return OK;
    }
    struct peer_login *p = mem_zalloc(1, sizeof(*p));
    if (p == NULL) {
        return fail(ERR_NOMEM, "out of memory for this node's credentials");
    }
    p->guard = (struct peer_guard){.secure = secure,
                                   .cancel = handshake_cancel,
                                   .admits = peer_login_admit,
                                   .reached = reached,
                                   .refusals = refusals,
                                   .metadata_version = metadata_version,
                                   .controller = controller,
                                   .may_control = may_control};
    for (int i = 0; i < CORE_COUNT_MAX; i++) {
        p->versions[i].known = p->versions[i].sent = -1;
    }
    arena_init(&p->arena, CREDENTIALS_BYTES_MAX);
    n->peer_guard = &p->guard;
    TRY(route_open(n, p, &p->to_broker, inter_broker_listener(n->config)));
    TRY(route_open(n, p, &p->to_controller, controller_listener(n->config)));
    find_own_principal(c, &p->to_broker);
    find_own_principal(c, &p->to_controller);
    return OK;
}

void peer_login_free(struct core *c)
{
    if (c->node->peer_guard != NULL) {
        struct peer_login *p = login_of(c);

        arena_deinit(&p->arena);
        mem_free(p);
        c->node->peer_guard = NULL;
    }
}
