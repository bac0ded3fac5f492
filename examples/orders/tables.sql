CREATE TABLE users (name text PRIMARY KEY);
CREATE TABLE products (name text PRIMARY KEY);
CREATE TABLE reservations (id text PRIMARY KEY, state text NOT NULL);
CREATE TABLE orders (id text PRIMARY KEY);
CREATE TABLE queue (id text PRIMARY KEY);
CREATE TABLE payments (id text PRIMARY KEY);

INSERT INTO users VALUES ('ada');
INSERT INTO products VALUES ('kettle');
