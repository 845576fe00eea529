// tools/bench/comparison/JavaTransactions.java: one producer with default settings commits one small record per transaction, back to back.
//
//     JavaTransactions BOOTSTRAP TOPIC WARM_SECONDS SECONDS COUNT
//
// Measures for SECONDS, or until COUNT transactions are committed if COUNT is not 0. Prints one line of JSON, and progress on
// standard error. Retries and errors are counted from the second transaction on: the first one waits for the coordinator.
import java.util.Arrays;
import java.util.Locale;
import java.util.Map;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.serialization.ByteArraySerializer;

public class JavaTransactions {
    static final int RECORD_BYTES = 100, PROGRESS_EVERY = 50_000;
    static final long SECOND_NS = 1_000_000_000L;
    static KafkaProducer<byte[], byte[]> producer;
    static long errors;

    static double metric(String name) {
        return producer.metrics().entrySet().stream()
            .filter(m -> m.getKey().name().equals(name) && m.getKey().group().equals("producer-metrics"))
            .mapToDouble(m -> (Double) m.getValue().metricValue()).sum();
    }

    /** A fatal error ends the program, because the abort fails too. */
    static boolean transact(String topic) {
        try {
            producer.beginTransaction();
            producer.send(new ProducerRecord<>(topic, new byte[RECORD_BYTES]));
            producer.commitTransaction();
            return true;
        } catch (KafkaException e) {
            errors++;
            System.err.println("transaction failed: " + e);
            producer.abortTransaction();
            return false;
        }
    }

    public static void main(String[] words) {
        String topic = words[1];
        long warmNs = Long.parseLong(words[2]) * SECOND_NS, measureNs = Long.parseLong(words[3]) * SECOND_NS;
        int wanted = Integer.parseInt(words[4]), count = 0;
        long[] tookNs = new long[1024];

        producer = new KafkaProducer<>(Map.of("bootstrap.servers", words[0], "transactional.id", topic),
            new ByteArraySerializer(), new ByteArraySerializer());
        producer.initTransactions();
        transact(topic);
        double retries = metric("record-retry-total");
        for (long start = System.nanoTime(); System.nanoTime() - start < warmNs;) {
            transact(topic);
        }
        double requests = metric("request-total");
        long start = System.nanoTime(), now = start;
        while (wanted > 0 ? count < wanted : now - start < measureNs) {
            long before = now;
            boolean committed = transact(topic);
            now = System.nanoTime();
            if (committed) {
                tookNs = count < tookNs.length ? tookNs : Arrays.copyOf(tookNs, 2 * count);
                tookNs[count++] = now - before;
                if (count % PROGRESS_EVERY == 0) {
                    System.err.printf("%d transactions in %d s%n", count, (now - start) / SECOND_NS);
                }
            }
        }
        Arrays.sort(tookNs, 0, count);
        System.out.printf(Locale.ROOT,
            "{\"transactions\": %d, \"seconds\": %.3f, \"p50_ms\": %.3f, \"p99_ms\": %.3f, \"retries\": %.0f, \"errors\": %d, \"requests\": %.0f}%n",
            count, (double) (now - start) / SECOND_NS, tookNs[count / 2] / 1e6, tookNs[(int) (count * 0.99)] / 1e6,
            metric("record-retry-total") - retries, errors, metric("request-total") - requests);
        producer.close();
    }
}
