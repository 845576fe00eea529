# tests/groups/module.cmake: weir_groups: coordinators above a log in memory (README.md).
#
# The coordinator's own files are compiled once more: linking the broker would bring its host along.
file(GLOB groups_tests CONFIGURE_DEPENDS ${CMAKE_SOURCE_DIR}/tests/groups/*.c)
file(GLOB_RECURSE groups_tested CONFIGURE_DEPENDS ${CMAKE_SOURCE_DIR}/broker/coordinators/groups/*.c
    ${CMAKE_SOURCE_DIR}/broker/coordinators/transactions/txn*.c)
set(groups_used coordinators/coordinator core/memory_reserve core/metrics security/acl_index security/authorizer security/forwarding_groups)
list(TRANSFORM groups_used PREPEND ${CMAKE_SOURCE_DIR}/broker/)
list(TRANSFORM groups_used APPEND .c)
add_executable(weir_groups ${groups_tests} ${groups_tested} ${groups_used})
target_include_directories(weir_groups PRIVATE ${CMAKE_SOURCE_DIR})
target_link_libraries(weir_groups PRIVATE weir_harness weir_image weir_protocol weir_base PkgConfig::PCRE2)
