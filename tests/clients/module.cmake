# tests/clients/module.cmake: clients made with Debian's librdkafka: weir_rdkafka, which the scripts here use, and a load of transactions.
find_package(PkgConfig REQUIRED)
pkg_check_modules(RDKAFKA IMPORTED_TARGET rdkafka)
if(RDKAFKA_FOUND)
  add_executable(weir_rdkafka tests/clients/rdkafka_client.c)
  target_link_libraries(weir_rdkafka PRIVATE PkgConfig::RDKAFKA)
  add_executable(weir_transaction_load tests/clients/transaction_load.c)
  target_link_libraries(weir_transaction_load PRIVATE PkgConfig::RDKAFKA)
endif()

add_executable(weir_object_client tests/clients/object_client.c)
target_link_libraries(weir_object_client PRIVATE weir_broker)

# `weir` with allocations that fail: failing_memory.c.
add_executable(weir_failing_memory tools/main.c ${CMAKE_BINARY_DIR}/version.c tests/clients/failing_memory.c)
target_link_libraries(weir_failing_memory PRIVATE weir_tools)
foreach(name mem_alloc mem_zalloc mem_realloc mem_pages mem_table mem_counted_alloc arena_alloc arena_array arena_copy arena_format)
  target_link_options(weir_failing_memory PRIVATE -Wl,--wrap=${name})
endforeach()
