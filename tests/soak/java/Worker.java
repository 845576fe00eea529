// tests/soak/java/Worker.java: a share consumer that accepts most jobs, and rejects or always releases a few.
//
// Options: group, topic, mode (record_limit or batch_optimized).
// Events: deliver for each record, before its verdict is sent; confirm for each partition of a poll whose verdicts were confirmed.
import java.io.IOException;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.consumer.AcknowledgeType;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.common.errors.AuthorizationException;
import org.apache.kafka.common.serialization.StringDeserializer;

class Worker extends Client {
    static final int FATES = 40, REJECTED = 0, POISON = 1, RELEASE_PERCENT = 10, DENIED_PAUSE_MS = 3000;

    private final String group = options.get("group");
    private long polls, connectedMs;

    Worker(Map<String, String> options) throws IOException {
        super(options);
    }

    @Override
    void session() throws IOException {
        var settings = settings();
        settings.putAll(Map.of("group.id", group, "share.acknowledgement.mode", "explicit", "share.acquire.mode", options.get("mode"),
                               "max.poll.records", "50"));
        boolean wasDenied = false;
        connectedMs = System.currentTimeMillis();
        var consumer = new KafkaShareConsumer<>(settings, new StringDeserializer(), new StringDeserializer());
        try {
            consumer.subscribe(List.of(options.get("topic")));
            for (long end = sessionEndMs(); !stopping && System.currentTimeMillis() < end;) {
                work(consumer);
            }
        } catch (AuthorizationException e) {
            // A denied consumer fetches without pause and queues the errors. It would throw them long after the right is back.
            noteError(e);
            wasDenied = true;
        } finally {
            consumer.close(Duration.ofSeconds(PATIENCE_S));
        }
        pause(wasDenied ? DENIED_PAUSE_MS : 0);
    }

    private void work(KafkaShareConsumer<String, String> consumer) {
        var records = consumer.poll(Duration.ofMillis(POLL_MS));
        if (records.isEmpty()) {
            return;
        }
        long poll = polls++;
        for (var record : records) {
            int fate = Math.floorMod(idOf(record).hashCode(), FATES), count = record.deliveryCount().orElseThrow();
            var verdict = fate == REJECTED ? AcknowledgeType.REJECT
                : fate == POISON || (count == 1 && chance(RELEASE_PERCENT)) ? AcknowledgeType.RELEASE : AcknowledgeType.ACCEPT;
            note("deliver", "group", group, "poll", poll, "partition", record.partition(), "offset", record.offset(), "id", idOf(record),
                 "repeats", repeatsOf(record), "count", count, "verdict", verdict.toString(), "poison", fate == POISON,
                 "connected_ms", connectedMs);
            consumer.acknowledge(record, verdict);
        }
        consumer.commitSync(Duration.ofSeconds(PATIENCE_S)).forEach((place, error) -> {
            if (error.isPresent()) {
                noteError(error.get());
            } else {
                note("confirm", "group", group, "poll", poll, "partition", place.partition());
                noteActive();
            }
        });
    }
}
