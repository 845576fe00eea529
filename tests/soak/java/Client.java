// tests/soak/java/Client.java: one Kafka client on its own thread, which appends what it does to a history file.
//
// A client judges nothing. After an error it records the error and connects again.
import java.io.FileOutputStream;
import java.io.FileReader;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.nio.charset.StandardCharsets;
import java.util.Map;
import java.util.Properties;
import java.util.Random;
import org.apache.kafka.clients.consumer.ConsumerRecord;

abstract class Client extends Thread {
    static final int ERROR_PAUSE_MS = 300, POLL_MS = 500, PATIENCE_S = 10, SESSION_S_MIN = 20, SESSION_S_MAX = 90;

    final Map<String, String> options;
    final Random random;
    volatile boolean stopping;
    private final FileOutputStream history;
    private boolean active;

    Client(Map<String, String> options) throws IOException {
        super(options.get("name"));
        this.options = options;
        random = new Random(Long.parseLong(options.get("seed")));
        history = new FileOutputStream(options.get("history"), true);
    }

    /** Connects, works until it is stopping or wants to reconnect, and closes its connections. */
    abstract void session() throws Exception;

    @Override
    public void run() {
        while (!stopping) {
            try {
                session();
            } catch (Exception e) {
                noteError(e);
                pause(ERROR_PAUSE_MS);
            }
        }
        System.out.println("stopped " + getName());
    }

    int number(String option) {
        return Integer.parseInt(options.getOrDefault(option, "0"));
    }

    boolean chance(int percent) {
        return random.nextInt(100) < percent;
    }

    /** The user's login. The other settings save CPU time, or allow for a busy machine. */
    Properties settings() throws IOException {
        var settings = new Properties();
        try (var file = new FileReader(options.get("login"))) {
            settings.load(file);
        }
        settings.putAll(Map.of("client.id", getName(), "enable.metrics.push", "false", "metric.reporters", "",
                               "socket.connection.setup.timeout.ms", "30000", "metadata.recovery.strategy", "none",
                               "retry.backoff.ms", "250", "reconnect.backoff.ms", "250"));
        return settings;
    }

    /** Consumers leave their group now and then, so that it rebalances. */
    long sessionEndMs() {
        return System.currentTimeMillis() + 1000L * random.nextInt(SESSION_S_MIN, SESSION_S_MAX);
    }

    /** Tells the driver, once, that this client has reached the cluster. */
    synchronized void noteActive() {
        if (!active) {
            active = true;
            System.out.println("active " + getName());
        }
    }

    /** Appends one line of JSON with one write, so the file has the events of all threads in the order that they happened. */
    void note(String event, Object... namesAndValues) {
        var line = new StringBuilder("{\"event\":\"").append(event).append("\",\"client\":\"").append(getName());
        line.append("\",\"ms\":").append(System.currentTimeMillis());
        for (int i = 0; i < namesAndValues.length; i += 2) {
            Object value = namesAndValues[i + 1];
            String quote = value instanceof String ? "\"" : "";
            line.append(",\"").append(namesAndValues[i]).append("\":").append(quote).append(value).append(quote);
        }
        try {
            history.write(line.append("}\n").toString().getBytes(StandardCharsets.UTF_8));
        } catch (IOException e) {
            throw new Error(new UncheckedIOException(e));
        }
    }

    void noteError(Throwable error) {
        while (error.getCause() != null && error.getCause().getClass().getName().startsWith("org.apache.kafka")) {
            error = error.getCause();
        }
        note("error", "type", error.getClass().getSimpleName(), "text", String.valueOf(error.getMessage()).replaceAll("[^ !#-\\[\\]-~]", " "));
    }

    static String idOf(ConsumerRecord<String, String> record) {
        var header = record.headers().lastHeader("id");
        return header == null ? "" : new String(header.value(), StandardCharsets.UTF_8);
    }

    /** A value is its record's id, repeated. Returns how often; 0 for a tombstone, and -1 for anything else. */
    static int repeatsOf(ConsumerRecord<String, String> record) {
        if (record.value() == null) {
            return 0;
        }
        String unit = idOf(record) + " ";
        int repeats = record.value().length() / unit.length();
        return record.value().equals(unit.repeat(repeats)) ? repeats : -1;
    }

    static void pause(long ms) {
        try {
            Thread.sleep(ms);
        } catch (InterruptedException e) {
            throw new Error(e);
        }
    }
}
