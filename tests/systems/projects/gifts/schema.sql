CREATE TABLE accounts (name text PRIMARY KEY, credit int);
CREATE TABLE receipts (gift text PRIMARY KEY);
INSERT INTO accounts VALUES ('ada', 0);
