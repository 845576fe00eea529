/* broker/security/node_tls.c: loads and reloads TLS contexts.
 *
 * RELOAD   A reload cycles through three phases. A timer starts a job. The job hashes each listener's settings and files, and loads
 *          those that have changed. Then a round (a broadcast) gives every core the new contexts, and the timer starts again. Only one
 *          phase is active at a time, so `loaded` needs no lock.
 * FILES    Content is compared, not modification times, because Kubernetes and most certificate managers swap symbolic links.
 * FAILURE  Rejected content is logged once, and the old contexts stay in use. The content is tried again every RETRY_CHECKS checks,
 *          because a certificate may become valid later, or its principal may get an ACL. Until then node_tls_problem() reports it.
 * STARTUP  An expired certificate is only a warning at startup. If the dynamic settings cannot be used, the node falls back to the
 *          static settings, because dynamic settings can only be corrected while the node runs. Startup fails instead if the static
 *          settings would admit more clients.
 */
#include "broker/security/node_tls.h"

#include "base/log.h"
#include "base/mem.h"
#include "broker/config/listener_protocol.h"
#include "broker/core/node.h"
#include "broker/image/listener_settings.h"
#include "broker/security/listener_tls.h"
#include "broker/security/node_certificate.h"
#include "broker/security/tls_validation.h"

#include <stdio.h>

enum {
    ENTRIES_MAX =
        LISTENER_COUNT_MAX +
        2, /* plus the inter-broker and controller listeners, which this node may only dial */
    WAITING_LANE_WIDTH = 4,
    RETRY_CHECKS = 5,
    PROBLEM_BYTES = 512,
    MS_PER_DAY = 24 * 60 * 60 * 1000,
};

/* A listener with TLS. Immutable after startup. */
struct entry {
    struct bytes name;
    bool is_opened, is_dialed;
    struct principal_rules *rules;
};

struct loaded {
    struct tls_pair pair;
    uint64_t hash, rejected_hash;
    int checks_since_rejection;
    bool is_crl_expired;
    char problem[PROBLEM_BYTES];
};

/* A core's copy of what was loaded. */
struct in_use {
    struct tls_pair pair;
    char problem[PROBLEM_BYTES];
};

struct node_tls {
    struct core *zero;
    struct entry entries[ENTRIES_MAX];
    int count;
    struct env_lane *handshake_lane, *waiting_lane;
    struct list validations[CORE_COUNT_MAX];

    struct timer timer; /* not pending while a job or a round is under way */
    bool check_again;   /* the settings changed while a job or a round was under way */
    struct core_broadcast round;
    /* These belong to the helper thread while the job runs. */
    struct core_job job;
    const struct image *image;
    bool is_clustered;
    struct loaded loaded[ENTRIES_MAX];
    uint32_t reloads, rejections;
    bool has_changed;

    struct in_use in_use[][ENTRIES_MAX]; /* by core */
};

/* ---- lookups ---- */

static int entry_index(const struct node_tls *t, struct bytes listener)
{
    for (int i = 0; t != NULL && i < t->count; i++) {
        if (bytes_equal_ignoring_case(t->entries[i].name, listener)) {
            return i;
        }
    }
    return -1;
}

struct tls_pair node_tls_pair(const struct core *c, struct bytes listener)
{
    int i = entry_index(c->node->tls, listener);

    return i < 0 ? (struct tls_pair){0} : c->node->tls->in_use[c->index][i].pair;
}

struct bytes node_tls_problem(const struct core *c, int at)
{
    const struct node_tls *t = c->node->tls;

    return t == NULL || at >= t->count ? BYTES_NULL : bytes_of(t->in_use[c->index][at].problem);
}

const struct principal_rules *node_tls_rules(const struct node *n, struct bytes listener)
{
    int i = entry_index(n->tls, listener);

    return i < 0 ? NULL : n->tls->entries[i].rules;
}

struct env_lane *node_tls_handshake_lane(const struct node *n)
{
    return n->tls->handshake_lane;
}

struct env_lane *node_tls_waiting_lane(const struct node *n)
{
    return n->tls->waiting_lane;
}

