/* broker/cluster/identity.c: meta.properties.
 *
 * WHY      A directory that is mounted at the wrong node, or a node that is started with another cluster's
 *          settings, must be noticed before anything is written.
 * EPOCHS   A process or machine that ends uncleanly may lose records that consumers have read, and their offsets are
 *          given again. So every leader epoch of the node counts such ends, and consumers notice (KIP-320). The count
 *          stands here because it must never be lost alone.
 * FORMAT   Lines "key=value"; the last one is "crc32c=" and eight hexadecimal digits, over all bytes before it.
 *          "unclean.ends", "starts", "founder.directory.id", "quorum.term" and "quorum.source" are missing where there was none.
 * OWNER    Start-up.
 * KAFKA    A file of this name without our last line marks a directory of Apache Kafka, which no longer starts with one
 *          file too many in it. So the first look at a directory comes before all that make or lock something there.
 * FAILURE  Unknown keys are accepted; a missing or wrong CRC, version or key is ERR_CORRUPT.
 */
#include "broker/cluster/identity.h"

#include "base/crc32c.h"
#include "base/durable_file.h"
#include "base/log.h"
#include "broker/image/cluster_identity.h"

#include <stdio.h>

enum {
    FILE_BYTES_MAX = 4096,
    VERSION = 1,
    FORK_VERSION =
        2, /* keeps out the builds that would take the original's objects for their own */
    ROSTER_VERSION = 3, /* keeps out the builds that would miss the other directories */
    CRC_DIGITS = 8,
    UNCLEAN_ENDS_MAX = 1 << 30, /* leaves room for the epochs of the metadata */
    STARTS_MAX =
        1 << 20, /* leaves room for what begins anew within one (broker/replica/raft_group.c) */
};

static const char name[] = "meta.properties";
static const char crc_key[] = "crc32c=", ends_key[] = "unclean.ends=", starts_key[] = "starts=",
                  founder_key[] = "founder.directory.id=", term_key[] = "quorum.term=",
                  source_key[] = "quorum.source=", set_aside_key[] = "quorum.set.aside.term=",
                  home_key[] = "home.directory.id=", step_key[] = "step=", copy_key[] = "copy.id=",
                  adoption_key[] = "adoption=", inventory_key[] = "inventory=";

/* The value of a line "key=value"; BYTES_NULL when there is none. */
static struct bytes value_of(struct bytes text, const char *key)
{
    struct bytes want = bytes_of(key);

    while (text.len > 0) {
        struct bytes line = bytes_take_until(&text, '\n');
        if (bytes_starts_with(line, want)) {
            return bytes_slice(line, want.len, line.len);
        }
    }
    return BYTES_NULL;
}

/* ---- reading ---- */

static bool crc_right(struct bytes text)
{
    struct bytes said = value_of(text, crc_key);
    char digits[CRC_DIGITS + 1];

    if (said.at == NULL || said.len != CRC_DIGITS) {
        return false;
    }
    size_t before = (size_t)(said.at - text.at) - strlen(crc_key);
    (void)snprintf(digits, sizeof(digits), "%08" PRIx32, crc32c(0, bytes_slice(text, 0, before)));
    return memcmp(digits, said.at, CRC_DIGITS) == 0;
}

/* All of Kafka's name a cluster. Ours begins with the two keys, also when its end is missing. */
static bool is_kafkas(struct bytes text)
{
    return value_of(text, crc_key).at == NULL && value_of(text, "cluster.id=").at != NULL &&
           !bytes_starts_with(text, BYTES("version=1\nnode.id=")) &&
           !bytes_starts_with(text, BYTES("version=2\nnode.id=")) &&
           !bytes_starts_with(text, BYTES("version=3\nnode.id="));
}

static bool parse_count(struct bytes text, const char *key, int32_t most, int32_t *out)
{
    struct bytes said = value_of(text, key);
    int64_t n = 0;

    if (said.at != NULL && (bytes_to_i64(said, &n) != OK || n < 0 || n > most)) {
        return false;
    }
    *out = (int32_t)n;
    return true;
}

static bool parse_id(struct bytes text, const char *key, struct uuid *out)
{
    struct bytes said = value_of(text, key);

    *out = (struct uuid){{0}};
    return said.at == NULL || uuid_parse(said, out) == OK;
}

static enum err parse(const char *path, struct bytes text, struct identity *out)
{
    struct bytes cluster_id = value_of(text, "cluster.id=");
    int64_t version = 0, node_id = -1;
    int32_t term = 0, source = 0, set_aside_term = 0;

