# tests/bench/module.cmake: the load generators behind `tools/dev bench`.
foreach(load group record queue sqs streams)
  add_executable(weir_${load}_load tests/bench/${load}_load.c tests/bench/load_link.c)
  target_include_directories(weir_${load}_load PRIVATE ${CMAKE_SOURCE_DIR})
  target_link_libraries(weir_${load}_load PRIVATE weir_protocol weir_base)
endforeach()
foreach(part probe producer reader topic window)
  target_sources(weir_record_load PRIVATE tests/bench/load_${part}.c)
endforeach()
target_sources(weir_sqs_load PRIVATE tests/bench/load_window.c)

pkg_check_modules(RDKAFKA IMPORTED_TARGET rdkafka)
if(RDKAFKA_FOUND)
  add_executable(weir_rdkafka_load tests/bench/rdkafka_load.c)
  target_link_libraries(weir_rdkafka_load PRIVATE PkgConfig::RDKAFKA)
endif()

# These need no broker process.
foreach(name acl planner)
  add_executable(weir_${name}_bench ${CMAKE_SOURCE_DIR}/tests/bench/${name}_bench.c)
  target_include_directories(weir_${name}_bench PRIVATE ${CMAKE_SOURCE_DIR})
  target_link_libraries(weir_${name}_bench PRIVATE weir_broker)
endforeach()
