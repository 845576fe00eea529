# One target per module; the link graph is the layering (README.md draws it). A module sees only what it
# links, and tools/tidy.py refuses an #include against the arrows.
#
#   cmake -B build/debug -G Ninja -DWEIR_SANITIZE=address,undefined -DWEIR_TEST_HOOKS=ON
cmake_minimum_required(VERSION 3.25)
project(weir LANGUAGES C)

set(WEIR_SANITIZE "" CACHE STRING "address,undefined or thread; empty for none")
option(WEIR_TEST_HOOKS "slow assertions and fault hooks" OFF)
option(WEIR_UBSAN_MESSAGES "reports of undefined behavior also give its kind and the values; slower" OFF)
option(WEIR_FUZZ "build the libFuzzer targets (clang only)" OFF)
option(WEIR_TESTS "build the tests" ON)
option(WEIR_WERROR "treat warnings as errors; off in a release build, which a newer compiler must not break" ${WEIR_TESTS})
option(WEIR_CURL "HTTP requests with libcurl: S3, OAuth endpoints, weir share push" ON)
option(WEIR_KERBEROS "the SASL mechanism GSSAPI with MIT Kerberos" ON)

if(NOT CMAKE_BUILD_TYPE)
  set(CMAKE_BUILD_TYPE RelWithDebInfo CACHE STRING "" FORCE)
endif()
set(CMAKE_C_STANDARD 17)
set(CMAKE_C_EXTENSIONS ON)
set(CMAKE_EXPORT_COMPILE_COMMANDS ON)
set(CMAKE_C_FLAGS_RELWITHDEBINFO "-O2 -g") # CMake's default adds -DNDEBUG
if(CMAKE_C_FLAGS MATCHES "(^| )-g[01]( |$)") # a later -g would override this level from CFLAGS
  set(CMAKE_C_FLAGS_RELWITHDEBINFO "-O2")
endif()
set(CMAKE_POSITION_INDEPENDENT_CODE ON)

add_compile_options(
  -Wall -Wextra -Wshadow -Wconversion -Wstrict-prototypes -Wmissing-prototypes
  -Wold-style-definition -Wpointer-arith -Wwrite-strings -Wcast-qual -Wvla -Walloca -Wformat=2 -Wundef
  -Wimplicit-fallthrough -Wswitch-enum -Wnull-dereference -Wframe-larger-than=16384
  -Wno-format-zero-length # log_info("started", "")
  -fmacro-prefix-map=${CMAKE_SOURCE_DIR}/= # breadcrumbs and assertions name files from here
  -fno-common -fno-omit-frame-pointer -fno-strict-aliasing -fstack-protector-strong)
add_compile_options(
  "$<$<C_COMPILER_ID:GNU>:-Wlogical-op;-Wduplicated-cond;-Wduplicated-branches;-Wcast-align=strict>"
  "$<$<C_COMPILER_ID:Clang>:-Wcomma;-Wassign-enum;-Wconditional-uninitialized>")
if(WEIR_WERROR)
  add_compile_options(-Werror)
endif()
add_compile_definitions(_GNU_SOURCE)
if(WEIR_SANITIZE)
  # -O1 -g1 halves the compile time, and reports still have files and lines.
  add_compile_options(-O1 -g1 -fsanitize=${WEIR_SANITIZE} -fno-sanitize-recover=all)
  add_link_options(-fsanitize=${WEIR_SANITIZE})
  include(CheckLinkerFlag)
  check_linker_flag(C -fuse-ld=gold HAVE_GOLD)
  if(HAVE_GOLD AND CMAKE_C_COMPILER_ID STREQUAL "GNU") # faster for the many test programs
    add_link_options(-fuse-ld=gold)
  endif()
  if(WEIR_SANITIZE MATCHES "address" AND NOT WEIR_FUZZ)
    add_library(sanitizer_options OBJECT tests/harness/sanitizer_options.c)
    link_libraries(sanitizer_options)
    # The checks are the same, and AddressSanitizer reports the trap with its stack. The messages need 20 MB of data and
    # relocations, which every process loads, registers and scans for leaks.
    if(NOT WEIR_UBSAN_MESSAGES)
      add_compile_options(-fsanitize-undefined-trap-on-error)
      add_link_options(-fsanitize-undefined-trap-on-error)
    endif()
  endif()
else()
  # Some compilers predefine _FORTIFY_SOURCE, and redefining it is a warning.
  add_compile_options(-U_FORTIFY_SOURCE -D_FORTIFY_SOURCE=2 -fstack-clash-protection)
  add_link_options(-Wl,-z,relro,-z,now)
endif()
if(WEIR_TEST_HOOKS)
  add_compile_definitions(TEST_HOOKS)
  add_compile_options(-ftrivial-auto-var-init=pattern)
endif()
if(WEIR_FUZZ)
  add_compile_options(-fsanitize=fuzzer-no-link)
endif()

find_package(Threads REQUIRED)
find_package(Python3 REQUIRED COMPONENTS Interpreter)

# weir_module(NAME LINKS...): every .c file in the folder NAME, seen by others through its headers. An
# #include against the arrows fails the build before anything is compiled.
function(weir_module name)
  file(GLOB_RECURSE sources RELATIVE ${CMAKE_SOURCE_DIR} CONFIGURE_DEPENDS ${name}/*.c)
  file(GLOB_RECURSE headers RELATIVE ${CMAKE_SOURCE_DIR} CONFIGURE_DEPENDS ${name}/*.h)
  set(checked ${CMAKE_BINARY_DIR}/${name}.includes)
  add_custom_command(
    OUTPUT ${checked}
    COMMAND Python3::Interpreter tools/tidy.py --includes ${sources} ${headers}
    COMMAND ${CMAKE_COMMAND} -E touch ${checked}
    DEPENDS ${sources} ${headers} tools/tidy.py
    WORKING_DIRECTORY ${CMAKE_SOURCE_DIR}
    COMMENT "${name}: include directions")
  add_library(weir_${name} STATIC ${sources} ${checked})
  target_include_directories(weir_${name} PUBLIC ${CMAKE_SOURCE_DIR})
  target_link_libraries(weir_${name} PUBLIC ${ARGN})
endfunction()

find_package(OpenSSL 3.0 REQUIRED)
weir_module(base Threads::Threads OpenSSL::SSL ${CMAKE_DL_LIBS})
# libcurl and Kerberos are loaded on first use, so only their headers are needed here.
foreach(library CURL KERBEROS)
  if(WEIR_${library})
    target_compile_definitions(weir_base PRIVATE WITH_${library})
  endif()
endforeach()
foreach(module protocol raft storage broker tools tests)
  if(EXISTS ${CMAKE_SOURCE_DIR}/${module}/module.cmake)
    include(${module}/module.cmake)
  endif()
endforeach()
