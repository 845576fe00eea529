# cmake -DSOURCE=FOLDER -DVERSION=0.3.0 -DOUTPUT=FILE -P tools/version.cmake: writes the definition of weir_version.
# It runs in every build, and leaves an unchanged file alone, so a new commit recompiles only that file.
cmake_minimum_required(VERSION 3.25)

# Sets `commit` from the first line of a file that matches, unless it is set already.
function(read_commit file pattern)
  if(NOT commit AND EXISTS "${file}")
    file(STRINGS "${file}" line REGEX "${pattern}" LIMIT_COUNT 1)
    set(commit "${line}" PARENT_SCOPE)
  endif()
endfunction()

# A source archive. In a checkout, this file holds a placeholder.
read_commit("${SOURCE}/tools/commit" "^[0-9a-f]+$")

# A checkout. With --git-dir, git cannot mistake an enclosing repository for ours.
if(NOT commit)
  execute_process(COMMAND git "--git-dir=${SOURCE}/.git" rev-parse --verify --quiet HEAD OUTPUT_VARIABLE commit ERROR_QUIET)
endif()

# The container build, which has no git and only the references from .git.
if(NOT commit AND EXISTS "${SOURCE}/.git/HEAD")
  file(STRINGS "${SOURCE}/.git/HEAD" head LIMIT_COUNT 1)
  string(REPLACE "ref: " "" branch "${head}")
  string(REGEX REPLACE "[^A-Za-z0-9/_-]" "." branch_pattern "${branch}")
  read_commit("${SOURCE}/.git/HEAD" "^[0-9a-f]+$")
  read_commit("${SOURCE}/.git/${branch}" "^[0-9a-f]+$")
  read_commit("${SOURCE}/.git/packed-refs" "^[0-9a-f]+ ${branch_pattern}$")
endif()

if(commit)
  string(SUBSTRING "${commit}" 0 7 commit)
  string(APPEND VERSION "+${commit}")
endif()
file(CONFIGURE OUTPUT "${OUTPUT}" CONTENT "#include \"base/version.h\"\nconst char weir_version[] = \"${VERSION}\";\n")