struct list *node_tls_validations(const struct core *c)
{
    return &c->node->tls->validations[c->index];
}

/* ---- loading ---- */

static struct tls_pair pair_ref(struct tls_pair p)
{
    return (struct tls_pair){p.server == NULL ? NULL : tls_context_ref(p.server),
                             p.client == NULL ? NULL : tls_context_ref(p.client)};
}

/* Replaces *p with `next`, and takes ownership of the references in `next`. */
static void pair_replace(struct tls_pair *p, struct tls_pair next)
{
    tls_context_unref(p->server);
    tls_context_unref(p->client);
    *p = next;
}

static struct tls_context *own_context(struct tls_pair p)
{
    return p.server != NULL ? p.server : p.client;
}

/* Loads the contexts of one listener. The caller must release *out, even after an error. */
static enum err load(struct env *env, const struct entry *entry, const struct tls_settings *s,
                     struct tls_pair *out)
{
    TRY(entry->is_opened ? tls_server_new(env, s, &out->server) : OK);
    return entry->is_dialed ? tls_client_new(env, s, &out->client) : OK;
}

static enum err check_dates(struct env *env, struct tls_pair p)
{
    struct tls_certificate own;
    int64_t now_ms = env_wall_ms(env);

    tls_context_certificate(own_context(p), &own);
    if (own.not_after_ms != 0 && (now_ms > own.not_after_ms || now_ms < own.not_before_ms)) {
        return fail(ERR_USAGE, "the certificate %s",
                    now_ms > own.not_after_ms ? "has expired" : "is not valid yet");
    }
    return OK;
}

/* Other nodes have the same trust store, so this node must accept its own certificate. */
static enum err check_own_trust(struct env *env, struct tls_pair p)
{
    if (p.server != NULL && p.client != NULL && tls_contexts_agree(env, p.client, p.server) != OK) {
        return fail(
            ERR_USAGE,
            "nodes connect through this listener, but with these settings it rejects its own "
            "certificate: %s",
            err_reason());
    }
    return OK;
}

/* Loads change->next. The caller must release it, even after an error. */
static enum err load_replacement(const struct entry *entry, bool is_clustered,
                                 struct node_certificate_change *change)
{
    struct env *env = change->node->env;
    bool requested_certificates =
        change->current.server != NULL && tls_context_requests_certificates(change->current.server);

    TRY(is_clustered && requested_certificates ? node_certificate_check_client_auth(change) : OK);
    TRY(load(env, entry, change->settings, &change->next));
    TRY(check_dates(env, change->next));
    if (!is_clustered || !entry->is_dialed) {
        return node_certificate_check_for_clients(change);
    }
    TRY(check_own_trust(env, change->next));
    return node_certificate_check(change);
}

static enum err check_same_identity(const struct config *config, struct tls_pair old,
                                    struct tls_pair next)
{
    struct tls_certificate before, after;

    tls_context_certificate(own_context(old), &before);
    tls_context_certificate(own_context(next), &after);
    if (!config_bool(config, CONFIG_SSL_ALLOW_DN_CHANGES) &&
        !bytes_equal_ignoring_case(bytes_of(before.subject), bytes_of(after.subject))) {
        return fail(ERR_USAGE,
                    "the new certificate has another subject, which needs ssl.allow.dn.changes");
    }
    if (!config_bool(config, CONFIG_SSL_ALLOW_SAN_CHANGES) &&
        !tls_context_keeps_names(own_context(old), own_context(next))) {
        return fail(ERR_USAGE,
                    "the new certificate lacks a subject alternative name of the current one, "
                    "which needs ssl.allow.san.changes");
    }
    return OK;
}

enum err node_tls_validate(const struct node *n, const struct image *image,
                           const struct config_view *next, struct bytes listener,
                           struct tls_pair current)
{
    int i = entry_index(n->tls, listener);
    struct tls_settings s;
    struct node_certificate_change change = {n, image, listener, &s, .current = current};

    ASSERT(i >= 0);
    TRY(listener_tls_settings(next, listener, &s));
    enum err e = load_replacement(&n->tls->entries[i], n->options.clustered, &change);
    e = e == OK ? check_same_identity(n->config, current, change.next) : e;
    pair_replace(&change.next, (struct tls_pair){0});
    return e;
}

