import os

import work
from celery import Celery

app = Celery(broker=os.environ["BROKER"], backend=os.environ["BACKEND"])
app.conf.broker_transport_options = {"confirm_publish": True}


@app.task(acks_late=work.BUG != "lost", autoretry_for=(Exception,), retry_backoff=True, max_retries=8)
def credit(gift, amount):
    return work.credit(gift, amount)


def enqueue(gift):
    credit.delay(**gift)
