// tests/clients/JavaWorkload.java: Kafka's Java clients with default settings, in one JVM, while a test kills brokers.
//
//     JavaWorkload BOOTSTRAP REPLICAS
//
// An idempotent producer writes 0, 1, 2 ... to each partition of java-input. Two copiers, one for each group protocol, copy that topic
// exactly once with transactions, and abort some. A third transactional producer sends ten batches at once to the next partition of
// java-bulk in each transaction. Prints "round N" whenever each of the four has made progress. When standard input ends, the copiers
// catch up, and every partition must hold 0, 1, 2 ... exactly as acknowledged: then it prints "passed". Any exception that an
// application could not handle by an abort or a retry ends it with status 1.
import java.io.OutputStream;
import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.Callable;
import java.util.concurrent.Future;
import java.util.concurrent.atomic.AtomicLongArray;
import java.util.stream.IntStream;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.consumer.CommitFailedException;
import org.apache.kafka.clients.consumer.ConsumerRecords;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.clients.producer.RecordMetadata;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.ByteArraySerializer;

public class JavaWorkload {
    static final String INPUT = "java-input", BULK = "java-bulk";
    static final int PARTITIONS = 3, BULK_PARTITIONS = 16, BULK_RECORDS = 40, BULK_BYTES = 4000, BURST = 30, ABORT_EVERY = 5;
    static final int PAUSE_MS = 50, PATIENCE_MS = 120_000, WORKERS = 4;
    static final Duration POLL = Duration.ofMillis(100);
    static final long[] written = new long[PARTITIONS], bulk = new long[BULK_PARTITIONS];
    static final AtomicLongArray reached = new AtomicLongArray(WORKERS);
    static volatile boolean stopping, inputComplete;
    static String bootstrap;
    static long round;

    static KafkaProducer<byte[], byte[]> producer(String transactionalId) {
        Map<String, Object> settings = new HashMap<>(Map.of("bootstrap.servers", bootstrap));
        if (transactionalId != null) {
            settings.put("transactional.id", transactionalId);
        }
        var producer = new KafkaProducer<>(settings, new ByteArraySerializer(), new ByteArraySerializer());
        if (transactionalId != null) {
            producer.initTransactions();
        }
        return producer;
    }

    /** Only what reading exactly once needs differs from the defaults. */
    static KafkaConsumer<byte[], byte[]> consumer(Map<String, Object> more) {
        Map<String, Object> settings = new HashMap<>(more);
        settings.putAll(Map.of("bootstrap.servers", bootstrap, "isolation.level", "read_committed",
            "enable.auto.commit", false, "auto.offset.reset", "earliest"));
        return new KafkaConsumer<>(settings, new ByteArrayDeserializer(), new ByteArrayDeserializer());
    }

    static ProducerRecord<byte[], byte[]> record(String topic, int partition, long number, int bytes) {
        return new ProducerRecord<>(topic, partition, null, ByteBuffer.allocate(bytes).putLong(number).array());
    }

    static synchronized void progress(int worker) {
        reached.set(worker, round + 1);
        if (IntStream.range(0, WORKERS).allMatch(i -> reached.get(i) > round)) {
            System.out.println("round " + ++round);
        }
    }

    static Void write() throws Exception {
        try (var producer = producer(null)) {
            while (!stopping) {
                List<Future<RecordMetadata>> sent = new ArrayList<>();
                for (int i = 0; i < BURST; i++) {
                    sent.add(producer.send(record(INPUT, i % PARTITIONS, written[i % PARTITIONS]++, Long.BYTES)));
                }
                for (var one : sent) {
                    one.get();
                }
                progress(0);
                Thread.sleep(PAUSE_MS);
            }
        }
        inputComplete = true;
        return null;
    }

    static Void writeBulk() throws Exception {
        try (var producer = producer(BULK)) {
            for (int n = 0; !stopping; n++) {
                int partition = n % BULK_PARTITIONS;
                producer.beginTransaction();
                for (int i = 0; i < BULK_RECORDS; i++) {
                    producer.send(record(BULK, partition, bulk[partition]++, BULK_BYTES));
                }
                producer.commitTransaction();
                progress(1);
                Thread.sleep(n % 2 * 2 * PAUSE_MS); // every other one follows back to back
            }
        }
        return null;
    }

