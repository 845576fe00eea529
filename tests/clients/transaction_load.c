/* tests/clients/transaction_load.c: producers that commit transactions back to back (tools/bench/transactions.py).
 *
 *     weir_transaction_load BOOTSTRAP TOPIC PRODUCERS RECORDS SECONDS
 *
 * Each producer has its own thread and transactional id, and commits RECORDS records of 100 bytes per transaction. The first
 * two seconds are warm-up. Prints the number of commits and the 99th percentile latency as JSON.
 */
#include <librdkafka/rdkafka.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

enum {
    RECORD_BYTES = 100,
    WARM_S = 2,
    PRODUCERS_MAX = 256,
    ERROR_BYTES = 512,
    SAMPLES_MAX = 1 << 20
};

struct load {
    const char *bootstrap, *topic;
    long records;
    double seconds, begin;
    atomic_int count;
    float ms[SAMPLES_MAX];
};

struct producer {
    struct load *load;
    int number;
    pthread_t thread;
};

static double now(void)
{
    struct timespec t;

    clock_gettime(CLOCK_MONOTONIC, &t);
    return (double)t.tv_sec + (double)t.tv_nsec / 1e9;
}

static void must(rd_kafka_error_t *e, const char *what)
{
    if (e != NULL) {
        fprintf(stderr, "weir_transaction_load: %s: %s\n", what, rd_kafka_error_string(e));
        exit(1);
    }
}

static rd_kafka_t *new_producer(const struct producer *p)
{
    rd_kafka_conf_t *conf = rd_kafka_conf_new();
    char id[64], error[ERROR_BYTES];

    (void)snprintf(id, sizeof(id), "load-%d", p->number);
    const char *settings[][2] = {
        {"bootstrap.servers", p->load->bootstrap}, {"transactional.id", id}, {"linger.ms", "0"}};
    for (size_t i = 0; i < sizeof(settings) / sizeof(settings[0]); i++) {
        if (rd_kafka_conf_set(conf, settings[i][0], settings[i][1], error, sizeof(error)) !=
            RD_KAFKA_CONF_OK) {
            fprintf(stderr, "weir_transaction_load: %s\n", error);
            exit(1);
        }
    }
    rd_kafka_t *rk = rd_kafka_new(RD_KAFKA_PRODUCER, conf, error, sizeof(error));
    if (rk == NULL) {
        fprintf(stderr, "weir_transaction_load: %s\n", error);
        exit(1);
    }
    return rk;
}

static void transact(rd_kafka_t *rk, const struct load *l)
{
    char value[RECORD_BYTES];

    memset(value, 'x', sizeof(value));
    must(rd_kafka_begin_transaction(rk), "begin");
    for (long i = 0; i < l->records; i++) {
        rd_kafka_resp_err_t e = rd_kafka_producev(
            rk, RD_KAFKA_V_TOPIC(l->topic), RD_KAFKA_V_VALUE(value, sizeof(value)),
            RD_KAFKA_V_MSGFLAGS(RD_KAFKA_MSG_F_COPY), RD_KAFKA_V_END);
        if (e != RD_KAFKA_RESP_ERR_NO_ERROR) {
            fprintf(stderr, "weir_transaction_load: send: %s\n", rd_kafka_err2str(e));
            exit(1);
        }
    }
    must(rd_kafka_commit_transaction(rk, -1), "commit");
}

static void *run(void *of)
{
    struct producer *p = of;
    struct load *l = p->load;
    rd_kafka_t *rk = new_producer(p);
    double end = l->begin + WARM_S + l->seconds;

    must(rd_kafka_init_transactions(rk, -1), "init");
    for (double from = now(); from < end;) {
        transact(rk, l);
        double to = now();
        if (from >= l->begin + WARM_S && to <= end) {
            int at = atomic_fetch_add(&l->count, 1);
            if (at < SAMPLES_MAX) {
                l->ms[at] = (float)((to - from) * 1e3);
            }
        }
        from = to;
    }
    rd_kafka_destroy(rk);
    return NULL;
}

static int compare(const void *a, const void *b)
{
    float x = *(const float *)a, y = *(const float *)b;

    return (x > y) - (x < y);
}

int main(int argc, char **argv)
{
    static struct load l;
    static struct producer producers[PRODUCERS_MAX];

    if (argc != 6) {
        fprintf(stderr, "usage: weir_transaction_load BOOTSTRAP TOPIC PRODUCERS RECORDS SECONDS\n");
        return 2;
    }
    int count = (int)strtol(argv[3], NULL, 10);
    count = count < 1 ? 1 : count > PRODUCERS_MAX ? PRODUCERS_MAX : count;
    l = (struct load){.bootstrap = argv[1],
                      .topic = argv[2],
                      .records = strtol(argv[4], NULL, 10),
                      .seconds = strtod(argv[5], NULL),
                      .begin = now()};
    for (int i = 0; i < count; i++) {
        producers[i] = (struct producer){.load = &l, .number = i};
        if (pthread_create(&producers[i].thread, NULL, run, &producers[i]) != 0) {
            fprintf(stderr, "weir_transaction_load: no thread\n");
            return 1;
        }
    }
    for (int i = 0; i < count; i++) {
        pthread_join(producers[i].thread, NULL);
    }
    int samples = l.count < SAMPLES_MAX ? l.count : SAMPLES_MAX;
    qsort(l.ms, (size_t)samples, sizeof(l.ms[0]), compare);
    printf("{\"transactions_per_s\": %.1f, \"p99_ms\": %.1f}\n", l.count / l.seconds,
           samples == 0 ? 0.0 : (double)l.ms[samples - 1 - samples / 100]);
    return 0;
}
