// tools/bench/comparison/JavaServices.java: the workloads of tests/bench/service_load.c with Java clients, and an exactly-once copy loop.
//
// Each line of standard input is one run, so that one warm JVM serves all runs. It has the arguments of weir_service_load, separated
// by tabs. The mode `copy` takes the target topic as a further argument. Each run prints a window (tests/bench/load_window.h).
import java.nio.ByteBuffer;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.*;
import java.util.concurrent.*;
import java.util.concurrent.atomic.AtomicLong;
import java.util.concurrent.locks.LockSupport;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.*;

public class JavaServices {
    static final int PRODUCERS = 10, GROUPS = 2, MEMBERS = 3, RECORDS_PER_S = 2000, BUSY_PARTITIONS = 48, STAMP_AT = 9, STAMP_DIGITS = 16;
    static final int FIRST_WARM_FACTOR = 10; // the first run of a mode also warms up this JVM
    static final int COPY_SOURCE_RECORDS = 200_000, COMMIT_US = 100_000; // the commit interval of Kafka Streams with exactly-once
    static final Duration POLL = Duration.ofMillis(20);

    final String bootstrap, authority, topic, codec;
    final int partitions;
    final long warmUs, lengthUs;
    final List<byte[]> values;
    final Random random = new Random(1);
    final AtomicLong records = new AtomicLong(), bytes = new AtomicLong(), received = new AtomicLong();
    final Queue<Long> latenciesUs = new ConcurrentLinkedQueue<>();
    final Set<Object> assigned = ConcurrentHashMap.newKeySet();
    volatile long beginUs = Long.MAX_VALUE;
    volatile boolean measuring, stop;
    long sent, endUs;

    JavaServices(String[] words, boolean first) throws Exception {
        bootstrap = words[1];
        authority = words[2];
        values = Files.readAllLines(Path.of(words[3])).stream().map(String::getBytes).toList();
        topic = words[4];
        partitions = Integer.parseInt(words[5]);
        codec = words[6];
        warmUs = Long.parseLong(words[7]) * 1000 * (first ? FIRST_WARM_FACTOR : 1);
        lengthUs = Long.parseLong(words[8]) * 1000;
    }

    static long nowUs() {
        return System.nanoTime() / 1000;
    }

    static void fail(Throwable error) {
        System.err.println(error);
        Runtime.getRuntime().halt(1);
    }

    Map<String, Object> settings(Map<String, Object> own) {
        var all = new HashMap<>(own);
        all.putAll(Map.of("bootstrap.servers", bootstrap, "security.protocol", "SSL", "ssl.truststore.type", "PEM",
            "ssl.truststore.location", authority, "compression.type", codec, "auto.offset.reset", "earliest", "heartbeat.interval.ms", 500));
        return all;
    }

    Producer<byte[], byte[]> producer(Map<String, Object> own) {
        return new KafkaProducer<>(settings(own), new ByteArraySerializer(), new ByteArraySerializer());
    }

    Consumer<byte[], byte[]> consumer(Map<String, Object> own) {
        var consumer = new KafkaConsumer<>(settings(own), new ByteArrayDeserializer(), new ByteArrayDeserializer());
        consumer.subscribe(List.of(topic));
        return consumer;
    }

    void onDelivery(RecordMetadata record, Exception error) {
        if (error != null) {
            fail(error);
        } else if (measuring) {
            records.incrementAndGet();
            bytes.addAndGet(record.serializedValueSize());
        }
    }

    /** With a dueUs of 0 the record keeps the stamp from the file. */
    void send(Producer<byte[], byte[]> producer, long dueUs) {
        byte[] value = values.get((int) (sent++ % values.size())).clone();
        int key = random.nextInt(Integer.MAX_VALUE);
        if (dueUs > 0) {
            System.arraycopy(String.format("%0" + STAMP_DIGITS + "d", dueUs).getBytes(), 0, value, STAMP_AT, STAMP_DIGITS);
        }
        producer.send(new ProducerRecord<>(topic, key % BUSY_PARTITIONS * partitions / BUSY_PARTITIONS,
            ByteBuffer.allocate(Integer.BYTES).putInt(key).array(), value), this::onDelivery);
    }

    void measure(Runnable step) {
        for (long startUs = nowUs(); nowUs() < startUs + warmUs;) {
            step.run();
        }
        System.out.println("begin");
        measuring = true;
        for (beginUs = nowUs(); (endUs = nowUs()) < beginUs + lengthUs;) {
            step.run();
        }
        measuring = false;
        System.out.println("end");
    }

