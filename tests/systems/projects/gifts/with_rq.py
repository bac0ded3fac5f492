from redis import Redis
from rq import Queue, Retry
from work import BUG, credit

queue = Queue(connection=Redis("redis"))


def enqueue(gift):
    queue.enqueue(credit, **gift, retry=None if BUG == "lost" else Retry(max=5))
