// tests/soak/java/Clients.java: runs all clients of a soak run in one JVM.
//
// Reads commands from standard input, with tabs between the words: "start KIND OPTION=VALUE..." and "stop NAME". Prints
// "active NAME" and "stopped NAME". It ends when standard input does.
import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.util.HashMap;
import java.util.Map;

public class Clients {
    static Client create(String kind, Map<String, String> options) throws IOException {
        return switch (kind) {
            case "writer" -> new Writer(options);
            case "reader" -> new Reader(options);
            case "worker" -> new Worker(options);
            default -> throw new IllegalArgumentException("unknown kind of client: " + kind);
        };
    }

    public static void main(String[] arguments) throws IOException {
        Thread.setDefaultUncaughtExceptionHandler((thread, error) -> {
            error.printStackTrace();
            Runtime.getRuntime().halt(1);
        });
        var clients = new HashMap<String, Client>();
        var input = new BufferedReader(new InputStreamReader(System.in));
        for (String line; (line = input.readLine()) != null;) {
            String[] words = line.split("\t");
            if (words[0].equals("stop")) {
                clients.get(words[1]).stopping = true;
                continue;
            }
            var options = new HashMap<String, String>();
            for (int i = 2; i < words.length; i++) {
                String[] pair = words[i].split("=", 2);
                options.put(pair[0], pair[1]);
            }
            Client client = create(words[1], options);
            clients.put(client.getName(), client);
            client.start();
        }
        Runtime.getRuntime().halt(0);
    }
}