    void consume(String group) {
        try (var consumer = consumer(Map.of("group.id", group))) {
            while (!stop) {
                for (var record : consumer.poll(POLL)) {
                    if (record.key() != null) { // the records of load_probe() have no key
                        long dueUs = Long.parseLong(new String(record.value(), STAMP_AT, STAMP_DIGITS));
                        if (dueUs >= beginUs) {
                            latenciesUs.add(nowUs() - dueUs);
                        }
                        received.incrementAndGet();
                    }
                }
                if (!assigned.contains(consumer) && !consumer.assignment().isEmpty()) {
                    assigned.add(consumer);
                }
            }
        }
    }

    /** The calling script limits the time of a run. */
    void settle() throws InterruptedException {
        while (assigned.size() < GROUPS * MEMBERS || received.get() < GROUPS * sent) {
            Thread.sleep(POLL.toMillis());
        }
    }

    void services() throws InterruptedException {
        var threads = new ArrayList<Thread>();
        var producers = new ArrayList<Producer<byte[], byte[]>>();
        for (int i = 0; i < GROUPS * MEMBERS; i++) {
            String group = topic + "-" + i / MEMBERS;
            threads.add(new Thread(() -> consume(group)));
            threads.get(i).start();
        }
        for (int i = 0; i < PRODUCERS; i++) {
            producers.add(producer(Map.of()));
            send(producers.get(i), 0);
        }
        settle();
        var dueUs = new AtomicLong(nowUs());
        measure(() -> {
            LockSupport.parkNanos(1000 * (dueUs.addAndGet(1_000_000 / RECORDS_PER_S) - nowUs()));
            send(producers.get((int) (sent % PRODUCERS)), dueUs.get());
        });
        settle();
        stop = true;
        producers.forEach(Producer::close);
        for (Thread thread : threads) {
            thread.join();
        }
    }

    void bulk() {
        try (var producer = producer(Map.of())) {
            measure(() -> send(producer, 0));
        }
    }

    /** One transaction. The consumer starts again when it has read the whole source. */
    void copySome(Consumer<byte[], byte[]> consumer, Producer<byte[], byte[]> producer, String target) {
        var offsets = new HashMap<TopicPartition, OffsetAndMetadata>();
        producer.beginTransaction();
        for (long startUs = nowUs(); nowUs() < startUs + COMMIT_US || offsets.isEmpty();) {
            var polled = consumer.poll(POLL);
            for (var record : polled) {
                if (record.key() != null) {
                    producer.send(new ProducerRecord<>(target, record.key(), record.value()), this::onDelivery);
                    if (received.incrementAndGet() % COPY_SOURCE_RECORDS == 0) {
                        consumer.assignment().forEach(partition -> consumer.seek(partition, 0));
                    }
                }
            }
            offsets.putAll(polled.nextOffsets());
        }
        producer.sendOffsetsToTransaction(offsets, consumer.groupMetadata());
        producer.commitTransaction();
    }

    void copy(String target) {
        try (var producer = producer(Map.of())) {
            while (sent < COPY_SOURCE_RECORDS) {
                send(producer, 0);
            }
        }
        // A fetch that waits at the end of the source would delay the next pass.
        try (var consumer = consumer(Map.of("group.id", topic, "isolation.level", "read_committed", "enable.auto.commit", false,
                 "fetch.max.wait.ms", 10));
             var producer = producer(Map.of("transactional.id", topic))) {
            producer.initTransactions();
            // A partition's first batch goes alone. If a later one overtook its retry, it would be out of sequence for ever.
            producer.beginTransaction();
            for (int i = 0; i < partitions; i++) {
                producer.send(new ProducerRecord<>(target, i, null, values.get(0)), this::onDelivery);
            }
            producer.commitTransaction();
            copySome(consumer, producer, target);
            measure(() -> copySome(consumer, producer, target));
        }
    }

    void print() {
        long[] us = latenciesUs.stream().mapToLong(Long::longValue).sorted().toArray();
        String latencies = us.length == 0 ? ""
            : ", \"fetched_p50_ms\": " + us[us.length / 2] / 1e3 + ", \"fetched_p99_ms\": " + us[(int) (us.length * 0.99)] / 1e3;
        System.out.println("{\"seconds\": " + (endUs - beginUs) / 1e6 + ", \"produced_batches\": " + records + ", \"produced_bytes\": "
            + bytes + latencies + "}");
    }

    public static void main(String[] unused) throws Exception {
        var modes = new HashSet<String>();
        Thread.setDefaultUncaughtExceptionHandler((thread, error) -> fail(error));
        for (var lines = new Scanner(System.in); lines.hasNextLine();) {
            String[] words = lines.nextLine().split("\t");
            var run = new JavaServices(words, modes.add(words[0]));
            switch (words[0]) {
                case "services" -> run.services();
                case "bulk" -> run.bulk();
                case "copy" -> run.copy(words[9]);
                default -> throw new IllegalArgumentException("unknown mode " + words[0]);
            }
            run.print();
        }
    }
}