    if (is_kafkas(text)) {
        return fail(ERR_USAGE,
                    "log.dirs is a directory of Apache Kafka, whose files Weir cannot read: use a "
                    "new directory, and copy the topics over the network. Nothing was changed (%s, "
                    "cluster.id %.*s)",
                    path, BYTES_ARG(bytes_trim(cluster_id)));
    }
    if (!crc_right(text) || bytes_to_i64(value_of(text, "version="), &version) != OK ||
        version < VERSION || version > ROSTER_VERSION ||
        bytes_to_i64(value_of(text, "node.id="), &node_id) != OK || node_id < 0 ||
        node_id > INT32_MAX || cluster_id.len == 0 ||
        bytes_to_cstr(cluster_id, out->cluster_id, sizeof(out->cluster_id)) != OK ||
        uuid_parse(value_of(text, "directory.id="), &out->directory_id) != OK ||
        !parse_count(text, ends_key, UNCLEAN_ENDS_MAX, &out->unclean_ends) ||
        !parse_count(text, starts_key, STARTS_MAX, &out->starts) ||
        !parse_count(text, term_key, INT32_MAX, &term) ||
        !parse_count(text, set_aside_key, INT32_MAX, &set_aside_term) ||
        !parse_count(text, source_key, 1, &source) || !parse_id(text, founder_key, &out->founder) ||
        !parse_id(text, home_key, &out->home) || !parse_id(text, copy_key, &out->copy_id) ||
        !parse_count(text, adoption_key, INT32_MAX, &out->adoption) ||
        !parse_count(text, inventory_key, INT32_MAX, &out->inventory) ||
        !parse_count(text, step_key, INT32_MAX - 1, &out->step)) {
        return fail(ERR_CORRUPT, "%s is damaged", path);
    }
    out->node_id = (int32_t)node_id;
    out->has_roster = version == ROSTER_VERSION && uuid_is_zero(out->home);
    out->quorum_term = (uint32_t)term;
    out->is_quorum_source = source == 1;
    out->set_aside_term = (uint32_t)set_aside_term;
    return OK;
}

static enum err read_any(struct env *env, const char *path, struct identity *out)
{
    uint8_t memory[FILE_BYTES_MAX];
    size_t got = 0;
    int file;

    TRY(env_open(env, path, ENV_OPEN_READ, &file));
    enum err e = env_read(env, file, memory, sizeof(memory), 0, &got);
    (void)env_close(env, file);
    return e == OK ? parse(path, (struct bytes){memory, got}, out) : e;
}

static enum err read_file(struct env *env, const char *path, struct identity *out)
{
    TRY(read_any(env, path, out));
    if (!uuid_is_zero(out->home)) {
        return fail(
            ERR_USAGE,
            "this is one of several directories of node %d: name the one with its metadata, "
            "which has the file 'directories' (%s)",
            out->node_id, path);
    }
    return OK;
}

/* ---- writing ---- */

static int version_of(const struct identity *id)
{
    if (id->has_roster || !uuid_is_zero(id->home)) {
        return ROSTER_VERSION;
    }
    return cluster_id_is_fork(bytes_of(id->cluster_id)) ? FORK_VERSION : VERSION;
}

static int print(const struct identity *id, char text[FILE_BYTES_MAX])
{
    char directory[UUID_TEXT_BYTES + 1];

    uuid_text(id->directory_id, directory);
    int len = snprintf(text, FILE_BYTES_MAX,
                       "version=%d\nnode.id=%" PRId32 "\ncluster.id=%s\ndirectory.id=%s\n",
                       version_of(id), id->node_id, id->cluster_id, directory);
    if (id->unclean_ends > 0) {
        len += snprintf(text + len, (size_t)(FILE_BYTES_MAX - len), "%s%" PRId32 "\n", ends_key,
                        id->unclean_ends);
    }
    if (id->starts > 0) {
        len += snprintf(text + len, (size_t)(FILE_BYTES_MAX - len), "%s%" PRId32 "\n", starts_key,
                        id->starts);
    }
    if (!uuid_is_zero(id->founder)) {
        uuid_text(id->founder, directory);
        len +=
            snprintf(text + len, (size_t)(FILE_BYTES_MAX - len), "%s%s\n", founder_key, directory);
    }
    if (!uuid_is_zero(id->home)) {
        uuid_text(id->home, directory);
        len += snprintf(text + len, (size_t)(FILE_BYTES_MAX - len), "%s%s\n%s%" PRId32 "\n",
                        home_key, directory, step_key, id->step);
    }
    if (!uuid_is_zero(id->copy_id)) {
        uuid_text(id->copy_id, directory);
        len += snprintf(text + len, (size_t)(FILE_BYTES_MAX - len), "%s%s\n", copy_key, directory);
    }
    if (id->adoption > 0) {
        len += snprintf(text + len, (size_t)(FILE_BYTES_MAX - len), "%s%" PRId32 "\n", adoption_key,
                        id->adoption);
    }
    if (id->quorum_term > 0) {
        len += snprintf(text + len, (size_t)(FILE_BYTES_MAX - len), "%s%" PRIu32 "\n%s%d\n",
                        term_key, id->quorum_term, source_key, id->is_quorum_source);
    }
    if (id->set_aside_term > 0) {
        len += snprintf(text + len, (size_t)(FILE_BYTES_MAX - len), "%s%" PRIu32 "\n",
                        set_aside_key, id->set_aside_term);
    }
    if (id->inventory > 0) {
        len += snprintf(text + len, (size_t)(FILE_BYTES_MAX - len), "%s%" PRId32 "\n",
                        inventory_key, id->inventory);
    }
    len += snprintf(text + len, (size_t)(FILE_BYTES_MAX - len), "%s%08" PRIx32 "\n", crc_key,
                    crc32c(0, (struct bytes){(const uint8_t *)text, (size_t)len}));
    return len;
}

