# tests/data/module.cmake: weir_data: the data path of the broker above a log in memory (README.md).
#
# The broker's own files are compiled once more: linking its library would bring the real log along.
file(GLOB data_tests CONFIGURE_DEPENDS ${CMAKE_SOURCE_DIR}/tests/data/*.c)
set(data_tested core/fetch_memory core/memory_held core/request replica/replica replica/room_queue
    partition/append partition/fetch_part partition/fetch_session partition/fetch_wait partition/machine partition/marker partition/marker_call
    partition/partition_read partition/remote_log partition/remote_cache partition/remote_download partition/remote_memory partition/remote_search
    security/quota_buckets ../storage/remote_object
    partition/mirror_access image/cluster_links
    partition/in_sync partition/partition partition/partition_doubles partition/trim partition/maintenance
    handlers/delete_records handlers/fetch handlers/list_offsets handlers/offset_for_leader_epoch handlers/produce
    coordinators/transactions/marker_sender
    image/config_view image/topic_config image/image image/image_tree
    image/cluster_view image/own_endpoints image/leaders image/broker_loads
    image/schema_store image/validation_settings
    image/image_records image/internal_topics security/access security/acl_index security/authorizer partition/partition_observer partition/traffic core/metrics)
list(TRANSFORM data_tested PREPEND ${CMAKE_SOURCE_DIR}/broker/)
list(TRANSFORM data_tested APPEND .c)
file(GLOB data_folders CONFIGURE_DEPENDS ${CMAKE_SOURCE_DIR}/broker/config/*.c ${CMAKE_SOURCE_DIR}/storage/producers/*.c)
add_executable(weir_data ${data_tests} ${data_tested} ${data_folders})
target_include_directories(weir_data PRIVATE ${CMAKE_SOURCE_DIR})
target_link_libraries(weir_data PRIVATE weir_harness weir_protocol weir_base)
target_sources(weir_data PRIVATE ${schema_out}/schema/dispatch.h) # made for the broker
