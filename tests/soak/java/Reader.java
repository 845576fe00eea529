// tests/soak/java/Reader.java: a member of a consumer group that reads committed records and commits after each poll.
//
// Options: group, topics (with commas), protocol (classic or consumer).
// Events: assign when it gets a partition, read for each record, and commit when an offset has been confirmed.
import java.io.IOException;
import java.time.Duration;
import java.util.Collection;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.consumer.CloseOptions;
import org.apache.kafka.clients.consumer.ConsumerRebalanceListener;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.errors.AuthorizationException;
import org.apache.kafka.common.serialization.StringDeserializer;

class Reader extends Client implements ConsumerRebalanceListener {
    private final String group = options.get("group");

    Reader(Map<String, String> options) throws IOException {
        super(options);
    }

    @Override
    void session() throws IOException {
        var settings = settings();
        settings.putAll(Map.of("group.id", group, "group.protocol", options.get("protocol"), "enable.auto.commit", "false",
                               "auto.offset.reset", "earliest", "isolation.level", "read_committed"));
        if (options.get("protocol").equals("classic")) {
            settings.putAll(Map.of("session.timeout.ms", "" + 1000 * PATIENCE_S, "heartbeat.interval.ms", "1000"));
        }
        var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer());
        try {
            consumer.subscribe(List.of(options.get("topics").split(",")), this);
            for (long end = sessionEndMs(); !stopping && System.currentTimeMillis() < end;) {
                try {
                    readAndCommit(consumer);
                } catch (AuthorizationException e) { // the rights may come back
                    noteError(e);
                    pause(ERROR_PAUSE_MS);
                }
            }
        } finally {
            consumer.close(CloseOptions.timeout(Duration.ofSeconds(PATIENCE_S)));
        }
    }

    private void readAndCommit(KafkaConsumer<String, String> consumer) {
        var records = consumer.poll(Duration.ofMillis(POLL_MS));
        for (var record : records) {
            note("read", "group", group, "topic", record.topic(), "partition", record.partition(), "offset", record.offset(),
                 "id", idOf(record), "repeats", repeatsOf(record));
        }
        if (records.nextOffsets().isEmpty()) {
            return;
        }
        try {
            consumer.commitSync(records.nextOffsets(), Duration.ofSeconds(PATIENCE_S));
        } catch (AuthorizationException e) { // a new session reads these records again, or the last ones would stay uncommitted
            throw new IllegalStateException(e);
        }
        records.nextOffsets().forEach((place, next) ->
            note("commit", "group", group, "topic", place.topic(), "partition", place.partition(), "offset", next.offset()));
        noteActive();
    }

    @Override
    public void onPartitionsAssigned(Collection<TopicPartition> partitions) {
        partitions.forEach(place -> note("assign", "group", group, "topic", place.topic(), "partition", place.partition()));
    }

    @Override
    public void onPartitionsRevoked(Collection<TopicPartition> partitions) {
        // Everything that was read has been committed.
    }
}
