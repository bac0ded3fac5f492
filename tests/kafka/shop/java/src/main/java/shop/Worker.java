package shop;

import com.zaxxer.hikari.HikariDataSource;
import java.sql.Connection;
import java.sql.SQLException;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.serialization.StringDeserializer;

/** Two consumers of one group. It does without Spring, which would make each restart slow. */
class Worker {
    static final HikariDataSource POOL = new HikariDataSource();

    static void start() {
        POOL.setJdbcUrl(System.getenv("SPRING_DATASOURCE_URL"));
        POOL.setMaximumPoolSize(2);
        POOL.setAutoCommit(false);
        new Thread(Worker::consume).start();
        consume();
    }

    static void consume() {
        Map<String, Object> settings = Map.of(
            "bootstrap.servers", System.getenv("SPRING_KAFKA_BOOTSTRAP_SERVERS"), "group.id", "shipping",
            "enable.auto.commit", false, "auto.offset.reset", "earliest", "heartbeat.interval.ms", 500,
            "enable.metrics.push", false);
        var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer());
        consumer.subscribe(List.of("orders"));
        while (true) {
            try {
                var records = consumer.poll(Duration.ofSeconds(1));
                if (!records.isEmpty() && Shop.BUG.equals("early-commit")) {
                    consumer.commitSync();
                }
                for (var record : records) {
                    while (!handle(record.value())) {
                        Thread.sleep(100);
                    }
                }
                if (!records.isEmpty() && !Shop.BUG.equals("early-commit")) {
                    consumer.commitSync();
                }
            } catch (KafkaException | InterruptedException error) {
                System.err.println(error);
            }
        }
    }

    static boolean handle(String event) {
        String kind = event.split(" ")[0], reference = event.split(" ")[1];
        try (Connection db = POOL.getConnection()) {
            if (Shop.BUG.equals("handled-twice") || run(db, "INSERT INTO handled VALUES (?) ON CONFLICT DO NOTHING", event) > 0) {
                if (kind.equals("cancelled")) {
                    run(db, "UPDATE shipments SET status = 'cancelled' WHERE reference = ?", reference);
                } else {
                    run(db, "INSERT INTO shipments VALUES (?, 'ready')", reference);
                    run(db, "UPDATE stock SET amount = amount - 1 WHERE item = ?", "box");
                }
            }
            db.commit();
            return true;
        } catch (SQLException error) {
            System.err.println(error);
            return false;
        }
    }

    static int run(Connection db, String sql, String value) throws SQLException {
        try (var statement = db.prepareStatement(sql)) {
            statement.setString(1, value);
            return statement.executeUpdate();
        }
    }
}
