/* broker/coordinators/share/share_session.c: the share sessions of one core.
 *
 * When a connection closes, its session is removed from the map at once. The session's fetches are ended first, and its locks are
 * released afterwards. Otherwise a waiting fetch would acquire the released records for a client that has disconnected.
 */
#include "broker/coordinators/share/share_session.h"

#include "base/mem.h"
#include "base/sort.h"
#include "broker/core/node.h"
#include "broker/image/config_view.h"

/* A release takes forty times the memory of its session, so sessions that close together wait for each other. */
enum { RELEASING_BYTES_MAX = 1 << 20, RELEASE_RETRY_US = 10 * 1000 };

struct share_sessions {
    struct map by_name;
    struct list closing;    /* sessions whose locks are being released */
    struct map closed;      /* the closing sessions that are not superseded, by name */
    size_t releasing_bytes; /* memory of the calls that are releasing locks */
    uint64_t seed;
};

struct session_name {
    struct bytes group, member;
    uint32_t serial; /* only for is_predecessor() */
};

int share_partition_compare(const void *a, const void *b)
{
    const struct share_partition_id *x = a, *y = b;
    int order = uuid_compare(x->topic_id, y->topic_id);

    return order != 0 ? order : COMPARE(x->partition, y->partition);
}

/* ---- the map ---- */

static uint64_t hash_of(const struct share_sessions *all, struct bytes group, struct bytes member)
{
    return bytes_hash(member, bytes_hash(group, all->seed));
}

static bool has_name(const struct map_link *link, const void *key)
{
    const struct share_session *s = CONTAINER_OF(link, const struct share_session, link);
    const struct session_name *name = key;

    return bytes_equal(s->member, name->member) && bytes_equal(s->group, name->group);
}

struct share_session *share_session_find(struct core *c, struct bytes group, struct bytes member)
{
    const struct share_sessions *all = c->share_sessions;
    const struct session_name name = {.group = group, .member = member};
    struct map_link *link =
        all == NULL ? NULL : map_find(&all->by_name, hash_of(all, group, member), has_name, &name);

    return link == NULL ? NULL : CONTAINER_OF(link, struct share_session, link);
}

size_t share_session_count(const struct core *c)
{
    return c->share_sessions == NULL ? 0 : c->share_sessions->by_name.len;
}

static size_t session_bytes(const struct share_session *s)
{
    return sizeof(*s) + s->group.len + s->member.len + (size_t)s->count * sizeof(*s->partitions);
}

static size_t release_bytes(const struct share_session *s)
{
    return (size_t)s->count * sizeof(struct share_part);
}

static void session_attach(struct share_session *s, struct core *c)
{
    s->core = c;
    memory_charge(&c->memory[MEMORY_SESSIONS], session_bytes(s));
    c->stats.share_sessions++;
    map_add(&c->share_sessions->by_name, hash_of(c->share_sessions, s->group, s->member), &s->link);
}

static void session_unlist(struct share_session *s)
{
    map_remove(&s->core->share_sessions->by_name, &s->link);
    s->core->stats.share_sessions--;
}

/* Frees a session that belongs to no core. */
static void detached_free(struct share_session *s)
{
    close_watch_cancel(&s->watch);
    mem_free(s->partitions);
    mem_free(s);
}

static void session_free(struct share_session *s)
{
    ASSERT(list_empty(&s->fetches));
    if (list_linked(&s->closing_link)) {
        list_remove(&s->core->share_sessions->closing, &s->closing_link);
        if (!s->is_superseded) {
            map_remove(&s->core->share_sessions->closed, &s->link);
        }
    }
    timer_wheel_cancel(&s->core->timers, &s->timer);
    if (s->release.parts != NULL) {
        share_call_end(&s->release);
        mem_free(s->release.parts);
        s->core->share_sessions->releasing_bytes -= release_bytes(s);
        memory_release(&s->core->memory[MEMORY_REQUESTS], release_bytes(s));
    }
    memory_release(&s->core->memory[MEMORY_SESSIONS], session_bytes(s));
    detached_free(s);
}

/* ---- fetches ---- */

static void fetch_unlink(struct share_session_fetch *fetch)
{
    list_remove(&fetch->session->fetches, &fetch->link);
    fetch->session = NULL;
}