static void log_loaded(struct env *env, const char *event, struct bytes listener, struct tls_pair p)
{
    struct tls_certificate own;

    tls_context_certificate(own_context(p), &own);
    if (own.not_after_ms != 0) {
        log_info(event, "listener=%.*s subject=\"%s\" expires_in_days=%" PRId64,
                 BYTES_ARG(listener), own.subject,
                 (own.not_after_ms - env_wall_ms(env)) / MS_PER_DAY);
    }
}

/* ---- reloading ---- */

static enum err apply_to_open_connections(struct tls_pair next, struct tls_pair old)
{
    TRY(next.server != NULL ? tls_context_replaces(next.server, old.server) : OK);
    return next.client != NULL ? tls_context_replaces(next.client, old.client) : OK;
}

/* Sets the text for node_tls_problem(). A NULL `what` clears it. */
static void set_problem(struct node_tls *t, int i, const char *what, const char *why)
{
    char text[PROBLEM_BYTES] = "";

    if (what != NULL) {
        (void)snprintf(text, sizeof(text), "listener %.*s %s: %s", BYTES_ARG(t->entries[i].name),
                       what, why);
    }
    t->has_changed = t->has_changed || strcmp(text, t->loaded[i].problem) != 0;
    memcpy(t->loaded[i].problem, text, sizeof(text));
}

static void check_entry(struct node_tls *t, const struct config_view *v, int i)
{
    struct env *env = t->zero->env;
    const struct entry *entry = &t->entries[i];
    struct loaded *l = &t->loaded[i];
    struct tls_settings s;
    struct node_certificate_change change = {t->zero->node, t->image, entry->name, &s,
                                             .current = l->pair};

    bool is_readable = listener_tls_settings(v, entry->name, &s) == OK;
    uint64_t hash = is_readable ? tls_settings_hash(env, &s) : 1;
    bool is_known = hash == l->rejected_hash;
    if (hash == l->hash) {
        l->rejected_hash = 0;
        return;
    }
    if (is_known && ++l->checks_since_rejection % RETRY_CHECKS != 0) {
        return;
    }
    if (is_readable && load_replacement(entry, t->is_clustered, &change) == OK &&
        apply_to_open_connections(change.next, l->pair) == OK) {
        pair_replace(&l->pair, change.next);
        l->hash = hash;
        l->rejected_hash = 0;
        t->reloads++;
        t->has_changed = true;
        log_loaded(env, "TLS certificate reloaded", entry->name, change.next);
        return;
    }
    set_problem(t, i, "keeps its previous certificate and TLS settings", err_reason());
    if (!is_known) {
        l->rejected_hash = hash;
        t->rejections++;
        log_error("new TLS settings rejected, the previous ones stay in use",
                  "listener=%.*s reason=\"%s\"", BYTES_ARG(entry->name), err_reason());
    }
    pair_replace(&change.next, (struct tls_pair){0});
}

static void check_crl_date(struct node_tls *t, int i)
{
    struct loaded *l = &t->loaded[i];
    int64_t expiry_ms = tls_context_crl_expiry_ms(own_context(l->pair));
    bool is_expired = expiry_ms != 0 && expiry_ms < env_wall_ms(t->zero->env);

    if (is_expired && !l->is_crl_expired) {
        log_warn("a revocation list has expired; it still applies, but may lack newer revocations",
                 "listener=%.*s", BYTES_ARG(t->entries[i].name));
    }
    l->is_crl_expired = is_expired;
    if (l->rejected_hash == 0) {
        set_problem(t, i, is_expired ? "has an expired revocation list" : NULL,
                    "it still applies, but may lack newer revocations");
    }
}

static void check_entries(struct env_job *job)
{
    struct node_tls *t = CONTAINER_OF(job, struct node_tls, job.job);
    struct config_view v = config_view_of(t->zero->config, t->image);

    for (int i = 0; i < t->count; i++) {
        check_entry(t, &v, i);
        check_crl_date(t, i);
    }
}

