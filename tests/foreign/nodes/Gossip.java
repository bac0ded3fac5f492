// Broadcast with an executor, which gossips at random times and shows the clock and a random id.
import java.io.*;
import java.util.*;
import java.util.concurrent.*;
import java.util.regex.*;

public class Gossip {
    static final Set<String> known = ConcurrentHashMap.newKeySet();
    static final ScheduledExecutorService pool = Executors.newScheduledThreadPool(2);
    static final Random random = new Random();

    static String field(String line, String name) {
        Matcher found = Pattern.compile("\"" + name + "\":(\\[[^\\]]*|[^,}]*)").matcher(line);
        return found.find() ? found.group(1).replaceAll("[\\[\" ]", "") : "";
    }

    static void send(String src, String dest, String body) {
        System.out.println(String.format("{\"src\":\"%s\",\"dest\":\"%s\",\"body\":{%s}}", src, dest, body));
    }

    static void gossip(String me, String[] nodes) {
        String body = "\"type\":\"gossip\",\"messages\":%s,\"at\":%d,\"id\":\"%s\"";
        send(me, nodes[random.nextInt(nodes.length)], String.format(body, known, System.nanoTime(), UUID.randomUUID()));
        pool.schedule(() -> gossip(me, nodes), 200 + random.nextInt(400), TimeUnit.MILLISECONDS);
    }

    static void handle(String line) {
        String type = field(line, "type"), me = field(line, "dest");
        for (String message : (field(line, "message") + field(line, "messages")).split(","))
            if (!message.isEmpty()) known.add(message);
        String reply = String.format("\"type\":\"%s_ok\",\"in_reply_to\":%s", type, field(line, "msg_id"));
        if (!type.equals("gossip"))
            send(me, field(line, "src"), type.equals("read") ? reply.concat(",\"messages\":" + known) : reply);
        if (type.equals("init")) gossip(me, field(line, "node_ids").split(","));
    }

    public static void main(String[] arguments) {
        new BufferedReader(new InputStreamReader(System.in)).lines().forEach(line -> pool.execute(() -> handle(line)));
    }
}
