/* base/version.c: the default version string, without a commit id. Test programs use it, so that a new commit does not relink them.
 *
 * The `weir` program overrides this definition with the one that tools/version.cmake generates.
 */
#include "base/version.h"

__attribute__((weak)) const char weir_version[] = WEIR_VERSION;
