package shop;

import jakarta.persistence.*;

/** Hibernate allocates its ids fifty at a time. */
@Entity
@Table(name = "orders")
class Purchase {
    @Id @GeneratedValue Long id;
    String reference;
    String status = "placed";
}
