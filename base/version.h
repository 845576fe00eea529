/* base/version.h: the version of this program. */
#pragma once

/* "0.2.0+1a2b3c4": the release and its commit. Test programs, and builds whose source names no commit, have only the release. */
extern const char weir_version[];
