import java.time.Duration;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/** Sends a message, consumes it in a group, commits, and waits. Its arguments are an address, a name and a protocol. */
class Client {
    public static void main(String[] arguments) throws Exception {
        String name = arguments[1];
        Map<String, Object> settings = Map.of(
            "bootstrap.servers", arguments[0], "group.id", name, "group.protocol", arguments[2],
            "enable.auto.commit", false, "auto.offset.reset", "earliest", "enable.metrics.push", false);
        new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer()).send(new ProducerRecord<>(name, "7")).get();
        var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer());
        consumer.subscribe(List.of(name));
        while (consumer.poll(Duration.ofSeconds(1)).isEmpty()) {}
        consumer.commitSync();
        System.in.read();
    }
}
