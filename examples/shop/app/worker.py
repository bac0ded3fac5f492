"""Moves orders from the queue in Redis into PostgreSQL."""

from stores import redis, sql

while True:
    # An order stays in Redis until it is stored, so a crash loses none.  But this program ends as soon as
    # Redis or PostgreSQL is away, and nothing restarts it.
    name = redis("LINDEX", "storing", 0) or redis("BRPOPLPUSH", "orders", "storing", 1)
    if name is not None:
        sql("INSERT INTO orders (name) VALUES ($1) ON CONFLICT DO NOTHING", name)
        redis("LREM", "storing", 0, name)
