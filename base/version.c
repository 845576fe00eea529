/* base/version.c: the version without a commit, for test programs, which a new commit then does not link again.
 *
 * The `weir` program overrides this definition with the one that tools/version.cmake generates.
 */
#include "base/version.h"

__attribute__((weak)) const char weir_version[] = WEIR_VERSION;
