/* tests/bench/rdkafka_load.c: a librdkafka producer and a consumer in a group, both with default settings.
 *
 *     weir_rdkafka_load BOOTSTRAP TOPIC RECORDS RECORD_BYTES
 *     weir_rdkafka_load BOOTSTRAP TOPIC RECORDS RECORD_BYTES GROUP earliest|latest LAG_MS
 *
 * The first form produces the records and then consumes them; the first quarter is the warm-up of each client. The second form only
 * consumes, from when it has its partitions until it has RECORDS or gets SIGTERM. It takes each batch of an open-loop
 * weir_record_load LAG_MS after it was due.
 *
 * Prints a window for each client, in the form that load_window.h describes.
 */
#include <librdkafka/rdkafka.h>
#include <signal.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

enum {
    ERROR_BYTES = 512,
    PATIENCE_MS = 60000,
    WARM_DIVISOR = 4,
    POLL_EVERY = 1000,
    POLL_MS = 100,
    PAUSE_NS = 5000000
};

struct run {
    const char *bootstrap, *topic, *group, *start, *flow;
    long records, record_bytes, warm, done;
    double lag, begin; /* seconds; `begin` is 0 until the window opens */
};

static volatile sig_atomic_t terminated;

static void on_terminate(int number)
{
    (void)number;
    terminated = 1;
}

static _Noreturn void die(const char *what, const char *why)
{
    (void)fprintf(stderr, "weir_rdkafka_load: %s: %s\n", what, why);
    exit(1);
}

static void must(const char *what, rd_kafka_resp_err_t e)
{
    if (e != RD_KAFKA_RESP_ERR_NO_ERROR) {
        die(what, rd_kafka_err2str(e));
    }
}

static double now(void)
{
    struct timespec t;

    (void)clock_gettime(CLOCK_MONOTONIC, &t);
    return (double)t.tv_sec + (double)t.tv_nsec / 1e9;
}

static void begin_window(struct run *r)
{
    r->begin = now();
    (void)puts("begin");
    (void)fflush(stdout);
}

static void end_window(const struct run *r)
{
    (void)printf("end\n{\"seconds\": %.6f, \"%s_bytes\": %ld}\n", now() - r->begin, r->flow,
                 (r->done - r->warm) * r->record_bytes);
    (void)fflush(stdout);
}

static void count_record(struct run *r)
{
    if (++r->done == r->warm) {
        begin_window(r);
    } else if (r->done == r->records) {
        end_window(r);
    }
}

static void on_delivery(rd_kafka_t *rk, const rd_kafka_message_t *m, void *run)
{
    (void)rk;
    must("delivery", m->err);
    count_record(run);
}

static void set(rd_kafka_conf_t *conf, const char *name, const char *value)
{
    char error[ERROR_BYTES];

    if (rd_kafka_conf_set(conf, name, value, error, sizeof(error)) != RD_KAFKA_CONF_OK) {
        die(name, error);
    }
}

static rd_kafka_t *new_client(struct run *r, rd_kafka_type_t type)
{
    rd_kafka_conf_t *conf = rd_kafka_conf_new();
    char error[ERROR_BYTES];

    set(conf, "bootstrap.servers", r->bootstrap);
    if (type == RD_KAFKA_PRODUCER) {
        rd_kafka_conf_set_opaque(conf, r);
        rd_kafka_conf_set_dr_msg_cb(conf, on_delivery);
    } else {
        set(conf, "group.id", r->group);
        set(conf, "auto.offset.reset", r->start);
    }
    rd_kafka_t *rk = rd_kafka_new(type, conf, error, sizeof(error));
    if (rk == NULL) {
        die("new client", error);
    }
    r->flow = type == RD_KAFKA_PRODUCER ? "produced" : "fetched";
    r->done = 0;
    r->begin = 0;
    return rk;
}

