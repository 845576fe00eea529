// tests/soak/java/Writer.java: an idempotent or transactional producer.
//
// Options: topics (with commas), rate (records per second), codec, keys (how many), repeats (largest value, in ids), transactional.
// These are percentages of the records: tombstones, delayed, prioritized, expiring, duplicated, european.
// Events: send before each record, ack when it is acknowledged, and end with the outcome of each transaction.
import java.io.IOException;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.Map;
import java.util.concurrent.Semaphore;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringSerializer;

class Writer extends Client {
    static final int BURSTS_PER_S = 2, BURSTS_IN_FLIGHT_MAX = 10, ABORT_PERCENT = 25, DELAY_MS_MAX = 3000, TTL_MS_MAX = 2000;
    static final int CLOSE_S = 120;

    private final String[] topics = options.get("topics").split(",");
    private final int burst = Math.max(1, number("rate") / BURSTS_PER_S);
    private Semaphore inFlight;
    private long sequence, transactions;

    Writer(Map<String, String> options) throws IOException {
        super(options);
    }

    @Override
    void session() throws IOException {
        boolean transactional = number("transactional") != 0;
        var settings = settings();
        settings.putAll(Map.of("compression.type", options.getOrDefault("codec", "none"), "linger.ms", "20", "buffer.memory", "8388608"));
        if (transactional) {
            settings.put("transactional.id", getName());
        }
        var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer());
        inFlight = new Semaphore(burst * BURSTS_IN_FLIGHT_MAX);
        try {
            if (transactional) {
                producer.initTransactions();
            }
            while (!stopping) {
                if (transactional) {
                    transact(producer);
                } else {
                    sendBurst(producer, null);
                }
                pause(1000 / BURSTS_PER_S);
            }
        } finally {
            producer.close(Duration.ofSeconds(transactional ? PATIENCE_S : CLOSE_S));
        }
    }

    private void transact(KafkaProducer<String, String> producer) {
        String transaction = getName() + "/" + transactions++, outcome = "aborted";
        try {
            producer.beginTransaction();
            sendBurst(producer, transaction);
            if (chance(ABORT_PERCENT)) {
                producer.flush();
                producer.abortTransaction();
            } else {
                outcome = "unknown";
                producer.commitTransaction();
                outcome = "committed";
            }
        } finally {
            note("end", "transaction", transaction, "outcome", outcome);
        }
    }

    private void sendBurst(KafkaProducer<String, String> producer, String transaction) {
        for (int i = 0; i < burst; i++) {
            // Half of the records have one of a few keys, so that jobs wait for each other.
            String key = "k" + random.nextInt(random.nextBoolean() ? 4 : number("keys"));
            String topic = topics[random.nextInt(topics.length)];
            String jobId = chance(number("duplicated")) ? getName() + ":" + sequence : null;
            send(producer, topic, key, jobId, transaction);
            if (jobId != null) {
                send(producer, topic, key, jobId, transaction);
            }
        }
    }

    private void send(KafkaProducer<String, String> producer, String topic, String key, String jobId, String transaction) {
        Semaphore permits = inFlight;
        permits.acquireUninterruptibly();
        String id = getName() + "-" + sequence++;
        long now = System.currentTimeMillis();
        int repeats = chance(number("tombstones")) ? 0 : 1 + random.nextInt(number("repeats"));
        Long due = chance(number("delayed")) ? now + random.nextInt(DELAY_MS_MAX) : null;
        Long expires = chance(number("expiring")) ? now + random.nextInt(-TTL_MS_MAX, TTL_MS_MAX) : null;
        Integer priority = chance(number("prioritized")) ? random.nextInt(10) : null;
        String region = chance(number("european")) ? "eu" : "us";
        var record = new ProducerRecord<>(topic, null, now, key, repeats == 0 ? null : (id + " ").repeat(repeats));
        addHeader(record, "id", id);
        addHeader(record, "region", region);
        addHeader(record, "weir-id", jobId);
        addHeader(record, "weir-priority", priority);
        addHeader(record, "weir-expires", expires);
        if (due != null && random.nextBoolean()) {
            addHeader(record, "weir-delay-ms", due - now);
        } else {
            addHeader(record, "weir-due", due);
        }
        note("send", "id", id, "topic", topic, "key", key, "repeats", repeats, "transaction", transaction, "timestamp", now, "due", due,
             "expires", expires, "priority", priority, "region", region, "job_id", jobId);
        producer.send(record, (place, error) -> {
            permits.release();
            if (error != null) {
                noteError(error);
                return;
            }
            note("ack", "id", id, "partition", place.partition(), "offset", place.offset());
            noteActive();
        });
    }

    private static void addHeader(ProducerRecord<String, String> record, String name, Object value) {
        if (value != null) {
            record.headers().add(name, value.toString().getBytes(StandardCharsets.UTF_8));
        }
    }
}
