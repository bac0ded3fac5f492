package shop;

import jakarta.persistence.EntityManager;
import java.util.List;
import java.util.Map;
import java.util.function.BooleanSupplier;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.kafka.core.KafkaTemplate;
import org.springframework.scheduling.annotation.Scheduled;
import org.springframework.transaction.support.TransactionTemplate;
import org.springframework.web.bind.annotation.*;

@RestController
class Web {
    record Basket(String reference, List<String> items) {}

    @Autowired EntityManager entities;
    @Autowired JdbcTemplate jdbc;
    @Autowired TransactionTemplate transactions;
    @Autowired KafkaTemplate<String, String> kafka;

    @PostMapping("/orders")
    Map<String, String> place(@RequestBody Basket basket) {
        return change(basket.reference(), "placed", () -> {
            if (!jdbc.queryForList("SELECT id FROM orders WHERE reference = ?", basket.reference()).isEmpty()) {
                return false;
            }
            var order = new Purchase();
            order.reference = basket.reference();
            entities.persist(order);
            for (String item : basket.items()) {
                var line = new Line();
                line.orderId = order.id;
                line.item = item;
                entities.persist(line);
            }
            entities.flush();
            return true;
        });
    }

    @PostMapping("/orders/{reference}/cancel")
    Map<String, String> cancel(@PathVariable String reference) {
        String update = "UPDATE Purchase SET status = 'cancelled' WHERE reference = ?1 AND status = 'placed'";
        return change(reference, "cancelled", () -> entities.createQuery(update).setParameter(1, reference).executeUpdate() > 0);
    }

    /** Stores an event together with the work that it announces. */
    Map<String, String> change(String reference, String kind, BooleanSupplier work) {
        boolean changed = transactions.execute(status -> {
            boolean done = work.getAsBoolean();
            if (done && !Shop.BUG.equals("no-event")) {
                jdbc.update("INSERT INTO outbox (reference, kind) VALUES (?, ?)", reference, kind);
            }
            return done;
        });
        if (changed && Shop.BUG.equals("no-event")) {
            publish(reference, kind);
        }
        return Map.of("status", kind);
    }

    void publish(String reference, String kind) {
        String key = Shop.BUG.equals("two-partitions") ? kind : reference;
        kafka.send("orders", key.length() % 2, key, kind + " " + reference).join();
    }

    @Scheduled(fixedDelay = 100)
    void relay() {
        for (var event : jdbc.queryForList("SELECT id, reference, kind FROM outbox ORDER BY id LIMIT 1")) {
            publish((String) event.get("reference"), (String) event.get("kind"));
            jdbc.update("DELETE FROM outbox WHERE id = ?", event.get("id"));
        }
    }

    @GetMapping("/orders/{reference}")
    Map<String, Object> show(@PathVariable String reference) {
        return jdbc.queryForMap("""
            SELECT (SELECT status FROM orders WHERE reference = ?) AS status,
            (SELECT min(status) FROM shipments WHERE reference = ?) AS shipment, amount AS boxes FROM stock""",
            reference, reference);
    }
}