static void produce(struct run *r)
{
    rd_kafka_t *rk = new_client(r, RD_KAFKA_PRODUCER);
    rd_kafka_topic_t *topic = rd_kafka_topic_new(rk, r->topic, NULL);
    char *value = calloc((size_t)r->record_bytes, 1);

    if (topic == NULL || value == NULL) {
        die("producer", "no memory");
    }
    for (long i = 0; i < r->records; i++) {
        while (rd_kafka_produce(topic, RD_KAFKA_PARTITION_UA, 0, value, (size_t)r->record_bytes,
                                NULL, 0, NULL) != 0) {
            if (rd_kafka_last_error() != RD_KAFKA_RESP_ERR__QUEUE_FULL) {
                must("produce", rd_kafka_last_error());
            }
            (void)rd_kafka_poll(rk, 1);
        }
        if (i % POLL_EVERY == 0) {
            (void)rd_kafka_poll(rk, 0);
        }
    }
    must("flush", rd_kafka_flush(rk, PATIENCE_MS));
    rd_kafka_topic_destroy(topic);
    rd_kafka_destroy(rk);
    free(value);
}

static bool has_partitions(rd_kafka_t *rk)
{
    rd_kafka_topic_partition_list_t *partitions;

    must("assignment", rd_kafka_assignment(rk, &partitions));
    bool any = partitions->cnt > 0;
    rd_kafka_topic_partition_list_destroy(partitions);
    return any;
}

/* The last record of an open-loop batch ends with its due time (load_producer.h). Other records end with 0. */
static void wait_for_lag(const struct run *r, const rd_kafka_message_t *m)
{
    uint64_t due_us;

    if (r->lag > 0 && m->len >= sizeof(due_us)) {
        memcpy(&due_us, (const char *)m->payload + m->len - sizeof(due_us), sizeof(due_us));
        while (due_us > 0 && !terminated && now() < (double)due_us / 1e6 + r->lag) {
            (void)nanosleep(&(struct timespec){.tv_nsec = PAUSE_NS}, NULL);
        }
    }
}

static void take_records(struct run *r, rd_kafka_t *rk)
{
    for (int idle_ms = 0; r->done < r->records && !terminated;) {
        rd_kafka_message_t *m = rd_kafka_consumer_poll(rk, POLL_MS);

        if (r->warm == 0 && r->begin == 0 && has_partitions(rk)) {
            begin_window(r);
        }
        idle_ms = m == NULL ? idle_ms + POLL_MS : 0;
        must("consume",
             idle_ms > PATIENCE_MS ? RD_KAFKA_RESP_ERR__TIMED_OUT : RD_KAFKA_RESP_ERR_NO_ERROR);
        if (m == NULL) {
            continue;
        }
        must("consume", m->err);
        if ((long)m->len == r->record_bytes) { /* skip the records written by load_probe() */
            wait_for_lag(r, m);
            count_record(r);
        }
        rd_kafka_message_destroy(m);
    }
    if (r->done < r->records) {
        end_window(r);
    }
}

static void consume(struct run *r)
{
    rd_kafka_t *rk = new_client(r, RD_KAFKA_CONSUMER);
    rd_kafka_topic_partition_list_t *topics = rd_kafka_topic_partition_list_new(1);

    (void)rd_kafka_topic_partition_list_add(topics, r->topic, RD_KAFKA_PARTITION_UA);
    must("consumer", rd_kafka_poll_set_consumer(rk));
    must("subscribe", rd_kafka_subscribe(rk, topics));
    take_records(r, rk);
    must("close", rd_kafka_consumer_close(rk));
    rd_kafka_topic_partition_list_destroy(topics);
    rd_kafka_destroy(rk);
}

int main(int argc, char **argv)
{
    if (argc != 5 && argc != 8) {
        die("usage", "BOOTSTRAP TOPIC RECORDS RECORD_BYTES [GROUP earliest|latest LAG_MS]");
    }
    struct run r = {.bootstrap = argv[1],
                    .topic = argv[2],
                    .group = argc == 8 ? argv[5] : argv[2],
                    .start = argc == 8 ? argv[6] : "earliest",
                    .records = strtol(argv[3], NULL, 10),
                    .record_bytes = strtol(argv[4], NULL, 10)};
    if (r.records < WARM_DIVISOR || r.record_bytes < 1) {
        die("usage", "RECORDS must be at least 4, and RECORD_BYTES at least 1");
    }
    if (argc == 8) {
        r.lag = strtod(argv[7], NULL) / 1000;
        (void)signal(SIGTERM, on_terminate);
    } else {
        r.warm = r.records / WARM_DIVISOR;
        produce(&r);
    }
    consume(&r);
    return 0;
}