static void take_loaded(struct node_tls *t, int core)
{
    for (int i = 0; i < t->count; i++) {
        pair_replace(&t->in_use[core][i].pair, pair_ref(t->loaded[i].pair));
        memcpy(t->in_use[core][i].problem, t->loaded[i].problem, PROBLEM_BYTES);
    }
}

static void visit_core(struct core *on, struct core_broadcast *r)
{
    take_loaded(on->node->tls, on->index);
    core_broadcast_ack(on, r);
}

static void schedule(struct node_tls *t)
{
    core_timer(t->zero, &t->timer, t->check_again ? 0 : TLS_RELOAD_US);
}

static void cores_visited(struct core_broadcast *r)
{
    schedule(CONTAINER_OF(r, struct node_tls, round));
}

static void entries_checked(struct core *zero, struct core_job *job)
{
    struct node_tls *t = CONTAINER_OF(job, struct node_tls, job);

    image_unref(t->image);
    t->image = NULL;
    zero->stats.tls_reloads += t->reloads;
    zero->stats.tls_reloads_failed += t->rejections;
    if (!t->has_changed) {
        schedule(t);
        return;
    }
    t->round.visit = visit_core;
    t->round.done = cores_visited;
    core_broadcast_start(zero, &t->round);
}

static void start_check(struct timer *timer)
{
    struct node_tls *t = CONTAINER_OF(timer, struct node_tls, timer);
    struct core *zero = t->zero;

    t->check_again = t->has_changed = false;
    t->reloads = t->rejections = 0;
    t->image = zero->image == NULL ? NULL : image_ref(zero->image);
    t->is_clustered = zero->node->options.clustered;
    t->job = (struct core_job){.job = {.run = check_entries, .home = zero->poller},
                               .done = entries_checked};
    env_job_submit(zero->env, t->waiting_lane, &t->job.job);
}

void node_tls_image_changed(struct core *c, const struct image *old)
{
    struct node_tls *t = c->node->tls;

    if (c->index != 0 || t == NULL || t->count == 0 ||
        config_view_of(c->config, old).broker.at == config_view_of(c->config, c->image).broker.at) {
        return;
    }
    t->check_again = true;
    if (timer_pending(&t->timer)) {
        timer_wheel_cancel(&c->timers, &t->timer);
        schedule(t);
    }
}

/* ---- startup and shutdown ---- */

static void add_entry(struct node_tls *t, struct bytes listener, bool is_dialed)
{
    int i = entry_index(t, listener);

    if (listener.len == 0 ||
        !security_protocol_has_tls(listener_protocol(t->zero->config, listener))) {
        return;
    }
    if (i < 0) {
        i = t->count++;
        t->entries[i].name = listener;
    }
    *(is_dialed ? &t->entries[i].is_dialed : &t->entries[i].is_opened) = true;
}

static enum err load_first(struct node_tls *t, const struct config_view *v, int i)
{
    struct env *env = t->zero->env;
    struct loaded *l = &t->loaded[i];
    struct tls_settings s;

    pair_replace(&l->pair, (struct tls_pair){0});
    TRY(listener_tls_settings(v, t->entries[i].name, &s));
    l->hash = tls_settings_hash(env, &s);
    TRY(load(env, &t->entries[i], &s, &l->pair));
    if (check_dates(env, l->pair) != OK) {
        log_warn("clients will reject this node's certificate", "listener=%.*s reason=\"%s\"",
                 BYTES_ARG(t->entries[i].name), err_reason());
        return OK;
    }
    return t->zero->node->options.clustered ? check_own_trust(env, l->pair) : OK;
}

/* Fails if the dynamic settings turn off the client certificates that the static ones request, and other nodes need them. */
static enum err check_dynamic_client_auth(const struct node_tls *t, const struct config_view *fixed,
                                          const struct config_view *dynamic, int i)
{
    const struct entry *entry = &t->entries[i];
    struct tls_settings s;

    if (!t->zero->node->options.clustered || !entry->is_opened ||
        listener_tls_settings(fixed, entry->name, &s) != OK ||
        s.client_auth == TLS_CLIENT_AUTH_NONE) {
        return OK;
    }
    TRY(listener_tls_settings(dynamic, entry->name, &s));
    return node_certificate_check_client_auth(&(struct node_certificate_change){
        .node = t->zero->node, .image = t->zero->image, .listener = entry->name, .settings = &s});
}

