/* broker/security/quota_rules.c: quota lookups.
 *
 * INDEX    The index records which precedence levels are in use for each kind, so a lookup searches only those. It also holds the
 *          addresses in binary and sorted, because one IPv6 address has several spellings.
 * FAILURE  Without memory for the index, all levels are searched, and an address is found only as the kernel spells it.
 */
#include "broker/security/quota_rules.h"

#include "base/mem.h"
#include "base/sort.h"

#include <arpa/inet.h>
#include <stdlib.h>

enum part { ABSENT, DEFAULT, NAMED };

/* In order of precedence. */
static const struct level {
    enum part user, client_id;
} levels[] = {{NAMED, NAMED},     {NAMED, DEFAULT},  {NAMED, ABSENT}, {DEFAULT, NAMED},
              {DEFAULT, DEFAULT}, {DEFAULT, ABSENT}, {ABSENT, NAMED}, {ABSENT, DEFAULT}};

static const struct {
    struct bytes key;
    double whole_max;
} kinds[QUOTA_KIND_COUNT] = {
    [QUOTA_PRODUCE] = {BYTES("producer_byte_rate"), (double)INT64_MAX},
    [QUOTA_FETCH] = {BYTES("consumer_byte_rate"), (double)INT64_MAX},
    [QUOTA_REQUEST] = {BYTES("request_percentage"), 0},
    [QUOTA_MUTATION] = {BYTES("controller_mutation_rate"), 0},
    [QUOTA_CONNECTION] = {BYTES("connection_creation_rate"), INT32_MAX},
};

struct address_quota {
    struct in6_addr address; /* IPv4 is mapped into IPv6 */
    double rate;
};

struct quota_index {
    uint32_t levels[QUOTA_KIND_COUNT]; /* bit n: levels[n] is in use */
    size_t address_count;
    struct address_quota addresses[];
};

const char *quota_kind_name(enum quota_kind kind)
{
    return (const char *)kinds[kind].key.at;
}

enum quota_kind quota_kind_find(struct bytes key)
{
    enum quota_kind kind = 0;

    while (kind < QUOTA_KIND_COUNT && !bytes_equal(kinds[kind].key, key)) {
        kind++;
    }
    return kind;
}

double quota_whole_max(enum quota_kind kind)
{
    return kinds[kind].whole_max;
}

/* ---- addresses ---- */

static bool address_parse(struct bytes name, struct in6_addr *out)
{
    enum { IPV4_AT = 12 };
    char text[INET6_ADDRSTRLEN];
    bool brackets = name.len >= 2 && name.at[0] == '[' && name.at[name.len - 1] == ']';

    name = brackets ? bytes_slice(name, 1, name.len - 2) : name;
    if (name.len >= sizeof(text) || bytes_to_cstr(name, text, sizeof(text)) != OK) {
        return false;
    }
    *out = (struct in6_addr){.s6_addr = {[IPV4_AT - 2] = UINT8_MAX, UINT8_MAX}};
    return inet_pton(AF_INET, text, &out->s6_addr[IPV4_AT]) == 1 ||
           inet_pton(AF_INET6, text, out) == 1;
}

static bool is_localhost(struct bytes name)
{
    return bytes_equal_ignoring_case(name, BYTES("localhost"));
}

bool quota_address_is_valid(struct bytes name)
{
    struct in6_addr unused;

    return is_localhost(name) || address_parse(name, &unused);
}

static int address_compare(const void *a, const void *b)
{
    const struct address_quota *x = a, *y = b;

    return memcmp(&x->address, &y->address, sizeof(x->address));
}

/* Sorts by address, then by rate. If one address is configured in two spellings, the lower quota therefore comes first and applies. */
static int address_and_rate_compare(const void *a, const void *b)
{
    const struct address_quota *x = a, *y = b;
    int order = address_compare(a, b);

    return order != 0 ? order : COMPARE(x->rate, y->rate);
}

/* ---- the index ---- */

static void index_address(struct quota_index *index, struct bytes name, double rate)
{
    struct address_quota *next = &index->addresses[index->address_count];

    if (is_localhost(name)) {
        index_address(index, BYTES("127.0.0.1"), rate);
        index_address(index, BYTES("::1"), rate);
    } else if (address_parse(name, &next->address)) {
        next->rate = rate;
        index->address_count++;
    }
}

static enum part part_of(const struct client_quota_record *r, struct bytes type)
{
    for (int32_t i = 0; i < r->entity.len; i++) {
        if (bytes_equal(r->entity.at[i].entity_type, type)) {
            return r->entity.at[i].entity_name.at == NULL ? DEFAULT : NAMED;
        }
    }
    return ABSENT;
}

