CREATE TABLE coupons (code varchar(20) PRIMARY KEY, used boolean NOT NULL DEFAULT false);
CREATE TABLE credits (id serial PRIMARY KEY, amount int NOT NULL);
INSERT INTO coupons (code) VALUES ('SPRING'), ('AUTUMN');
