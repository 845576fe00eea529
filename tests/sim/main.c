/* tests/sim/main.c: weir_sim: runs scenarios by seed.
 *
 *     weir_sim [name part] --seeds FROM COUNT   so many seeds of every scenario whose name holds the text
 *     weir_sim [name part] --seed N [--trace]   one seed, with its hash; --trace tells every event
 *     --profile swarm|calm                      swarm (the default) draws faults from the seed
 *     --with A,B  --without C,D|all             forces what a scenario draws by name (everything/world.h)
 *     --events N  [--except A,B]                a scenario gets no further seed once it has had N events, unless
 *                                               its name contains A or B
 *     --limit SECONDS                           CPU time after which a seed fails (default 120)
 *     --twice                                   runs each seed twice and compares the hashes
 *     -l                                        lists the scenarios
 *
 * WHY      A failing seed must not end the others, whatever way it fails. A child process runs one seed after
 *          the other and says in shared memory where it is; when it dies, that seed has failed, and the
 *          next child goes on behind it.
 * FORMAT   For each failure the message, then "FAILED name seed N" and the command that replays it; the last
 *          lines are "N simulated seconds" and "N passed, N failed". The exit status is 0 if and only if something ran
 *          and nothing failed.
 */
#include "base/arena.h"
#include "tests/sim/scenario.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/time.h>
#include <sys/wait.h>
#include <unistd.h>

enum {
    SEED_SECONDS_MAX = 120,
    FAILURES_SHOWN_MAX = 10,
    ARENA_BYTES_MAX = 1 << 30,
    JOBS_MAX = 64,
    FEW = 10, /* SIM_FEW_SEEDS */
};

struct options {
    const char *name_part, *with, *without, *except;
    uint64_t from, count;
    uint64_t events_max; /* a budget that, unlike CPU time, is the same on every machine */
    long seed_seconds_max;
    bool calm, trace, twice, one, list;
};

/* What the child tells the parent. */
struct progress {
    uint64_t seed;
    uint64_t simulated_us; /* of all seeds that passed */
    uint64_t events;       /* of this scenario's seeds that passed */
    bool finished;         /* all seeds; what fails then is the leak check */
    char drawn[SCENARIO_DRAWN_BYTES];
};

/* What processes that play scenarios side by side have in common. */
struct shared {
    uint64_t next, ran, failed;
    struct progress progress[JOBS_MAX];
};

/* Constructors run before main(), so the list has to be found without one. */
static struct scenario *registered;

void scenario_register(struct scenario *s)
{
    struct scenario **at = &registered;

    while (*at != NULL && strcmp((*at)->name, s->name) < 0) {
        at = &(*at)->next;
    }
    s->next = *at;
    *at = s;
}

_Noreturn void scenario_fail(const char *file, int line, const char *format, ...)
{
    va_list args;

    printf("%s:%d: ", file, line);
    va_start(args, format);
    (void)vprintf(format, args);
    va_end(args);
    printf("\n");
    (void)fflush(stdout);
    _exit(EXIT_FAILURE);
}

/* One world from beginning to end; its hash. */
static uint64_t run_once(const struct scenario *s, const struct options *o, uint64_t seed,
                         struct progress *p)
{
    char *drawn = p->drawn;
    struct sim_profile profile =
        o->calm ? sim_profile_calm() : sim_profile_from_seed(seed, s->with);
    struct arena arena;
    struct scenario_run run = {
        sim_new(seed, &profile), seed, &arena, o->trace, o->with, o->without, drawn};

    drawn[0] = 0;
    arena_init(&arena, ARENA_BYTES_MAX);
    if (o->trace) {
        sim_trace_on(run.sim);
    }
    s->run(&run);
    uint64_t hash = sim_hash(run.sim);
    if (o->one) {
        printf("%s%s", drawn, drawn[0] == 0 ? "" : "\n");
        printf("%s seed %" PRIu64 ": hash %016" PRIx64 ", %" PRIu64 " events, %" PRIu64 " ms\n",
               s->name, seed, hash, sim_event_count(run.sim), sim_now(run.sim) / 1000);
    }
    p->simulated_us += sim_now(run.sim);
    p->events += sim_event_count(run.sim);
    sim_free(run.sim);
    arena_deinit(&arena);
    return hash;
}

