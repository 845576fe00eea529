// tests/clients/JavaShare.java: Kafka's Java share consumers with default settings, in one JVM, while a test kills brokers.
//
//     JavaShare BOOTSTRAP TOPIC GROUP
//
// A producer writes to every partition. One consumer acknowledges implicitly; two acknowledge explicitly and release some records once.
// Prints "round N" whenever each consumer has had an acknowledgement confirmed. When standard input ends, every record must be
// delivered and the group's lag must fall to 0: then it prints "passed". No record may be confirmed as accepted twice.
import java.io.OutputStream;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.Callable;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.atomic.AtomicLongArray;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.ListShareGroupOffsetsSpec;
import org.apache.kafka.clients.consumer.AcknowledgeType;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

public class JavaShare {
    static final int CONSUMERS = 3, BURST = 20, PAUSE_MS = 50, RELEASE_EVERY = 7, PATIENCE_MS = 120_000;
    static final Set<String> delivered = ConcurrentHashMap.newKeySet(), confirmed = ConcurrentHashMap.newKeySet();
    static final AtomicLongArray reached = new AtomicLongArray(CONSUMERS);
    static volatile boolean inputEnded, finished;
    static volatile long round;
    static String bootstrap, topic, group;

    static void fail(Object why) {
        System.err.println(why);
        Runtime.getRuntime().halt(1);
    }

    static Thread start(Callable<?> work) {
        Thread thread = new Thread(() -> {
            try {
                work.call();
            } catch (Exception e) {
                e.printStackTrace();
                fail(e);
            }
        });
        thread.start();
        return thread;
    }

    static void acceptConfirmed(int consumer, String place) {
        if (!confirmed.add(place)) {
            fail(place + " was confirmed as accepted twice");
        }
        reached.set(consumer, round + 1);
    }

    static Void consume(int number) {
        boolean explicit = number > 0;
        Map<String, Object> settings = new HashMap<>(Map.of("bootstrap.servers", bootstrap, "group.id", group));
        if (explicit) {
            settings.put("share.acknowledgement.mode", "explicit");
        }
        try (var consumer = new KafkaShareConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
            // The callback does not say which acknowledgements were releases, so it counts only records that are never released.
            consumer.setAcknowledgementCommitCallback((offsets, error) -> offsets.forEach((partition, all) -> all.stream()
                .filter(offset -> error == null && offset % RELEASE_EVERY != 0)
                .forEach(offset -> acceptConfirmed(number, partition.partition() + "@" + offset))));
            consumer.subscribe(List.of(topic));
            while (!finished) {
                for (var record : consumer.poll(Duration.ofMillis(200))) {
                    boolean release = explicit && record.offset() % RELEASE_EVERY == 0 && record.deliveryCount().get() == 1;
                    if (!release) {
                        delivered.add(record.value());
                    }
                    if (explicit) {
                        consumer.acknowledge(record, release ? AcknowledgeType.RELEASE : AcknowledgeType.ACCEPT);
                    }
                }
                if (number == 1) {
                    consumer.commitSync(Duration.ofSeconds(10));
                }
            }
        }
        return null;
    }

    static Set<String> produce() throws Exception {
        Set<String> written = new HashSet<>();
        try (var producer = new KafkaProducer<>(Map.<String, Object>of("bootstrap.servers", bootstrap), new StringSerializer(),
                new StringSerializer())) {
            int partitions = producer.partitionsFor(topic).size();
            while (!inputEnded) {
                var sent = new ArrayList<java.util.concurrent.Future<?>>();
                for (int i = 0; i < BURST; i++) {
                    String value = "job " + written.size();
                    written.add(value);
                    sent.add(producer.send(new ProducerRecord<>(topic, written.size() % partitions, null, value)));
                }
                for (var future : sent) {
                    future.get();
                }
                boolean all = true;
                for (int i = 0; i < CONSUMERS; i++) {
                    all &= reached.get(i) > round;
                }
                if (all) {
                    System.out.println("round " + ++round);
                }
                Thread.sleep(PAUSE_MS);
            }
        }
        return written;
    }

    static boolean hasNoLag(Admin admin) throws InterruptedException {
        try {
            var offsets = admin.listShareGroupOffsets(Map.of(group, new ListShareGroupOffsetsSpec())).all().get().get(group);
            return offsets.size() == admin.describeTopics(List.of(topic)).allTopicNames().get().get(topic).partitions().size()
                && offsets.values().stream().allMatch(info -> info != null && info.lag().orElse(-1L) == 0);
        } catch (ExecutionException e) {
            return false;
        }
    }

    public static void main(String[] arguments) throws Exception {
        bootstrap = arguments[0];
        topic = arguments[1];
        group = arguments[2];
        List<Thread> consumers = new ArrayList<>();
        for (int i = 0; i < CONSUMERS; i++) {
            int number = i;
            consumers.add(start(() -> consume(number)));
        }
        start(() -> {
            System.in.transferTo(OutputStream.nullOutputStream());
            return inputEnded = true;
        });
        start(() -> {
            Set<String> written = produce();
            long end = System.currentTimeMillis() + PATIENCE_MS;
            try (Admin admin = Admin.create(Map.<String, Object>of("bootstrap.servers", bootstrap))) {
                while (!delivered.containsAll(written) || !hasNoLag(admin)) {
                    if (System.currentTimeMillis() > end) {
                        fail(delivered.size() + " of " + written.size() + " records were delivered, or the lag stays above 0");
                    }
                    Thread.sleep(PAUSE_MS);
                }
            }
            return finished = true;
        }).join();
        for (Thread consumer : consumers) {
            consumer.join();
        }
        System.out.println("passed: " + delivered.size() + " records, " + confirmed.size() + " confirmed");
    }
}