static enum err open_entry(struct node_tls *t, int i)
{
    const struct config *config = t->zero->config;
    struct config_view v = config_view_of(config, t->zero->image);
    struct config_view fixed = config_view_of(config, NULL);
    struct entry *entry = &t->entries[i];

    /* The first reload check will log what is wrong with the dynamic settings. */
    if (check_dynamic_client_auth(t, &fixed, &v, i) != OK || load_first(t, &v, i) != OK) {
        if (listener_tls_admits_more(&fixed, &v, entry->name)) {
            return fail(
                ERR_USAGE,
                "%s. Correct that, or put ssl.client.auth=required, the trust store and any "
                "revocation list into the configuration",
                err_reason());
        }
        TRY(load_first(t, &fixed, i));
    }
    log_loaded(t->zero->env, "TLS certificate loaded", entry->name, t->loaded[i].pair);
    if (!entry->is_opened || listener_protocol(config, entry->name) != SECURITY_SSL) {
        return OK;
    }
    return principal_rules_new(
        listener_setting(&fixed, entry->name, BYTES_NULL, CONFIG_SSL_PRINCIPAL_MAPPING_RULES),
        &entry->rules);
}

enum err node_tls_open(struct core *c)
{
    struct node *n = c->node;

    if (c->index != 0 || !config_has_secured_listener(c->config)) {
        return OK;
    }
    struct node_tls *t = n->tls =
        mem_zalloc(1, sizeof(*t) + (size_t)n->core_count * sizeof(t->in_use[0]));
    if (t == NULL) {
        return fail(ERR_NOMEM, "out of memory for TLS");
    }
    t->zero = c;
    t->timer.fire = start_check;
    TRY(env_lane_new(n->env, "handshake", MAX(n->core_count / 2, 1), &t->handshake_lane));
    env_lane_lower_priority(n->env, t->handshake_lane);
    TRY(env_lane_new(n->env, "login", WAITING_LANE_WIDTH, &t->waiting_lane));
    for (int i = 0; i < n->endpoints.count + n->endpoints.count_controllers; i++) {
        add_entry(t, n->endpoints.listeners[i].name, false);
    }
    add_entry(t, inter_broker_listener(c->config), true);
    add_entry(t, controller_listener(c->config), true);
    for (int i = 0; i < t->count; i++) {
        if (open_entry(t, i) != OK) {
            return fail(ERR_USAGE, "listener %.*s: %s", BYTES_ARG(t->entries[i].name),
                        err_reason());
        }
    }
    for (int core = 0; core < n->core_count; core++) {
        take_loaded(t, core);
    }
    if (t->count > 0) {
        schedule(t);
    }
    return OK;
}

void node_tls_end_lanes(struct node *n)
{
    struct node_tls *t = n->tls;

    if (t != NULL && t->handshake_lane != NULL) {
        env_lane_free(n->env, t->handshake_lane);
        t->handshake_lane = NULL;
    }
    if (t != NULL && t->waiting_lane != NULL) {
        env_lane_free(n->env, t->waiting_lane);
        t->waiting_lane = NULL;
    }
}

void node_tls_free(struct core *c)
{
    struct node_tls *t = c->node->tls;

    if (t == NULL) {
        return;
    }
    node_tls_end_lanes(c->node);
    core_jobs_drop(c);
    tls_validations_free(c);
    if (c->index < c->node->core_count - 1) {
        return; /* the last core frees the shared state, after all have dropped their jobs */
    }
    timer_wheel_cancel(&t->zero->timers, &t->timer);
    for (int i = 0; i < t->count; i++) {
        for (int core = 0; core < c->node->core_count; core++) {
            pair_replace(&t->in_use[core][i].pair, (struct tls_pair){0});
        }
        pair_replace(&t->loaded[i].pair, (struct tls_pair){0});
        principal_rules_free(t->entries[i].rules);
    }
    image_unref(t->image);
    mem_free(t);
    c->node->tls = NULL;
}