static void run_seed(const struct scenario *s, const struct options *o, uint64_t seed,
                     struct progress *p)
{
    /* Processor time: a seed never waits, and a busy machine must not fail it. */
    (void)setitimer(ITIMER_PROF, &(struct itimerval){.it_value.tv_sec = o->seed_seconds_max}, NULL);
    uint64_t hash = run_once(s, o, seed, p);
    if (o->twice && run_once(s, o, seed, p) != hash) {
        scenario_fail(s->name, 0, "the same seed gave two histories");
    }
}

/* Runs seeds from `from` on in a child; true when all passed. */
static bool run_child(const struct scenario *s, const struct options *o, uint64_t from,
                      struct progress *shared)
{
    int status = 0;

    (void)fflush(stdout);
    pid_t child = fork();
    ASSERT(child >= 0);
    if (child == 0) {
        for (uint64_t seed = from; seed < o->from + o->count && shared->events < o->events_max;
             seed++) {
            shared->seed = seed;
            run_seed(s, o, seed, shared);
        }
        shared->finished = true;
        exit(EXIT_SUCCESS); /* with the leak check */
    }
    ASSERT(waitpid(child, &status, 0) == child);
    if (WIFSIGNALED(status)) {
        printf("%s: ended by signal %d\n", s->name, WTERMSIG(status));
    }
    return WIFEXITED(status) && WEXITSTATUS(status) == 0;
}

static void print_failure(const struct scenario *s, const struct options *o,
                          const struct progress *p)
{
    printf("FAILED %s seed %" PRIu64 "\n", s->name, p->seed);
    if (p->drawn[0] != 0) {
        printf("  drew%s\n", p->drawn);
    }
    printf("  weir_sim %s --seed %" PRIu64 "%s%s%s%s%s --trace\n", s->name, p->seed,
           o->calm ? " --profile calm" : "", o->with[0] != 0 ? " --with " : "", o->with,
           o->without[0] != 0 ? " --without " : "", o->without);
}

/* How many seeds failed. */
static uint64_t run_scenario(const struct scenario *s, const struct options *o,
                             struct progress *shared)
{
    uint64_t failed = 0;

    shared->finished = false;
    shared->events = 0;
    for (uint64_t from = o->from; from < o->from + o->count; from = shared->seed + 1) {
        if (run_child(s, o, from, shared)) {
            return failed;
        }
        failed++;
        if (shared->finished) {
            printf("FAILED %s: a leak in one of the seeds %" PRIu64 " to %" PRIu64 "\n", s->name,
                   from, shared->seed);
            return failed;
        }
        print_failure(s, o, shared);
        if (failed == FAILURES_SHOWN_MAX) {
            printf("%s: the rest of its seeds is left out\n", s->name);
            return failed;
        }
    }
    return failed;
}

/* Takes the words of option i; how many, 0 when it is none. */
static int option_take(struct options *o, int left, char **words)
{
    const char *word = words[0];

    if (strcmp(word, "--seed") == 0 && left > 1) {
        o->from = strtoull(words[1], NULL, 10);
        o->count = 1;
        o->one = true;
        return 2;
    }
    if (strcmp(word, "--seeds") == 0 && left > 2) {
        o->from = strtoull(words[1], NULL, 10);
        o->count = strtoull(words[2], NULL, 10);
        return 3;
    }
    if ((strcmp(word, "--with") == 0 || strcmp(word, "--without") == 0) && left > 1) {
        *(strcmp(word, "--with") == 0 ? &o->with : &o->without) = words[1];
        return 2;
    }
    if (strcmp(word, "--events") == 0 && left > 1) {
        o->events_max = strtoull(words[1], NULL, 10);
        return o->events_max > 0 ? 2 : 0;
    }
    if (strcmp(word, "--limit") == 0 && left > 1) {
        o->seed_seconds_max = strtol(words[1], NULL, 10);
        return o->seed_seconds_max > 0 ? 2 : 0;
    }
    if (strcmp(word, "--except") == 0 && left > 1) {
        o->except = words[1];
        return 2;
    }
    if (strcmp(word, "--profile") == 0 && left > 1) {
        o->calm = strcmp(words[1], "calm") == 0;
        return o->calm || strcmp(words[1], "swarm") == 0 ? 2 : 0;
    }
    o->trace = o->trace || strcmp(word, "--trace") == 0;
    o->twice = o->twice || strcmp(word, "--twice") == 0;
    o->list = o->list || strcmp(word, "-l") == 0;
    if (word[0] != '-') {
        o->name_part = word;
        return 1;
    }
    return strcmp(word, "--trace") == 0 || strcmp(word, "--twice") == 0 || strcmp(word, "-l") == 0;
}

