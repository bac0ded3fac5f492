CREATE SEQUENCE orders_seq INCREMENT BY 50;
CREATE SEQUENCE lines_seq INCREMENT BY 50;
CREATE TABLE orders (id bigint PRIMARY KEY, reference text NOT NULL UNIQUE, status text NOT NULL);
CREATE TABLE lines (id bigint PRIMARY KEY, order_id bigint NOT NULL REFERENCES orders, item text NOT NULL);
CREATE TABLE outbox (id bigserial PRIMARY KEY, reference text NOT NULL, kind text NOT NULL);
CREATE TABLE handled (event text PRIMARY KEY);
CREATE TABLE shipments (reference text NOT NULL, status text NOT NULL);
CREATE TABLE stock (item text PRIMARY KEY, amount integer NOT NULL);
INSERT INTO stock VALUES ('box', 100);
