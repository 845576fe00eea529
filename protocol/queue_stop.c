/* protocol/queue_stop.c: the texts for a stopped work queue.
 *
 * tests/clients/health_advice_test.py runs every command that they advise.
 */
#include "protocol/queue_stop.h"

const struct queue_stop_info *queue_stop_info(enum queue_stop stop)
{
    static const struct queue_stop_info infos[QUEUE_STOP_COUNT] = {
        [QUEUE_STOP_STATE_UNAVAILABLE] =
            {"state_unavailable", "their state cannot be read or written",
             "repair the partitions of __share_group_state that are offline, corrupt or on a full "
             "disk"},
        [QUEUE_STOP_STATE_CORRUPT] =
            {"state_corrupt", "the stored state of a group is invalid",
             "stop the group's workers and run 'weir group seek GROUP --topic TOPIC --to start'; "
             "finished jobs are then delivered again"},
        [QUEUE_STOP_LOG_CORRUPT] =
            {"log_corrupt", "a job is in a corrupt batch",
             "another replica repairs it. If there is none, restore a backup, or delete that job "
             "and all before it with 'weir topic trim TOPIC -p PARTITION --to OFFSET'. OFFSET is "
             "one more than the offset that 'weir share status' names; repeat this for each job "
             "of the batch"},
        [QUEUE_STOP_LOG_UNREADABLE] =
            {"log_unreadable", "a job cannot be read from disk",
             "see the node's log, and repair the disk or raise the limit on open files"},
        [QUEUE_STOP_NOT_AUTHORIZED] =
            {"not_authorized", "dead letters or expiry lack an access right",
             "'weir share status' names the user and the right; grant it with 'weir acl add'. If "
             "the group should no longer read the topic, drop its unfinished jobs there with 'weir "
             "group delete GROUP --topic TOPIC'"},
        [QUEUE_STOP_DEAD_LETTER_TOPIC] =
            {"dead_letter_topic", "a dead-letter topic is missing or refuses records",
             "'weir share status' names the topic and the cause; 'weir share create GROUP TOPIC' "
             "creates a missing one"},
        [QUEUE_STOP_WAITING_LIMIT] =
            {"waiting_limit",
             "weir.share.waiting.max records wait for a retry, their key or their dead letter",
             "find out why jobs fail, or raise the limit with 'weir config set --group GROUP "
             "weir.share.waiting.max=NUMBER'"},
        [QUEUE_STOP_MEMORY] = {"memory", "the broker has no memory for more waiting records",
                               "find out why jobs fail, or give the broker more memory "
                               "(weir.memory.limit.bytes)"},
        [QUEUE_STOP_INDEX_FAILED] =
            {"index_failed", "the index of priorities and due times cannot be built",
             "see the node's log, and repair the disk or the partition that it names"},
        [QUEUE_STOP_FORWARDING] =
            {"forwarding_paused", "an SNS subscription or an SQS move task is paused",
             "the node's log names the missing access right or the failing queue, and so do "
             "GetSubscriptionAttributes and ListMessageMoveTasks"},
    };

    ASSERT(stop != QUEUE_RUNNING && (size_t)stop < COUNT_OF(infos));
    return &infos[stop];
}