static bool names_address(const struct client_quota_record *r)
{
    return r->entity.len == 1 && part_of(r, QUOTA_IP) == NAMED &&
           quota_kind_find(r->key) == QUOTA_CONNECTION;
}

static void index_level(struct quota_index *index, const struct client_quota_record *r)
{
    enum quota_kind kind = quota_kind_find(r->key);
    enum part user = part_of(r, QUOTA_USER), client_id = part_of(r, QUOTA_CLIENT_ID);

    for (size_t i = 0; i < COUNT_OF(levels) && kind < QUOTA_KIND_COUNT; i++) {
        if (levels[i].user == user && levels[i].client_id == client_id) {
            index->levels[kind] |= 1U << i;
        }
    }
}

static void *index_build(const struct image *image)
{
    int32_t count = image_record_count(image, RECORDS_QUOTA);
    size_t room = 0;

    for (int32_t i = 0; i < count; i++) {
        room += names_address(image_record_at(image, RECORDS_QUOTA, i)) ? 2 : 0;
    }
    struct quota_index *index = mem_zalloc(1, sizeof(*index) + room * sizeof(index->addresses[0]));
    if (index == NULL) {
        return NULL;
    }
    for (int32_t i = 0; i < count; i++) {
        const struct client_quota_record *r = image_record_at(image, RECORDS_QUOTA, i);

        if (names_address(r)) {
            index_address(index, r->entity.at[0].entity_name, r->value);
        } else {
            index_level(index, r);
        }
    }
    qsort(index->addresses, index->address_count, sizeof(index->addresses[0]),
          address_and_rate_compare);
    return index;
}

/* ---- lookups ---- */

static double rate_of(const struct image *image, enum quota_kind kind,
                      struct client_quota_record_entities entity)
{
    const struct client_quota_record *r =
        image_record_find(image, RECORDS_QUOTA,
                          &(struct client_quota_record){.entity = entity, .key = kinds[kind].key});

    return r != NULL && r->value > 0 ? r->value : 0;
}

static void add_part(struct client_quota_record_entities *entity, enum part part, struct bytes type,
                     struct bytes name)
{
    if (part != ABSENT) {
        entity->at[entity->len++] = (struct client_quota_record_entity){
            .entity_type = type, .entity_name = part == NAMED ? name : BYTES_NULL};
    }
}

struct quota_match quota_of_client(const struct image *image, enum quota_kind kind,
                                   struct bytes user, struct bytes client_id)
{
    const struct quota_index *index = image_record_index(image, RECORDS_QUOTA, index_build);
    uint32_t in_use = index == NULL ? UINT32_MAX : index->levels[kind];

    client_id = client_id.at == NULL ? BYTES("") : client_id;
    for (size_t i = 0; i < COUNT_OF(levels) && in_use >> i != 0; i++) {
        struct client_quota_record_entity parts[2];
        struct client_quota_record_entities entity = {parts, 0};

        if ((in_use >> i & 1) == 0) {
            continue;
        }
        add_part(&entity, levels[i].user, QUOTA_USER, user);
        add_part(&entity, levels[i].client_id, QUOTA_CLIENT_ID, client_id);
        double rate = rate_of(image, kind, entity);
        if (rate > 0) {
            return (struct quota_match){rate, levels[i].user == ABSENT ? BYTES_NULL : user,
                                        levels[i].client_id == ABSENT ? BYTES_NULL : client_id};
        }
    }
    return (struct quota_match){0};
}

static double rate_of_address(const struct image *image, struct bytes name)
{
    struct client_quota_record_entity ip = {.entity_type = QUOTA_IP, .entity_name = name};

    return rate_of(image, QUOTA_CONNECTION, (struct client_quota_record_entities){&ip, 1});
}

static double rate_in_index(const struct quota_index *index, struct bytes name)
{
    struct address_quota probe;

    if (!address_parse(name, &probe.address)) {
        return 0;
    }
    const struct address_quota *found =
        bsearch(&probe, index->addresses, index->address_count, sizeof(probe), address_compare);
    while (found != NULL && found > index->addresses && address_compare(found - 1, &probe) == 0) {
        found--;
    }
    return found == NULL ? 0 : found->rate;
}

double quota_of_address(const struct image *image, const struct env_address *peer)
{
    const struct quota_index *index = image_record_index(image, RECORDS_QUOTA, index_build);
    struct bytes name = bytes_of(peer->host);
    double rate = index == NULL ? rate_of_address(image, name) : rate_in_index(index, name);

    return rate > 0 ? rate : rate_of_address(image, BYTES_NULL);
}
