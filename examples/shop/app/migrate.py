"""Creates the table of orders, once, before the other programs start."""

from stores import sql

sql("CREATE TABLE IF NOT EXISTS orders (name text PRIMARY KEY)")