/* NULL: there are not so many whose name holds the text. */
static const struct scenario *scenario_at(const struct options *o, uint64_t at)
{
    for (const struct scenario *s = registered; s != NULL; s = s->next) {
        if (strstr(s->name, o->name_part) != NULL && at-- == 0) {
            return s;
        }
    }
    return NULL;
}

/* `parts` is a comma-separated list. */
static bool contains_any(const char *name, const char *parts)
{
    while (*parts != '\0') {
        size_t len = strcspn(parts, ",");

        if (len > 0 && memmem(name, strlen(name), parts, len) != NULL) {
            return true;
        }
        parts += len + (parts[len] == ',');
    }
    return false;
}

/* Takes one scenario after the other until none is left. */
static void work(const struct options *o, struct shared *all, struct progress *own)
{
    const struct scenario *s;

    while ((s = scenario_at(o, __atomic_fetch_add(&all->next, 1, __ATOMIC_RELAXED))) != NULL) {
        struct options now = *o;

        if (o->name_part[0] == '\0' && (s->with & SIM_FEW_SEEDS) != 0) {
            now.count = MAX(o->count / FEW, 1);
        }
        if (contains_any(s->name, o->except)) {
            now.events_max = UINT64_MAX;
        }
        own->seed = now.from - 1;
        uint64_t failed = run_scenario(s, &now, own);
        __atomic_fetch_add(&all->ran, own->seed + 1 - now.from, __ATOMIC_RELAXED);
        __atomic_fetch_add(&all->failed, failed, __ATOMIC_RELAXED);
    }
}

/* All scenarios are shared out among as many processes as there are processors. */
static bool run_all(const struct options *o, struct shared *all)
{
    long jobs = o->name_part[0] == '\0' ? sysconf(_SC_NPROCESSORS_ONLN) : 1;
    bool good = true;
    int status = 0;

    for (long i = 1; i < MIN(jobs, (long)JOBS_MAX); i++) {
        pid_t child = fork();
        ASSERT(child >= 0);
        if (child == 0) {
            work(o, all, &all->progress[i]);
            exit(EXIT_SUCCESS);
        }
    }
    work(o, all, &all->progress[0]);
    while (wait(&status) > 0) {
        good = good && WIFEXITED(status) && WEXITSTATUS(status) == 0;
    }
    return good;
}

int main(int argc, char **argv)
{
    struct options o = {.name_part = "",
                        .with = "",
                        .without = "",
                        .except = "",
                        .from = 1,
                        .count = 100,
                        .seed_seconds_max = SEED_SECONDS_MAX,
                        .events_max = UINT64_MAX};

    for (int i = 1; i < argc;) {
        int taken = option_take(&o, argc - i, argv + i);

        if (taken == 0) {
            (void)fprintf(stderr,
                          "usage: weir_sim [name] --seed N | --seeds FROM COUNT"
                          " [--profile swarm|calm] [--with NAMES] [--without NAMES] [--trace] "
                          "[--events N [--except NAMES]] [--limit SECONDS] [--twice] | -l\n");
            return 2;
        }
        i += taken;
    }
    for (const struct scenario *s = registered; o.list && s != NULL; s = s->next) {
        if (strstr(s->name, o.name_part) != NULL) {
            printf("%s\n", s->name);
        }
    }
    if (o.list) {
        return 0;
    }
    struct shared *all =
        mmap(NULL, sizeof(*all), PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    ASSERT(all != MAP_FAILED);
    (void)setvbuf(stdout, NULL, _IOLBF, 0);
    bool good = run_all(&o, all);
    uint64_t simulated_us = 0;
    for (int i = 0; i < JOBS_MAX; i++) {
        simulated_us += all->progress[i].simulated_us;
    }
    printf("%" PRIu64 " simulated seconds\n", simulated_us / 1000000);
    printf("%" PRIu64 " passed, %" PRIu64 " failed\n", all->ran - all->failed, all->failed);
    return all->ran == 0 || all->failed > 0 || !good;
}
