/* Uses what Kafka's tools and clients use, so that `kafka get` can put those classes into a class data archive. It runs from
 * source, as the tests' programs do, which adds the compiler's classes. The clients talk to a socket of this program that never answers. */
import java.net.InetAddress;
import java.net.ServerSocket;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.common.protocol.Errors;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;
import org.apache.kafka.tools.consumer.group.ConsumerGroupCommand;

public class LoadClasses {
    public static void main(String[] arguments) throws Exception {
        try (ServerSocket silent = new ServerSocket(0, 0, InetAddress.getLoopbackAddress())) {
            Errors.values(); // has a lambda for each error code, and is otherwise loaded with the first response
            String at = "localhost:" + silent.getLocalPort();
            new KafkaProducer<>(Map.<String, Object>of("bootstrap.servers", at), new StringSerializer(), new StringSerializer())
                .close(Duration.ZERO);
            for (String protocol : List.of("classic", "consumer")) {
                var consumer = new KafkaConsumer<>(Map.<String, Object>of("bootstrap.servers", at, "group.id", "g", "group.protocol", protocol),
                                                   new StringDeserializer(), new StringDeserializer());
                consumer.subscribe(List.of("t"));
                consumer.poll(Duration.ofMillis(100));
            }
            ConsumerGroupCommand.main(new String[] {"--bootstrap-server", at, "--list", "--timeout", "300"});
        } finally {
            System.exit(0);
        }
    }
}
