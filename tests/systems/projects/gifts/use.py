"""A test that hands a job straight to RQ."""

import os
import time

from redis import Redis
from rq import Queue, Retry

queue = Queue(connection=Redis("127.0.0.1", int(os.environ["POLYARCH_PORT_REDIS"])))
queue.enqueue("work.credit", "wedding", 7, retry=Retry(max=5))
time.sleep(0.5)
