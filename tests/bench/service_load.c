/* tests/bench/service_load.c: librdkafka clients as applications configure them: TLS, idempotence, compression and keys.
 *
 *     weir_service_load services|bulk BOOTSTRAP CA_FILE RECORDS_FILE TOPIC PARTITIONS CODEC WARM_MS MEASURE_MS
 *
 * services  PRODUCERS clients take turns to send RECORDS_PER_S in all. GROUPS groups of MEMBERS consumers read the records.
 * bulk      One producer sends as fast as it can.
 *
 * Each line of RECORDS_FILE is a record's value. It starts with {"sent":" and STAMP_DIGITS digits, which the services replace with
 * the time when the record is due. Records go to BUSY_PARTITIONS partitions, and the others stay idle.
 * Prints one window (load_window.h), in which a "batch" is a record.
 */
#include "base/env_linux.h"
#include "tests/bench/load_link.h"
#include "tests/bench/load_window.h"

#include <inttypes.h>
#include <librdkafka/rdkafka.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

enum { PRODUCERS = 10, GROUPS = 2, MEMBERS = 3, CONSUMERS = GROUPS * MEMBERS };
enum { RECORDS_PER_S = 2000, BUSY_PARTITIONS = 48, STAMP_AT = 9, STAMP_DIGITS = 16 };
enum { TEXT_BYTES = 1024, PATIENCE_MS = 60000, POLL_MS = 20, BULK_RECORDS_PER_POLL = 500 };

struct consumer {
    struct run *run;
    rd_kafka_t *client;
    pthread_t thread;
};

struct run {
    const char *bootstrap, *authority, *topic, *codec;
    int partitions, producer_count, consumer_count;
    struct env *env;
    FILE *records;
    unsigned seed;
    rd_kafka_t *producers[PRODUCERS];
    struct consumer consumers[CONSUMERS];
    atomic_long sent, received;
    atomic_bool stop;
    pthread_mutex_t lock; /* protects `window` */
    struct load_window window;
};

static void must(const char *what, rd_kafka_resp_err_t e)
{
    if (e != RD_KAFKA_RESP_ERR_NO_ERROR) {
        load_fail("%s: %s", what, rd_kafka_err2str(e));
    }
}

static void on_delivery(rd_kafka_t *client, const rd_kafka_message_t *m, void *run)
{
    struct run *r = run;

    (void)client;
    must("delivery", m->err);
    (void)pthread_mutex_lock(&r->lock);
    load_window_count(&r->window, LOAD_PRODUCED, m->len);
    (void)pthread_mutex_unlock(&r->lock);
}

/* A consumer, or a producer if `group` is NULL. */
static rd_kafka_t *new_client(struct run *r, const char *group)
{
    const char *const settings[][2] = {
        {"bootstrap.servers", r->bootstrap},
        {"security.protocol", "SSL"},
        {"ssl.ca.location", r->authority},
        /* With Nagle's algorithm, which older versions use by default, requests stall for 40 ms. */
        {"socket.nagle.disable", "true"},
        {"enable.idempotence", group == NULL ? "true" : NULL},
        {"compression.type", group == NULL ? r->codec : NULL},
        {"group.id", group},
        {"auto.offset.reset", group != NULL ? "earliest" : NULL},
        {"heartbeat.interval.ms", group != NULL ? "500" : NULL}}; /* shortens the first rebalance */
    rd_kafka_conf_t *conf = rd_kafka_conf_new();
    char error[TEXT_BYTES];

    for (size_t i = 0; i < COUNT_OF(settings); i++) {
        if (settings[i][1] != NULL && rd_kafka_conf_set(conf, settings[i][0], settings[i][1], error,
                                                        sizeof(error)) != RD_KAFKA_CONF_OK) {
            load_fail("%s", error);
        }
    }
    if (group == NULL) {
        rd_kafka_conf_set_opaque(conf, r);
        rd_kafka_conf_set_dr_msg_cb(conf, on_delivery);
    }
    rd_kafka_t *client = rd_kafka_new(group == NULL ? RD_KAFKA_PRODUCER : RD_KAFKA_CONSUMER, conf,
                                      error, sizeof(error));
    if (client == NULL) {
        load_fail("%s", error);
    }
    return client;
}

/* With a `due_us` of 0 the record keeps the stamp from the file. */
static void send_record(struct run *r, rd_kafka_t *producer, uint64_t due_us)
{
    char value[TEXT_BYTES], stamp[TEXT_BYTES];
    int key = rand_r(&r->seed);
    rd_kafka_resp_err_t e;

    if (fgets(value, sizeof(value), r->records) == NULL &&
        (fseek(r->records, 0, SEEK_SET) != 0 || fgets(value, sizeof(value), r->records) == NULL)) {
        load_fail("the file of records is empty");
    }
    if (due_us > 0) {
        (void)snprintf(stamp, sizeof(stamp), "%0*" PRIu64, STAMP_DIGITS, due_us);
        memcpy(value + STAMP_AT, stamp, STAMP_DIGITS);
    }
    while ((e = rd_kafka_producev(
                producer, RD_KAFKA_V_TOPIC(r->topic), RD_KAFKA_V_KEY(&key, sizeof(key)),
                RD_KAFKA_V_PARTITION(key % BUSY_PARTITIONS * r->partitions / BUSY_PARTITIONS),
                RD_KAFKA_V_VALUE(value, strlen(value)), RD_KAFKA_V_MSGFLAGS(RD_KAFKA_MSG_F_COPY),
                RD_KAFKA_V_END)) == RD_KAFKA_RESP_ERR__QUEUE_FULL) {
        (void)rd_kafka_poll(producer, 1);
    }
    must("produce", e);
    r->sent++;
}

