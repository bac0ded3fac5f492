import contextlib
import json
import os
import time

import pika
from work import BUG, credit


@contextlib.contextmanager
def gifts():
    with pika.BlockingConnection(pika.URLParameters(os.environ["BROKER"])) as connection:
        channel = connection.channel()
        channel.queue_declare("gifts", durable=True)
        yield channel


def enqueue(gift):
    with gifts() as channel:
        channel.confirm_delivery()
        channel.basic_publish("", "gifts", json.dumps(gift), pika.BasicProperties(delivery_mode=2))


def consume():
    with gifts() as channel:
        for delivery, _, body in channel.consume("gifts", auto_ack=BUG == "lost"):
            credit(**json.loads(body))
            if BUG != "lost":
                channel.basic_ack(delivery.delivery_tag)


while __name__ == "__main__":
    with contextlib.suppress(Exception):
        consume()
    time.sleep(0.3)
