// Kafka's Java clients log in with each set of properties, and use the APIs for users and delegation tokens.
//
//     JavaLogins ADDRESS ADMIN.properties OTHER.properties...
//
// Prints the user that the broker sees for each login.
import java.io.FileReader;
import java.util.List;
import java.util.Properties;
import java.util.concurrent.ExecutionException;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.admin.ScramCredentialInfo;
import org.apache.kafka.clients.admin.ScramMechanism;
import org.apache.kafka.clients.admin.UserScramCredentialUpsertion;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.errors.SaslAuthenticationException;
import org.apache.kafka.common.security.token.delegation.DelegationToken;
import org.apache.kafka.common.serialization.StringSerializer;

public class JavaLogins {
    static String address;

    static Properties base() {
        Properties p = new Properties();
        p.put("bootstrap.servers", address);
        p.put("security.protocol", "SASL_PLAINTEXT");
        return p;
    }

    static Properties load(String path) throws Exception {
        Properties p = base();
        try (FileReader reader = new FileReader(path)) {
            p.load(reader);
        }
        return p;
    }

    static Properties scram(String user, String password, String more) {
        Properties p = base();
        p.put("sasl.mechanism", "SCRAM-SHA-512");
        p.put("sasl.jaas.config", "org.apache.kafka.common.security.scram.ScramLoginModule required username=\"" + user
                + "\" password=\"" + password + "\" " + more + ";");
        return p;
    }

    static void printUser(Properties p) throws Exception {
        try (Admin admin = Admin.create(p)) {
            System.out.println(admin.createDelegationToken().delegationToken().get().tokenInfo().owner().getName());
        } catch (ExecutionException e) {
            System.out.println(e.getCause() instanceof SaslAuthenticationException ? "refused" : e.getCause());
        }
    }

    static double total(KafkaProducer<String, String> producer, String name) {
        return producer.metrics().values().stream().filter(m -> m.metricName().name().equals(name))
                .mapToDouble(m -> (Double) m.metricValue()).sum();
    }

    static void produceAcrossSessions(Properties p) throws Exception {
        try (KafkaProducer<String, String> producer = new KafkaProducer<>(p, new StringSerializer(), new StringSerializer())) {
            for (int i = 0; i < 5000 && total(producer, "successful-reauthentication-total") < 2; i++) {
                producer.send(new ProducerRecord<>("logins", "x")).get();
            }
            System.out.println("re-authenticated " + (total(producer, "successful-reauthentication-total") >= 2));
        }
    }

    public static void main(String[] args) throws Exception {
        address = args[0];
        for (int i = 1; i < args.length; i++) {
            printUser(load(args[i]));
        }
        try (Admin admin = Admin.create(load(args[1]))) {
            admin.createTopics(List.of(new NewTopic("logins", 1, (short) 1))).all().get();
            ScramCredentialInfo info = new ScramCredentialInfo(ScramMechanism.SCRAM_SHA_512, 4096);
            admin.alterUserScramCredentials(List.of(new UserScramCredentialUpsertion("made", info, "in java"))).all().get();
            System.out.println(admin.describeUserScramCredentials().users().get());
            printUser(scram("made", "in java", ""));
            printUser(scram("made", "elsewhere", ""));

            DelegationToken token = admin.createDelegationToken().delegationToken().get();
            Properties job = scram(token.tokenInfo().tokenId(), token.hmacAsBase64String(), "tokenauth=true");
            System.out.println("listed " + admin.describeDelegationToken().delegationTokens().get().contains(token));
            admin.renewDelegationToken(token.hmac()).expiryTimestamp().get();
            produceAcrossSessions(job);
            admin.expireDelegationToken(token.hmac()).expiryTimestamp().get();
            printUser(job);
        }
    }
}