static void fetches_hurry(struct share_session *s)
{
    list_for_each (&s->fetches, link) {
        share_call_stop_waiting(CONTAINER_OF(link, struct share_session_fetch, link)->call);
    }
}

static void fetches_end(struct share_session *s)
{
    while (!list_empty(&s->fetches)) {
        struct share_session_fetch *fetch =
            CONTAINER_OF(list_first(&s->fetches), struct share_session_fetch, link);

        fetch_unlink(fetch);
        share_call_stop_waiting(fetch->call);
    }
}

void share_session_enter(struct share_session *s, struct share_session_fetch *fetch,
                         struct share_call *call)
{
    fetch->call = call;
    fetch->session = s;
    list_add_last(&s->fetches, &fetch->link);
}

void share_session_leave(struct share_session_fetch *fetch)
{
    struct share_session *s = fetch->session;

    if (s == NULL) {
        return;
    }
    fetch_unlink(fetch);
    if (list_linked(&s->closing_link) && !timer_pending(&s->timer)) {
        core_timer(s->core, &s->timer, 0);
    }
}

/* ---- closing ---- */

/* Each closing step runs from the timer, because the previous step may finish inside a callback of the connection or of a call. */

static void free_due(struct timer *t)
{
    session_free(CONTAINER_OF(t, struct share_session, timer));
}

static void released(struct share_call *call)
{
    struct share_session *s = CONTAINER_OF(call, struct share_session, release);

    s->timer.fire = free_due;
    core_timer(s->core, &s->timer, 0);
}

static void release_due(struct timer *t)
{
    struct share_session *s = CONTAINER_OF(t, struct share_session, timer);

    if (!list_empty(&s->fetches)) {
        fetches_hurry(s); /* share_session_leave() restarts the timer */
        return;
    }
    if (s->core->share_sessions->releasing_bytes >= RELEASING_BYTES_MAX) {
        core_timer(s->core, t, RELEASE_RETRY_US);
        return;
    }
    struct share_part *parts = s->count == 0 ? NULL : mem_zalloc((size_t)s->count, sizeof(*parts));
    if (parts == NULL) {
        session_free(s); /* out of memory: the locks are left to expire */
        return;
    }
    for (int32_t i = 0; i < s->count; i++) {
        parts[i].request.topic_id = s->partitions[i].topic_id;
        parts[i].request.partition = s->partitions[i].partition;
        parts[i].request.release = true;
        parts[i].request.is_superseded = s->is_superseded || s->may_be_superseded;
        parts[i].request.is_shutdown = s->core->parting || s->core->stopping;
    }
    s->core->share_sessions->releasing_bytes += release_bytes(s);
    memory_charge(&s->core->memory[MEMORY_REQUESTS], release_bytes(s));
    s->release = (struct share_call){.core = s->core,
                                     .group = s->group,
                                     .member = s->member,
                                     .session = s->serial,
                                     .parts = parts,
                                     .count = s->count,
                                     .done = released};
    share_call_start(&s->release);
}

static void connection_closed(struct core *c, struct close_watch *w)
{
    struct share_session *s = CONTAINER_OF(w, struct share_session, watch);

    if (c == NULL) {
        detached_free(s);
        return;
    }
    session_unlist(s);
    list_add_last(&c->share_sessions->closing, &s->closing_link);
    map_add(&c->share_sessions->closed, hash_of(c->share_sessions, s->group, s->member), &s->link);
    s->timer.fire = release_due;
    core_timer(c, &s->timer, 0);
}

static bool is_predecessor(const struct map_link *link, const void *key)
{
    const struct share_session *s = CONTAINER_OF(link, const struct share_session, link);
    const struct session_name *name = key;

    return has_name(link, name) && (int32_t)(name->serial - s->serial) > 0;
}

void share_sessions_supersede(struct core *c, struct bytes group, struct bytes member,
                              uint32_t serial)
{
    struct share_sessions *all = c->share_sessions;
    const struct session_name name = {group, member, serial};
    struct map_link *link;

    while (all != NULL && (link = map_find(&all->closed, hash_of(all, group, member),
                                           is_predecessor, &name)) != NULL) {
        map_remove(&all->closed, link);
        CONTAINER_OF(link, struct share_session, link)->is_superseded = true;
    }
}

/* ---- lifecycle ---- */

