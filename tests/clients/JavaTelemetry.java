// tests/clients/JavaTelemetry.java: a producer and a consumer with default telemetry settings. They run until standard input ends.
//
//     tests/oracle/kafka run tests/clients/JavaTelemetry.java BOOTSTRAP TOPIC
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.ByteArraySerializer;

public class JavaTelemetry {
    static final int TOO_LARGE_BYTES = 2 << 20;

    public static void main(String[] args) throws Exception {
        var inputEnded = CompletableFuture.runAsync(() -> new java.util.Scanner(System.in).hasNext());
        try (var producer = new KafkaProducer<>(
                Map.<String, Object>of("bootstrap.servers", args[0], "client.id", "writer", "max.request.size", 2 * TOO_LARGE_BYTES),
                new ByteArraySerializer(), new ByteArraySerializer());
             var consumer = new KafkaConsumer<>(
                Map.<String, Object>of("bootstrap.servers", args[0], "client.id", "reader"),
                new ByteArrayDeserializer(), new ByteArrayDeserializer())) {
            consumer.assign(List.of(new TopicPartition(args[1], 0)));
            producer.send(new ProducerRecord<>(args[1], 0, null, new byte[TOO_LARGE_BYTES])); // the one error
            producer.flush(); // so that no other record shares its batch
            while (!inputEnded.isDone()) {
                producer.send(new ProducerRecord<>(args[1], 0, null, new byte[1])).get();
                consumer.poll(Duration.ofMillis(100));
                Thread.sleep(50);
            }
        }
    }
}
