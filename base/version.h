/* base/version.h: the version of this program. */
#pragma once

/* The release and its commit, such as "0.3.0+1a2b3c4". Test programs, and builds whose commit is unknown, have only the release. */
extern const char weir_version[];
