/* tests/bench/load_window.c: phases, counters and percentiles.
 *
 * Every latency is kept and sorted at the end, so percentiles are exact.
 */
#include "tests/bench/load_window.h"

#include "tests/bench/load_link.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

enum { LATENCY_BYTES_MAX = 1 << 30, WARM_BYTES_DIVISOR = 3 };

void load_window_init(struct load_window *w, uint64_t begin_us, uint64_t length_us,
                      uint64_t produced_bytes_max)
{
    *w = (struct load_window){.begin_us = begin_us,
                              .end_us = begin_us + length_us,
                              .length_us = length_us,
                              .produced_bytes_max = produced_bytes_max};
    for (int i = 0; i < LOAD_FLOWS; i++) {
        buf_init(&w->flows[i].latencies_us, LATENCY_BYTES_MAX);
    }
}

void load_window_deinit(struct load_window *w)
{
    for (int i = 0; i < LOAD_FLOWS; i++) {
        buf_deinit(&w->flows[i].latencies_us);
    }
}

static void announce(const char *line)
{
    (void)puts(line);
    (void)fflush(stdout);
}

void load_window_advance(struct load_window *w, uint64_t now_us, bool finish)
{
    if (w->phase == LOAD_WARM &&
        (finish || now_us >= w->begin_us ||
         w->produced_bytes >= w->produced_bytes_max / WARM_BYTES_DIVISOR)) {
        w->phase = LOAD_MEASURE;
        w->begin_us = now_us;
        w->end_us = now_us + w->length_us;
        announce("begin");
    }
    if (w->phase == LOAD_MEASURE &&
        (finish || now_us >= w->end_us || w->produced_bytes >= w->produced_bytes_max)) {
        w->phase = LOAD_DRAIN;
        w->end_us = now_us;
        announce("end");
    }
}

void load_window_count(struct load_window *w, enum load_flow flow, size_t bytes)
{
    w->produced_bytes += flow == LOAD_PRODUCED ? bytes : 0;
    if (w->phase == LOAD_MEASURE) {
        w->flows[flow].batches++;
        w->flows[flow].bytes += bytes;
    }
}

void load_window_time(struct load_window *w, enum load_flow flow, uint64_t start_us,
                      uint64_t now_us)
{
    uint32_t took_us = (uint32_t)(now_us - start_us);

    if (start_us >= w->begin_us && start_us < w->end_us &&
        buf_add(&w->flows[flow].latencies_us,
                (struct bytes){(const uint8_t *)&took_us, sizeof(took_us)}) != OK) {
        load_fail("no memory for more latencies: measure for a shorter time");
    }
}

static int by_size(const void *a, const void *b)
{
    uint32_t x = *(const uint32_t *)a, y = *(const uint32_t *)b;

    return (x > y) - (x < y);
}

static void print_percentiles(const char *flow, struct buf *latencies)
{
    static const struct {
        const char *name;
        size_t per_mille;
    } percentiles[] = {{"p50", 500}, {"p99", 990}, {"p999", 999}, {"max", 1000}};
    uint32_t *took_us = (void *)latencies->at;
    size_t count = latencies->len / sizeof(*took_us);

    if (count == 0) {
        return;
    }
    qsort(took_us, count, sizeof(*took_us), by_size);
    for (size_t i = 0; i < COUNT_OF(percentiles); i++) {
        size_t rank = (count - 1) * percentiles[i].per_mille / 1000;

        (void)printf(", \"%s_%s_ms\": %.3f", flow, percentiles[i].name, took_us[rank] / 1e3);
    }
}

void load_window_print(struct load_window *w)
{
    static const char *const names[LOAD_FLOWS] = {"produced", "fetched", "refused"};

    (void)printf("{\"seconds\": %.6f", (double)(w->end_us - w->begin_us) / 1e6);
    for (int i = 0; i < LOAD_FLOWS; i++) {
        (void)printf(", \"%s_batches\": %" PRIu64 ", \"%s_bytes\": %" PRIu64, names[i],
                     w->flows[i].batches, names[i], w->flows[i].bytes);
        print_percentiles(names[i], &w->flows[i].latencies_us);
    }
    announce("}");
}
