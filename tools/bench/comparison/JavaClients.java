// tools/bench/comparison/JavaClients.java: a producer, then a consumer in a group, both with default settings.
//
//     JavaClients BOOTSTRAP TOPIC RECORDS RECORD_BYTES
//
// The first quarter of the records is the warm-up. Prints a window for each client, as tests/bench/load_window.h describes.
import java.time.Duration;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.ByteArraySerializer;

public class JavaClients {
    static final Duration PATIENCE = Duration.ofSeconds(60);

    static class Window {
        final String flow;
        final long records, warm, recordBytes;
        long done, beginNs;

        Window(String flow, long records, long recordBytes) {
            this.flow = flow;
            this.records = records;
            this.warm = records / 4;
            this.recordBytes = recordBytes;
        }

        void count() {
            if (++done == warm) {
                beginNs = System.nanoTime();
                System.out.println("begin");
            } else if (done == records) {
                System.out.printf(Locale.ROOT, "end%n{\"seconds\": %.6f, \"%s_bytes\": %d}%n",
                    (System.nanoTime() - beginNs) / 1e9, flow, (records - warm) * recordBytes);
            }
        }
    }

    static void die(String why) {
        System.err.println("JavaClients: " + why);
        Runtime.getRuntime().halt(1);
    }

    static void produce(String bootstrap, String topic, Window window) {
        byte[] value = new byte[(int) window.recordBytes];
        try (var producer = new KafkaProducer<>(Map.of("bootstrap.servers", bootstrap),
                new ByteArraySerializer(), new ByteArraySerializer())) {
            for (long i = 0; i < window.records; i++) {
                producer.send(new ProducerRecord<>(topic, value), (metadata, error) -> {
                    if (error != null) {
                        die(error.toString());
                    }
                    window.count();
                });
            }
        }
    }

    static void consume(String bootstrap, String topic, Window window) {
        try (var consumer = new KafkaConsumer<>(Map.of("bootstrap.servers", bootstrap, "group.id", topic, "auto.offset.reset", "earliest"),
                new ByteArrayDeserializer(), new ByteArrayDeserializer())) {
            consumer.subscribe(List.of(topic));
            while (window.done < window.records) {
                var records = consumer.poll(PATIENCE);
                if (records.isEmpty()) {
                    die("received only " + window.done + " of " + window.records + " records");
                }
                for (var record : records) {
                    if (record.value().length == window.recordBytes) { // not the probe's records
                        window.count();
                    }
                }
            }
        }
    }

    public static void main(String[] words) {
        long records = Long.parseLong(words[2]), recordBytes = Long.parseLong(words[3]);
        try {
            produce(words[0], words[1], new Window("produced", records, recordBytes));
            consume(words[0], words[1], new Window("fetched", records, recordBytes));
        } catch (RuntimeException e) {
            die(e.toString());
        }
    }
}