static void *session_alloc(struct core *c, struct bytes group, size_t bytes)
{
    struct memory_account *memory = &c->memory[MEMORY_SESSIONS];

    if (bytes > memory_room(memory)) {
        memory->refusals++;
        return NULL;
    }
    memory_user_adds(memory, MEMORY_USER_GROUP, group, bytes);
    return mem_zalloc(1, bytes);
}

static struct share_sessions *sessions_of(struct core *c)
{
    if (c->share_sessions == NULL &&
        (c->share_sessions = mem_zalloc(1, sizeof(*c->share_sessions))) != NULL) {
        c->share_sessions->seed = env_random(c->env);
    }
    return c->share_sessions;
}

/* The member may have opened another session while this one moved between cores. The newer session is kept. */
static void session_arrive(struct share_session *s, struct core *c)
{
    struct share_session *other = share_session_find(c, s->group, s->member);

    if (sessions_of(c) == NULL || (other != NULL && other->opened_us >= s->opened_us)) {
        detached_free(s);
        return;
    }
    if (other != NULL) {
        share_session_drop(other);
    }
    session_attach(s, c);
}

static void connection_moved(struct core *to, struct close_watch *w)
{
    struct share_session *s = CONTAINER_OF(w, struct share_session, watch);

    if (to != NULL) {
        s->may_be_superseded |= to->node->share_session_serial != s->departure_serial;
        session_arrive(s, to);
        return;
    }
    s->departure_serial = s->core->node->share_session_serial;
    s->may_be_superseded |=
        s->departure_serial != s->serial && s->core->node->share_sessions_opening > 0;
    session_unlist(s);
    fetches_end(s); /* end the session's fetches that came on other connections */
    memory_release(&s->core->memory[MEMORY_SESSIONS], session_bytes(s));
    s->core = NULL;
}

struct share_session *share_session_open(struct core *c, struct bytes group, struct bytes member,
                                         struct list *close_watches)
{
    struct share_sessions *all = sessions_of(c);
    struct share_session *s =
        all == NULL ? NULL : session_alloc(c, group, sizeof(*s) + group.len + member.len);

    if (s == NULL) {
        return NULL;
    }
    uint8_t *text = (uint8_t *)(s + 1);
    s->group = (struct bytes){memcpy(text, group.at, group.len), group.len};
    s->member = (struct bytes){memcpy(text + group.len, member.at, member.len), member.len};
    s->opened_us = c->now_us;
    s->serial = ++c->node->share_session_serial;
    s->epoch = 1;
    s->watch = (struct close_watch){.closed = connection_closed, .moved = connection_moved};
    close_watch_add(close_watches, &s->watch);
    session_attach(s, c);
    return s;
}

bool share_session_resize(struct share_session *s, int32_t count)
{
    struct share_partition_id *partitions =
        session_alloc(s->core, s->group, (size_t)count * sizeof(*partitions) + 1);

    if (partitions == NULL) {
        return false;
    }
    memory_release(&s->core->memory[MEMORY_SESSIONS], session_bytes(s));
    mem_free(s->partitions);
    s->partitions = partitions;
    s->count = count;
    memory_charge(&s->core->memory[MEMORY_SESSIONS], session_bytes(s));
    return true;
}

int32_t share_session_lock_ms(struct share_session *s, const struct image *image)
{
    if (s->lock_ms == 0 || s->lock_version != image_version(image)) {
        struct share_settings settings;

        share_settings_resolve(s->core->config, image, s->group, &settings);
        s->lock_ms = (int32_t)settings.lock_ms;
        s->lock_version = image_version(image);
    }
    return s->lock_ms;
}

void share_session_drop(struct share_session *s)
{
    session_unlist(s);
    close_watch_cancel(&s->watch);
    fetches_end(s);
    session_free(s);
}

void share_sessions_stop(struct core *c)
{
    if (c->share_sessions == NULL) {
        return;
    }
    map_for_each(&c->share_sessions->by_name, link)
    {
        fetches_hurry(CONTAINER_OF(link, struct share_session, link));
    }
}

void share_sessions_free(struct core *c)
{
    struct share_sessions *all = c->share_sessions;

    if (all == NULL) {
        return;
    }
    ASSERT(all->by_name.len == 0); /* all connections have closed */
    list_for_each (&all->closing, link) {
        session_free(CONTAINER_OF(link, struct share_session, closing_link));
    }
    map_deinit(&all->by_name);
    map_deinit(&all->closed);
    mem_free(all);
    c->share_sessions = NULL;
}