    static boolean hasCopiedAll(KafkaConsumer<byte[], byte[]> consumer) {
        return inputComplete && consumer.assignment().size() == PARTITIONS
            && consumer.assignment().stream().allMatch(p -> consumer.position(p) == written[p.partition()]);
    }

    /** False: the transaction was aborted, on purpose or because the group has rebalanced. */
    static boolean copy(KafkaConsumer<byte[], byte[]> consumer, KafkaProducer<byte[], byte[]> producer,
                        ConsumerRecords<byte[], byte[]> records, String topic, boolean commit) {
        producer.beginTransaction();
        records.forEach(r -> producer.send(new ProducerRecord<>(topic, r.partition(), null, r.value())));
        try {
            producer.sendOffsetsToTransaction(records.nextOffsets(), consumer.groupMetadata());
        } catch (CommitFailedException e) {
            commit = false;
        }
        if (commit) {
            producer.commitTransaction();
        } else {
            producer.abortTransaction();
        }
        return commit;
    }

    static Void copyAll(String protocol, int worker) {
        String name = "java-" + protocol;
        try (var consumer = consumer(Map.of("group.id", name, "group.protocol", protocol)); var producer = producer(name)) {
            consumer.subscribe(List.of(INPUT));
            for (int n = 1; !hasCopiedAll(consumer);) {
                var records = consumer.poll(POLL);
                if (records.isEmpty()) {
                    continue;
                }
                if (copy(consumer, producer, records, name, n++ % ABORT_EVERY != 0)) {
                    progress(worker);
                } else {
                    records.partitions().stream().filter(consumer.assignment()::contains)
                        .forEach(p -> consumer.seek(p, records.records(p).get(0).offset()));
                }
            }
        }
        return null;
    }

    static void check(String topic, long[] counts) {
        var partitions = IntStream.range(0, counts.length).mapToObj(i -> new TopicPartition(topic, i)).toList();
        long[] next = new long[counts.length];
        long end = System.currentTimeMillis() + PATIENCE_MS;
        try (var consumer = consumer(Map.of("fetch.max.wait.ms", 10))) {
            consumer.assign(partitions);
            var ends = consumer.endOffsets(partitions);
            while (!partitions.stream().allMatch(p -> next[p.partition()] >= counts[p.partition()] && consumer.position(p) >= ends.get(p))) {
                if (System.currentTimeMillis() > end) {
                    throw new AssertionError(topic + ": acknowledged records are missing");
                }
                for (var r : consumer.poll(POLL)) {
                    long number = ByteBuffer.wrap(r.value()).getLong();
                    if (number != next[r.partition()]++ || number >= counts[r.partition()]) {
                        throw new AssertionError(topic + "-" + r.partition() + " has " + number + " at offset " + r.offset()
                            + ", expected " + (next[r.partition()] - 1) + " of " + counts[r.partition()]);
                    }
                }
            }
        }
    }

    static Thread start(Callable<Void> work) {
        Thread thread = new Thread(() -> {
            try {
                work.call();
            } catch (Throwable e) {
                e.printStackTrace();
                Runtime.getRuntime().halt(1);
            }
        });
        thread.start();
        return thread;
    }

    public static void main(String[] words) throws Exception {
        bootstrap = words[0];
        short replicas = Short.parseShort(words[1]);
        try (Admin admin = Admin.create(Map.<String, Object>of("bootstrap.servers", bootstrap))) {
            admin.createTopics(List.of(new NewTopic(INPUT, PARTITIONS, replicas), new NewTopic("java-classic", PARTITIONS, replicas),
                new NewTopic("java-consumer", PARTITIONS, replicas), new NewTopic(BULK, BULK_PARTITIONS, replicas))).all().get();
        }
        var threads = List.of(start(JavaWorkload::write), start(JavaWorkload::writeBulk),
            start(() -> copyAll("classic", 2)), start(() -> copyAll("consumer", 3)));
        System.in.transferTo(OutputStream.nullOutputStream());
        stopping = true;
        for (Thread thread : threads) {
            thread.join();
        }
        for (String topic : List.of(INPUT, "java-classic", "java-consumer")) {
            check(topic, written);
        }
        check(BULK, bulk);
        System.out.println("passed");
    }
}
