"""Shows without Polyarch what django-oscar does with two requests that overlap.  It needs PostgreSQL
on the PATH, and a user other than root:

    .venv-real/bin/python tests/real/double_click.py
"""

import itertools
import subprocess
import sys
import tempfile
import threading
from pathlib import Path

import django
from django.apps import apps
from django.conf import settings
from django.core.management import call_command
from django.db import connection
from django.test import Client

sys.path.append(str(Path(__file__).with_name("projects") / "oscar"))
import settings as project

STEPS = [
    ("/catalogue/field-guide_1/", None),
    ("/basket/add/1/", {"quantity": 1}),
    (
        "/checkout/shipping-address/",
        {"first_name": "A", "last_name": "B", "line1": "C", "line4": "D", "postcode": "N1 9GU"},
    ),
    ("/checkout/preview/", {"action": "place_order"}),
]
numbers = itertools.count()


def rows(model):
    return apps.get_model(model).objects


def send(cookies, step):
    client = Client(SERVER_NAME="localhost", raise_request_exception=False)
    client.cookies.update(cookies)
    path, form = step
    return (client.post(path, form, follow=True) if form else client.get(path)).status_code


def twice(before, step, held_at):
    """Send a step twice for a new customer: the second time just before this statement, or afterwards."""
    user, client, statuses = (
        rows("auth.User").create(username=next(numbers), email="a@example.com"),
        Client(),
        [],
    )
    client.force_login(user)
    for earlier in before:
        send(client.cookies, earlier)
    second = threading.Thread(target=lambda: statuses.append(send(client.cookies, step)))

    def hold(execute, sql, *rest):
        if held_at and sql.startswith(held_at) and not second.ident:
            second.start()
            second.join(20)
        return execute(sql, *rest)

    with connection.execute_wrapper(hold):
        statuses.append(send(client.cookies, step))
    if not held_at:
        second.start()
    second.join()
    baskets = [f"{one.status} with {one.num_items}" for one in user.baskets.order_by("id")]
    return f"answers {statuses}, baskets {baskets}, orders {user.orders.count()}"


def main(folder):
    project.DATABASES["default"] |= {"HOST": folder, "NAME": "postgres"}
    given = {name: value for name, value in vars(project).items() if name.isupper()}
    settings.configure(**{**given, "MEDIA_ROOT": folder, "LOGGING": {}})
    django.setup()
    call_command("migrate", verbosity=0)
    rows("address.Country").create(iso_3166_1_a2="GB", is_shipping_country=True)
    book = rows("catalogue.Product").create(
        title="Field guide", product_class=rows("catalogue.ProductClass").create(name="Book")
    )
    book.stockrecords.create(
        partner=rows("partner.Partner").create(name="Press"), price=12, num_in_stock=1000
    )
    for before, step, statement in (
        (0, 0, 'INSERT INTO "basket_basket"'),
        (1, 1, 'INSERT INTO "basket_line"'),
        (2, 1, 'UPDATE "basket_line"'),
        (3, 3, 'UPDATE "basket_basket"'),
    ):
        print(STEPS[step][0], "\n  one after the other:", twice(STEPS[:before], STEPS[step], ""))
        print(f"  during {statement}:", twice(STEPS[:before], STEPS[step], statement), flush=True)


with tempfile.TemporaryDirectory() as scratch:
    control = ["pg_ctl", "--silent", "-D", f"{scratch}/data", "-l", f"{scratch}/log"]
    subprocess.run([*control, "init", "-o", "-U oscar -A trust -E UTF8 --no-sync"], check=True)
    subprocess.run([*control, "start", "-o", f"-F -k {scratch} -c listen_addresses="], check=True)
    try:
        main(scratch)
    finally:
        subprocess.run([*control, "stop", "-m", "immediate"], check=True)
