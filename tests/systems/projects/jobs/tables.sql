CREATE TABLE dials (id integer PRIMARY KEY, level integer);
CREATE TABLE albums (id integer PRIMARY KEY);
CREATE TABLE covers (album integer PRIMARY KEY REFERENCES albums ON DELETE CASCADE);
INSERT INTO albums VALUES (1), (2);
INSERT INTO dials VALUES (1, 0);
