package shop;

import jakarta.persistence.*;

@Entity
@Table(name = "lines")
class Line {
    @Id @GeneratedValue Long id;
    Long orderId;
    String item;
}