static void *consume(void *consumer)
{
    const struct consumer *c = consumer;
    struct run *r = c->run;

    while (!r->stop) {
        rd_kafka_message_t *m = rd_kafka_consumer_poll(c->client, POLL_MS);

        if (m == NULL) {
            continue;
        }
        must("consume", m->err);
        if (m->key != NULL) { /* the records of load_probe() have no key */
            uint64_t due_us = strtoull((const char *)m->payload + STAMP_AT, NULL, 10);

            (void)pthread_mutex_lock(&r->lock);
            load_window_time(&r->window, LOAD_FETCHED, due_us, env_now_us(r->env));
            (void)pthread_mutex_unlock(&r->lock);
            r->received++;
        }
        rd_kafka_message_destroy(m);
    }
    must("close", rd_kafka_consumer_close(c->client));
    rd_kafka_destroy(c->client);
    return NULL;
}

static void start_consumer(struct run *r, int index)
{
    struct consumer *c = &r->consumers[index];
    rd_kafka_topic_partition_list_t *topics = rd_kafka_topic_partition_list_new(1);
    char group[TEXT_BYTES];

    (void)snprintf(group, sizeof(group), "%s-%d", r->topic, index / MEMBERS);
    *c = (struct consumer){.run = r, .client = new_client(r, group)};
    (void)rd_kafka_topic_partition_list_add(topics, r->topic, RD_KAFKA_PARTITION_UA);
    must("consumer", rd_kafka_poll_set_consumer(c->client));
    must("subscribe", rd_kafka_subscribe(c->client, topics));
    rd_kafka_topic_partition_list_destroy(topics);
    if (pthread_create(&c->thread, NULL, consume, c) != 0) {
        load_fail("cannot start a thread");
    }
}

/* Every consumer has partitions, and every group has received all records. */
static bool is_settled(const struct run *r)
{
    bool settled = r->received >= r->sent * (r->consumer_count / MEMBERS);

    for (int i = 0; i < r->consumer_count && settled; i++) {
        rd_kafka_topic_partition_list_t *partitions;

        must("assignment", rd_kafka_assignment(r->consumers[i].client, &partitions));
        settled = partitions->cnt > 0;
        rd_kafka_topic_partition_list_destroy(partitions);
    }
    return settled;
}

static void settle(const struct run *r)
{
    for (int i = 0; i < r->producer_count; i++) {
        must("flush", rd_kafka_flush(r->producers[i], PATIENCE_MS));
    }
    for (int waited_ms = 0; !is_settled(r); waited_ms += POLL_MS) {
        if (waited_ms > PATIENCE_MS) {
            load_fail("the consumer groups did not receive all records");
        }
        (void)usleep(POLL_MS * 1000);
    }
}

static void measure(struct run *r, uint64_t warm_us, uint64_t length_us)
{
    uint64_t due_us = env_now_us(r->env);

    (void)pthread_mutex_lock(&r->lock);
    load_window_init(&r->window, due_us + warm_us, length_us, UINT64_MAX);
    (void)pthread_mutex_unlock(&r->lock);
    while (r->window.phase != LOAD_DRAIN) {
        rd_kafka_t *producer = r->producers[r->sent % r->producer_count];
        uint64_t now_us = env_now_us(r->env);

        if (r->consumer_count > 0) {
            due_us += 1000 * 1000 / RECORDS_PER_S;
            if (due_us > now_us) {
                (void)usleep((useconds_t)(due_us - now_us));
            }
            send_record(r, producer, due_us);
        }
        for (int i = 0; r->consumer_count == 0 && i < BULK_RECORDS_PER_POLL; i++) {
            send_record(r, producer, 0);
        }
        (void)rd_kafka_poll(producer, 0);
        (void)pthread_mutex_lock(&r->lock);
        load_window_advance(&r->window, now_us, false);
        (void)pthread_mutex_unlock(&r->lock);
    }
}

int main(int argc, char **argv)
{
    if (argc != 10) {
        load_fail(
            "usage: services|bulk BOOTSTRAP CA_FILE RECORDS_FILE TOPIC PARTITIONS CODEC "
            "WARM_MS MEASURE_MS");
    }
    bool is_bulk = strcmp(argv[1], "bulk") == 0;
    struct run r = {.bootstrap = argv[2],
                    .authority = argv[3],
                    .records = fopen(argv[4], "re"),
                    .topic = argv[5],
                    .partitions = load_number(argv[6], INT32_MAX / BUSY_PARTITIONS),
                    .codec = argv[7],
                    .producer_count = is_bulk ? 1 : PRODUCERS,
                    .consumer_count = is_bulk ? 0 : CONSUMERS,
                    .lock = PTHREAD_MUTEX_INITIALIZER};

    if (r.records == NULL || env_linux_new(&r.env) != OK) {
        load_fail("cannot open %s", argv[4]);
    }
    for (int i = 0; i < r.consumer_count; i++) {
        start_consumer(&r, i);
    }
    for (int i = 0; i < r.producer_count; i++) {
        r.producers[i] = new_client(&r, NULL);
        send_record(&r, r.producers[i], 0);
    }
    settle(&r);
    measure(&r, (uint64_t)load_number(argv[8], INT32_MAX) * 1000,
            (uint64_t)load_number(argv[9], INT32_MAX) * 1000);
    settle(&r);
    r.stop = true;
    for (int i = 0; i < r.consumer_count; i++) {
        (void)pthread_join(r.consumers[i].thread, NULL);
    }
    load_window_print(&r.window);
    for (int i = 0; i < r.producer_count; i++) {
        rd_kafka_destroy(r.producers[i]);
    }
    load_window_deinit(&r.window);
    env_linux_free(r.env);
    return fclose(r.records) == 0 ? 0 : 1;
}
