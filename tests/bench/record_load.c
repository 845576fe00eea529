/* tests/bench/record_load.c: `weir_record_load` produces and fetches records, on one broker or a cluster.
 *
 * This file has the options, and runs the producers and readers through warm-up, measurement and drain. The drain ends when every
 * batch is acknowledged and every reader at the tail has it. load_window.h describes the output.
 */
#include "base/mem.h"
#include "tests/bench/load_probe.h"
#include "tests/bench/load_producer.h"
#include "tests/bench/load_reader.h"

#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/prctl.h>

static const char usage[] =
    "usage: weir_record_load BROKERS MODE [TOPIC] [NAME=NUMBER]...\n"
    "\n"
    "BROKERS is the advertised HOST:PORT of every running broker, separated by commas. Modes:\n"
    "  produce TOPIC   send batches with acks=all\n"
    "  fetch TOPIC     read the topic from its start, again and again\n"
    "  scan TOPIC      read the topic once\n"
    "  probe           write a record to every partition of every topic; exit with status 3 after "
    "`seconds`\n"
    "\n"
    "  connections=1   raised to the number of leaders\n"
    "  warm=0          seconds before the measurement\n"
    "  seconds=60      length of the measurement; SIGTERM ends it early\n"
    "  tls_port=0      a single broker's TLS port, for the measured connections\n"
    "For produce:\n"
    "  record=1000     bytes per record\n"
    "  batch=0         bytes per batch at most; a batch has at least one record\n"
    "  depth=1         requests in flight per connection at most\n"
    "  rate=0          batches per second (open loop); 0 sends as fast as the broker responds\n"
    "  readers=0       consumers that each read every partition at the tail\n"
    "  gb=1000         gigabytes after which the run ends early";

enum { US_PER_SECOND = 1000 * 1000, PATIENCE_US = 120 * US_PER_SECOND, EXIT_TIMED_OUT = 3 };

struct options {
    double connections, warm, seconds, record, batch, depth, rate, readers, gb, tls_port;
};

struct run {
    struct load load; /* first, so that a callback finds the run */
    struct options options;
    struct load_topic topic;
    struct load_window window;
    struct load_production production;
    struct buf batch;
    struct load_producer *producers;
    struct load_reader *readers;
    int producer_count, reader_count, connected;
};

static volatile sig_atomic_t terminated;

static void on_terminate(int number)
{
    (void)number;
    terminated = 1;
}

static void set_option(struct options *o, const char *word)
{
    const struct {
        const char *prefix;
        double *value, min, max;
    } known[] = {{"connections=", &o->connections, 1, LOAD_LINKS_MAX},
                 {"warm=", &o->warm, 0, 1e6},
                 {"seconds=", &o->seconds, 1e-3, 1e6},
                 {"record=", &o->record, LOAD_STAMP_BYTES, 1e7},
                 {"batch=", &o->batch, 0, 1e7},
                 {"depth=", &o->depth, 1, 1e5},
                 {"rate=", &o->rate, 0, 1e6},
                 {"readers=", &o->readers, 0, 1000},
                 {"tls_port=", &o->tls_port, 0, UINT16_MAX},
                 {"gb=", &o->gb, 1e-6, 1e6}};

    for (size_t i = 0; i < COUNT_OF(known); i++) {
        if (bytes_starts_with(bytes_of(word), bytes_of(known[i].prefix))) {
            const char *text = word + strlen(known[i].prefix);
            char *end;
            double value = strtod(text, &end);

            if (end == text || *end != '\0' || !(value >= known[i].min && value <= known[i].max)) {
                load_fail("%s: expected a number from %g to %g", word, known[i].min, known[i].max);
            }
            *known[i].value = value;
            return;
        }
    }
    load_fail("unknown option %s\n%s", word, usage);
}

static void on_connected(struct load_link *l)
{
    struct run *r = (struct run *)l->load;

    r->load.stop = ++r->connected == r->load.count;
}

static void on_response(struct load_link *l, int16_t api, const void *response)
{
    if (api == API_PRODUCE) {
        load_producer_on_response(l->state, response);
        (void)load_producer_send(l->state);
    } else {
        load_reader_on_response(l->state, response);
        load_reader_send(l->state);
    }
}

static void on_drained(struct load_link *l)
{
    if (l->api == API_PRODUCE) {
        (void)load_producer_send(l->state);
    }
}

/* No request of a producer is in flight, and the readers have all that was produced. */
static bool is_drained(const struct run *r)
{
    for (int i = 0; i < r->producer_count; i++) {
        if (r->producers[i].link->in_flight > 0) {
            return false;
        }
    }
    for (int i = 0; i < r->reader_count && r->producer_count > 0; i++) {
        if (!load_reader_has_reached(&r->readers[i], r->production.end_offsets)) {
            return false;
        }
    }
    return true;
}

static bool is_scanned(const struct run *r)
{
    for (int i = 0; i < r->reader_count; i++) {
        if (r->readers[i].partitions.len > 0) {
            return false;
        }
    }
    return r->reader_count > 0;
}

static uint64_t tick(struct load *l)
{
    struct run *r = (struct run *)l;
    uint64_t next_us = UINT64_MAX;

    load_window_advance(&r->window, env_now_us(l->env), terminated || is_scanned(r));
    for (int i = 0; i < r->producer_count; i++) {
        uint64_t due_us = load_producer_send(&r->producers[i]);

        next_us = MIN(next_us, due_us);
    }
    l->stop = r->window.phase == LOAD_DRAIN && is_drained(r);
    uint64_t now_us = env_now_us(l->env);
    return next_us > now_us ? next_us - now_us : 0;
}

