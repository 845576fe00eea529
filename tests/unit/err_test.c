/* tests/unit/err_test.c: the cause that is shown for an error is never that of another error. */
#include "base/err.h"
#include "base/timer_wheel.h"
#include "tests/harness/test.h"

static bool says(const char *text, const char *part)
{
    return strstr(text, part) != NULL;
}

TEST(a_bare_code_does_not_borrow_the_cause_of_another_error)
{
    CHECK_ERR(fail(ERR_CLOSED, "the peer closed the connection"), ERR_CLOSED);
    CHECK(says(err_cause(ERR_CLOSED), "the peer closed the connection"));
    CHECK(strcmp(err_cause(ERR_NOSPACE), err_text(ERR_NOSPACE)) == 0);
    CHECK_ERR(fail(ERR_MALFORMED, "bad checksum"), ERR_MALFORMED);
    CHECK(says(err_cause(ERR_CORRUPT), "bad checksum"));
}

static void fail_to_write(struct timer *t)
{
    (void)t;
    CHECK_ERR(fail(ERR_IO, "write to a.log"), ERR_IO);
}

static void look_for_a_cause(struct timer *t)
{
    (void)t;
    CHECK(strcmp(err_cause(ERR_IO), err_text(ERR_IO)) == 0);
    CHECK(err_crumb()[0] == 0 && err_reason()[0] == 0);
    CHECK(says(err_crumb_at(0), "a.log")); /* crash reports still have the earlier cause */
}

TEST(a_cause_does_not_outlive_its_event)
{
    struct timer first = {.fire = fail_to_write}, second = {.fire = look_for_a_cause};
    struct timer_wheel *wheel = ARENA_NEW(arena, struct timer_wheel);

    timer_wheel_init(wheel, 0);
    timer_wheel_add(wheel, &first, US_PER_MS);
    CHECK_EQ(timer_wheel_run(wheel, US_PER_MS, 1), 1);
    timer_wheel_add(wheel, &second, US_PER_S);
    CHECK_EQ(timer_wheel_run(wheel, US_PER_S, 1), 1);
}

TEST(a_cause_from_another_thread_is_restored_with_its_code)
{
    CHECK_ERR(fail(ERR_IO, "write to a.log"), ERR_IO);
    err_cause_restore(ERR_IO, "read from b.log");
    CHECK(strcmp(err_cause(ERR_IO), "read from b.log") == 0);
    CHECK(strcmp(err_cause(ERR_LIMIT), err_text(ERR_LIMIT)) == 0);
}