enum err identity_write(struct env *env, const char *data_dir, const struct identity *id)
{
    char text[FILE_BYTES_MAX];
    size_t len = (size_t)print(id, text);

    return small_file_write(env, data_dir, name, (struct bytes){(const uint8_t *)text, len});
}

/* Startup must save its counts even if the disk is full. Every release ignores empty lines after the checksum. */
static enum err save_counts(struct env *env, const char *data_dir, const struct identity *id)
{
    char text[FILE_BYTES_MAX];
    size_t len = (size_t)print(id, text);

    return small_file_update(env, data_dir, name, (struct bytes){(const uint8_t *)text, len});
}

static enum err make(struct env *env, int32_t node_id, struct bytes cluster_id,
                     struct identity *out)
{
    struct uuid made_up = uuid_draw(env);

    out->node_id = node_id;
    out->directory_id = uuid_draw(env);
    if (cluster_id.len == 0) {
        uuid_text(made_up, out->cluster_id);
        return OK;
    }
    if (bytes_find(cluster_id, '\n') >= 0 ||
        bytes_to_cstr(cluster_id, out->cluster_id, sizeof(out->cluster_id)) != OK) {
        return fail(ERR_USAGE, "cluster.id is invalid: expected a name of at most %d bytes",
                    CLUSTER_ID_BYTES_MAX);
    }
    return OK;
}

static enum err check(const struct identity *id, int32_t node_id, struct bytes cluster_id)
{
    if (id->node_id != node_id) {
        return fail(ERR_USAGE,
                    "the data directory belongs to node.id %" PRId32 ", not %" PRId32
                    ": set that id, or use another directory",
                    id->node_id, node_id);
    }
    if (cluster_id.len > 0 && !bytes_equal(cluster_id, bytes_of(id->cluster_id))) {
        return fail(ERR_USAGE, "the data directory belongs to cluster.id %s", id->cluster_id);
    }
    return OK;
}

static enum err path_in(const char *data_dir, char path[ENV_PATH_BYTES])
{
    if (snprintf(path, ENV_PATH_BYTES, "%s/%s", data_dir, name) >= ENV_PATH_BYTES) {
        return fail(ERR_USAGE, "the path of the data directory is too long");
    }
    return OK;
}

enum err identity_read(struct env *env, const char *data_dir, struct identity *out)
{
    char path[ENV_PATH_BYTES];

    *out = (struct identity){0};
    TRY(path_in(data_dir, path));
    return read_file(env, path, out);
}

enum err identity_read_any(struct env *env, const char *data_dir, struct identity *out)
{
    char path[ENV_PATH_BYTES];

    *out = (struct identity){0};
    TRY(path_in(data_dir, path));
    return read_any(env, path, out);
}

enum err identity_check(struct env *env, const char *data_dir, int32_t node_id,
                        struct bytes cluster_id, struct identity *out)
{
    const enum err e = identity_read(env, data_dir, out);

    if (e != OK) {
        return e == ERR_NOT_FOUND ? OK : e;
    }
    return check(out, node_id, cluster_id);
}

enum err identity_open(struct env *env, const char *data_dir, int32_t node_id,
                       struct bytes cluster_id, struct identity *out)
{
    struct identity id = {0};
    char path[ENV_PATH_BYTES];

    TRY(path_in(data_dir, path));
    enum err e = read_file(env, path, &id);
    if (e == ERR_NOT_FOUND) {
        TRY(make(env, node_id, cluster_id, &id));
        e = identity_write(env, data_dir, &id);
    }
    if (e != OK) {
        return e;
    }
    TRY(check(&id, node_id, cluster_id));
    *out = id;
    return OK;
}

enum err identity_count_unclean_end(struct env *env, const char *data_dir, struct identity *id)
{
    struct identity next = *id;

    next.unclean_ends = MIN(next.unclean_ends + 1, UNCLEAN_ENDS_MAX);
    TRY(save_counts(env, data_dir, &next));
    *id = next;
    return OK;
}

enum err identity_count_start(struct env *env, const char *data_dir, struct identity *id)
{
    struct identity next = *id;

    if (next.starts == STARTS_MAX) {
        return fail(ERR_LIMIT,
                    "this data directory was started %d times in a cluster, which is the "
                    "maximum: let the node join again with an empty one",
                    STARTS_MAX);
    }
    next.starts++;
    TRY(save_counts(env, data_dir, &next));
    *id = next;
    return OK;
}

enum err identity_agree(struct env *env, const char *data_dir, struct uuid founder)
{
    struct identity id = {0};
    char path[ENV_PATH_BYTES];

    TRY(path_in(data_dir, path));
    TRY(read_file(env, path, &id));
    if (uuid_equal(id.founder, founder)) {
        return OK;
    }
    if (!uuid_is_zero(id.founder)) {
        return fail(ERR_EXISTS,
                    "this node has already agreed that another node creates the cluster");
    }
    id.founder = founder;
    return identity_write(env, data_dir, &id);
}