static void add_producers(struct run *r, int count)
{
    const struct options *o = &r->options;

    load_batch_build(&r->batch, env_wall_ms(r->load.env), (size_t)o->record, (size_t)o->batch);
    r->production = (struct load_production){
        .topic = &r->topic,
        .window = &r->window,
        .batch = buf_view(&r->batch),
        .depth = (int)o->depth,
        .connections = count,
        .rate = (uint64_t)o->rate,
        .end_offsets = load_alloc((size_t)r->topic.partition_count, sizeof(int64_t))};
    r->producers = load_alloc((size_t)count, sizeof(*r->producers));
    r->production.producers = r->producers;
    r->producer_count = count;
    for (int i = 0; i < count; i++) {
        load_producer_init(&r->producers[i], &r->load, &r->production, i);
    }
}

/* Adds `connections` readers that together read the topic once. */
static void add_consumer(struct run *r, int connections, enum load_reading reading)
{
    for (int i = 0; i < connections; i++) {
        struct load_reader *reader = &r->readers[r->reader_count++];

        *reader =
            (struct load_reader){.topic = &r->topic, .window = &r->window, .reading = reading};
        load_reader_init(reader, &r->load, load_topic_share(&r->topic, i, connections));
    }
}

static void connect_all(struct run *r, enum load_reading reading)
{
    int brokers = r->topic.broker_count, connections = MAX((int)r->options.connections, brokers);
    int links = connections + (int)r->options.readers * brokers;

    load_init(&r->load, links);
    if (r->options.tls_port > 0) {
        load_use_tls(&r->load, (uint16_t)r->options.tls_port);
    }
    r->readers = load_alloc((size_t)links, sizeof(*r->readers));
    if (reading == LOAD_READ_TAIL) {
        add_producers(r, connections);
        for (int i = 0; i < (int)r->options.readers; i++) {
            add_consumer(r, brokers, reading);
        }
    } else {
        add_consumer(r, connections, reading);
    }
    if (!load_run(&r->load, r->load.now_us + PATIENCE_US)) {
        load_fail("only %d of %d connections were accepted", r->connected, r->load.count);
    }
}

static void measure(struct run *r)
{
    const struct options *o = &r->options;
    uint64_t now_us = env_now_us(r->load.env);

    load_window_init(&r->window, now_us + (uint64_t)(o->warm * US_PER_SECOND),
                     (uint64_t)(o->seconds * US_PER_SECOND), (uint64_t)(o->gb * 1e9));
    r->production.start_us = now_us;
    r->load.tick = tick;
    for (int i = 0; i < r->reader_count; i++) {
        load_reader_send(&r->readers[i]);
    }
    if (!load_run(&r->load, r->window.end_us + PATIENCE_US)) {
        load_fail("batches are still not acknowledged, or not delivered, %d s after the run",
                  PATIENCE_US / US_PER_SECOND);
    }
    load_window_print(&r->window);
}

static void run_deinit(struct run *r)
{
    for (int i = 0; i < r->producer_count; i++) {
        load_producer_deinit(&r->producers[i]);
    }
    for (int i = 0; i < r->reader_count; i++) {
        load_reader_deinit(&r->readers[i]);
    }
    mem_free(r->producers);
    mem_free(r->readers);
    mem_free(r->production.end_offsets);
    buf_deinit(&r->batch);
    load_window_deinit(&r->window);
    load_topic_deinit(&r->topic);
    load_close(&r->load);
}

static enum load_reading reading_of(const char *mode)
{
    static const char *const modes[] = {
        [LOAD_READ_ONCE] = "scan", [LOAD_READ_REPEAT] = "fetch", [LOAD_READ_TAIL] = "produce"};

    for (size_t i = 0; i < COUNT_OF(modes); i++) {
        if (strcmp(mode, modes[i]) == 0) {
            return (enum load_reading)i;
        }
    }
    load_fail("unknown mode %s\n%s", mode, usage);
}

int main(int argc, char **argv)
{
    struct run r = {
        .load = {.up = on_connected, .answer = on_response, .drained = on_drained},
        .options = {.connections = 1, .seconds = 60, .record = 1000, .depth = 1, .gb = 1000}};
    bool probe = argc >= 3 && strcmp(argv[2], "probe") == 0;

    if (!probe && argc < 4) {
        load_fail("too few arguments\n%s", usage);
    }
    for (int i = probe ? 3 : 4; i < argc; i++) {
        set_option(&r.options, argv[i]);
    }
    if (probe) {
        int count = load_probe(argv[1], NULL, (uint64_t)(r.options.seconds * US_PER_SECOND));

        (void)printf("{\"partitions\": %d}\n", count);
        return count > 0 ? 0 : EXIT_TIMED_OUT;
    }
    enum load_reading reading = reading_of(argv[2]);
    /* The leaders of a new topic may refuse writes for a moment. */
    if (reading == LOAD_READ_TAIL && load_probe(argv[1], argv[3], PATIENCE_US) == 0) {
        load_fail("topic %s does not exist, or does not accept writes at %s", argv[3], argv[1]);
    }
    (void)signal(SIGTERM, on_terminate);
    (void)prctl(PR_SET_TIMERSLACK, 1); /* the default of 50 us would count as latency */
    load_topic_init(&r.topic, argv[1], argv[3]);
    connect_all(&r, reading);
    measure(&r);
    run_deinit(&r);
    return 0;
}
