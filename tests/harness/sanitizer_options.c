/* tests/harness/sanitizer_options.c: the defaults of every program that is built with AddressSanitizer.
 *
 * WHY      A test that is started by hand behaves as it does under the runner. ASAN_OPTIONS overrides these.
 */

const char *__asan_default_options(void);

const char *__asan_default_options(void)
{
    return "quarantine_size_mb=16" /* with more freed memory kept, each allocation is a page fault */
           ":handle_sigill=1:handle_sigtrap=1"; /* undefined behavior traps, on x86 and on ARM */
}
