# tests/data/module.cmake: weir_data: the data path of the broker above a log in memory (README.md).
#
# The broker's own files are compiled once more: linking its library would bring the real log along.
file(GLOB data_tests CONFIGURE_DEPENDS ${CMAKE_SOURCE_DIR}/tests/data/*.c)
set(data_tested core/fetch_memory core/memory_held core/memory_reserve core/request replica/replica replica/room_queue
    partition/append partition/fetch_part partition/fetch_session partition/fetch_wait partition/machine partition/machine_load
    partition/marker partition/marker_call
    partition/partition_read partition/remote_log partition/remote_cache partition/remote_download partition/remote_memory partition/remote_search
    security/quota_buckets ../storage/remote_object
    partition/backup_hold partition/copy_guard partition/cursor_owners partition/mirror_access partition/partition_events partition/partition_reconcile
    partition/in_sync partition/partition partition/partition_offsets partition/returned_disk partition/partition_op partition/partition_doubles partition/trim partition/maintenance
    handlers/delete_records handlers/fetch handlers/list_offsets handlers/offset_for_leader_epoch handlers/produce
    coordinators/transactions/marker_sender coordinators/transactions/txn_aborts
    security/access security/acl_index security/authorizer security/forwarding_groups sqs/sqs_sender
    partition/partition_observer partition/transaction_observer partition/tail_watch partition/traffic core/metrics)
list(TRANSFORM data_tested PREPEND ${CMAKE_SOURCE_DIR}/broker/)
list(TRANSFORM data_tested APPEND .c)
file(GLOB data_folders CONFIGURE_DEPENDS ${CMAKE_SOURCE_DIR}/storage/producers/*.c)

# The image and the settings, also for weir_groups. It is an archive, so a program gets only the files that it needs.
file(GLOB image_sources CONFIGURE_DEPENDS ${CMAKE_SOURCE_DIR}/broker/image/*.c ${CMAKE_SOURCE_DIR}/broker/config/*.c)
add_library(weir_image STATIC ${image_sources} ${schema_out}/schema/dispatch.h)
target_include_directories(weir_image PRIVATE ${CMAKE_SOURCE_DIR})
target_link_libraries(weir_image PRIVATE weir_protocol weir_base)

add_executable(weir_data ${data_tests} ${data_tested} ${data_folders})
target_include_directories(weir_data PRIVATE ${CMAKE_SOURCE_DIR})
target_link_libraries(weir_data PRIVATE weir_harness weir_image weir_protocol weir_base)
target_sources(weir_data PRIVATE ${schema_out}/schema/dispatch.h) # made for the broker
