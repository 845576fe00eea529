# tests/bench/module.cmake: the loads behind `tools/dev bench groups`, `produce` and `queues`.
foreach(load group produce queue)
  add_executable(weir_${load}_load ${CMAKE_SOURCE_DIR}/tests/bench/${load}_load.c ${CMAKE_SOURCE_DIR}/tests/bench/load_link.c)
  target_include_directories(weir_${load}_load PRIVATE ${CMAKE_SOURCE_DIR})
  target_link_libraries(weir_${load}_load PRIVATE weir_protocol weir_base)
endforeach()

# weir_acl_bench needs no broker process.
add_executable(weir_acl_bench ${CMAKE_SOURCE_DIR}/tests/bench/acl_bench.c)
target_include_directories(weir_acl_bench PRIVATE ${CMAKE_SOURCE_DIR})
target_link_libraries(weir_acl_bench PRIVATE weir_broker)
