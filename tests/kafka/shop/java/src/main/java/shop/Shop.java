package shop;

import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.scheduling.annotation.EnableScheduling;

/** A shop whose orders reach a worker through Kafka. It is correct unless $BUG names one of four mistakes. */
@SpringBootApplication
@EnableScheduling
public class Shop {
    static final String BUG = System.getenv().getOrDefault("BUG", "");

    public static void main(String[] arguments) {
        if (arguments[0].equals("web")) {
            SpringApplication.run(Shop.class);
        } else {
            Worker.start();
        }
    }
}
