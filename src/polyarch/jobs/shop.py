"""Serve a shop: browse, fill a basket, check out and pay, cancel.

The port and the workload; the checks are in ``shop_books.py``.  Money is in pence.  The client chooses an
order's id together with its basket, so a repeated request refers to the same order.
"""

from __future__ import annotations

import math
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Sequence
from importlib.resources import files
from pathlib import Path
from typing import Any

import msgspec

from polyarch.core import (
    Done,
    Job,
    Node,
    Operation,
    Random,
    Refused,
    Timeout,
    Verdict,
    Visit,
    get,
    parameter,
    post,
)
from polyarch.core.rows import key_of
from polyarch.jobs.shop_books import (
    Books,
    Checks,
    Customer,
    Id,
    Line,
    Lines,
    Order,
    Payment,
    Product,
    Reservation,
    Shipment,
)
from polyarch.jobs.workload.online_retail import Invoice, OnlineRetail
from polyarch.jobs.workload.popularity import Popularity, at_quantile

PAGE = 200
"""Maximum number of rows in a page of a listing."""
_SUPPLIES = 5
"""Attempts to add a page of the catalogue."""


class Declined(Refused, code="declined"):
    """The shop declines the request: a valid answer, which a retry does not change."""


class OutOfStock(Declined, code="out-of-stock"):
    """There are not enough units of a product."""


class NotFound(Declined, code="not-found"):
    """There is no such product, basket or order."""


class Cancelled(Declined, code="cancelled"):
    """The order was cancelled: it cannot be checked out."""


class Taken(Declined, code="taken"):
    """The id was already used for an order with a different basket."""


class Shop(Node):
    """The port: the operations for a shop's clients."""

    timeout = 5.0

    @get("/products")
    async def browse(self, after: str = "") -> tuple[Product, ...]:
        """Some products in the order of their codes, from the first one after ``after``."""
        raise NotImplementedError

    @get("/products/{code}")
    async def product(self, code: str) -> Product:
        """One product."""
        raise NotImplementedError

    @post("/baskets/{order_id}")
    async def fill(self, order_id: Id, customer: Customer, lines: Lines) -> int:
        """Set the lines of the basket that will become this order; returns their number.  A guest's
        ``customer`` is empty.  ``Taken``: the basket has already become an order with other lines."""
        raise NotImplementedError

    @post("/orders/{order_id}")
    async def checkout(self, order_id: str) -> Order:
        """Order the content of the basket, and pay.  ``OutOfStock``, ``Cancelled``, ``NotFound``.  After a
        Timeout, repeat the request, or read the order."""
        raise NotImplementedError

    @get("/orders/{order_id}")
    async def order(self, order_id: str) -> Order:
        """The current state of an order."""
        raise NotImplementedError

    @post("/orders/{order_id}/cancel")
    async def cancel(self, order_id: str) -> Order:
        """Cancel an order: return its goods and refund the payment."""
        raise NotImplementedError

    @post("/products")
    async def supply(self, products: tuple[Product, ...]) -> int:
        """Add or replace products; returns their number."""
        raise NotImplementedError

    @get("/audit/settle")
    async def settle(self, seconds: float = 1.0) -> int:
        """Wait up to ``seconds`` until every order is shipped or cancelled; returns the number of remaining
        ones."""
        raise NotImplementedError

    @get("/audit/orders")
    async def audit_orders(self, after: str = "") -> tuple[Order, ...]:
        """A page of the orders, beginning with the first id after ``after``."""
        raise NotImplementedError

    @get("/audit/reservations")
    async def audit_reservations(self, after: str = "") -> tuple[Reservation, ...]:
        """A page of the reservations."""
        raise NotImplementedError

    @get("/audit/payments")
    async def audit_payments(self, after: str = "") -> tuple[Payment, ...]:
        """A page of the payments."""
        raise NotImplementedError

    @get("/audit/shipments")
    async def audit_shipments(self, after: str = "") -> tuple[Shipment, ...]:
        """A page of the shipments."""
        raise NotImplementedError


class ShopJob(Job):
    """Serve a shop: browse, fill a basket, check out and pay, cancel.

    A visit views products, fills a basket, checks out, reads the order, and sometimes cancels it.
    Popularity, basket sizes, quantities, prices, guests, returning customers and cancellations are those of a
    real retailer (``shop_profile.json``).  The number of product views before an order is not in that data:
    the default is the shopping mix of the TPC-W benchmark, 80 % browsing and 20 % ordering interactions,
    which means 8 views for the two ordering interactions of a visit (basket, checkout).
    """

    name = "shop"
    port = Shop
    expected_refusals = frozenset({"declined", "out-of-stock", "not-found", "cancelled", "taken"})
    runtime = "local"
    independent_visits = True

    profile: dict[str, Any] = msgspec.json.decode(
        files("polyarch.jobs").joinpath("shop_profile.json").read_bytes()
    )

    products: int = parameter(profile["products"], "products in the catalogue", least=1, most=100_000)
    stock: int = parameter(1_000_000, "units of each product at the start", least=0, most=10**9)
    browse_per_order: float = parameter(8.0, "mean number of product views before each order", least=0)
    guests: float = parameter(profile["guest_share"], "share of orders without a customer", least=0, most=1)
    cancellations: float = parameter(
        profile["cancellation_share"], "cancellations as a share of all documents", least=0, most=0.5
    )

    def __init__(self, **values: Any) -> None:
        super().__init__(**values)
        self._cancel = self.cancellations / (1 - self.cancellations)
        # Each product view is a separate visit; an order is fill, checkout, order, and sometimes cancel.
        self.mean_visit = (self.browse_per_order + 3 + self._cancel) / (self.browse_per_order + 1)
        self.catalogue = list(self._invented())
        """The catalogue that ``prepare`` adds, and ``check`` uses."""
        self.left_out: Counter[str] = Counter()
        """The parts of a trace that were not replayed: number by reason."""
        self._orders: OnlineRetail | None = None

    # -- the workload ---------------------------------------------------------------------------------------

    def _invented(self) -> Iterator[Product]:
        # Prices belong to the catalogue, not to a run: evenly spaced quantiles, in random order.
        quantiles, n = self.profile["unit_price_gbp_quantiles"], self.products
        pounds = [at_quantile(quantiles, (i + 0.5) / n) for i in range(n)]
        Random(1997).shuffle(pounds)
        for i, price in enumerate(pounds):
            yield Product(f"p{i:05d}", f"Product {i}", round(100 * price), self.stock)

    def visits(self, random: Random) -> Iterator[Visit]:
        popularity = Popularity(self.products, self.profile["popularity_zipf_exponent"])
        # Popular products must not be at one end of the table.
        codes = [p.code for p in self.catalogue]
        Random(7).shuffle(codes)

        def draw() -> str:
            return codes[popularity.draw(random)]

        customers = _Customers(self.profile["orders_per_customer_quantiles"])
        quantities = [tuple(pair) for pair in self.profile["quantity_quantiles"]]
        go_on = self.browse_per_order / (1 + self.browse_per_order)
        while True:
            while random.chance(go_on):  # a geometric number with the right mean
                # One view in ten is of a list.
                yield (Operation("browse" if random.chance(0.1) else "product", (draw(),)),)
            order_id = f"{random.bits64():016x}"
            customer = "" if random.chance(self.guests) else customers.next(random)
            count = round(at_quantile(self.profile["lines_per_order_quantiles"], random.random()))
            chosen: dict[str, None] = {}
            # Drawing the last unpopular products of a small catalogue would take for ever.
            count = min(count, (self.products + 1) // 2)
            while len(chosen) < count:
                chosen[draw()] = None
            lines = tuple([Line(code, round(at_quantile(quantities, random.random()))) for code in chosen])
            visit = [
                Operation("fill", (order_id, customer, lines)),
                Operation("checkout", (order_id,)),
                Operation("order", (order_id,)),
            ]
            if random.chance(self._cancel):
                visit.append(Operation("cancel", (order_id,)))
            yield tuple(visit)

    def trace(self, path: Path) -> Iterator[tuple[float, Visit]]:
        """Replay real orders in the format of Online Retail; ``ValueError`` if the file cannot be read.

        The file is read twice: now, for the catalogue that ``prepare`` will add (each product at its first
        price in the file, with enough stock), and again while the visits are generated.  Lines that are not
        products (postage, discounts, bank charges) or not sales (write-offs) are omitted and counted in
        ``left_out``.  A cancellation cancels its customer's latest order with one of its products; if that
        order is from before the file, it is omitted.
        """
        orders = self._orders
        if orders is None or orders.path != path:
            orders = self._orders = OnlineRetail(path)
        self.left_out = orders.left_out.copy()
        self.catalogue = [Product(p.code, p.name, p.price, max(self.stock, p.sold)) for p in orders.products]
        return self._replayed(orders.invoices())

    def _replayed(self, trace: Iterable[Invoice]) -> Iterator[tuple[float, Visit]]:
        orders: dict[str, list[tuple[str, frozenset[str]]]] = {}  # by customer, latest last
        for invoice in trace:
            products = frozenset(line.product for line in invoice.lines)
            known = orders.setdefault(invoice.customer, []) if invoice.customer else []
            if not invoice.cancels:
                known.append((invoice.id, products))
                lines = tuple(Line(line.product, line.quantity) for line in invoice.lines)
                fill = Operation("fill", (invoice.id, invoice.customer, lines))
                yield invoice.seconds, (fill, Operation("checkout", (invoice.id,)))
                continue
            match = next((o for o in reversed(known) if o[1] & products), None)
            if match is None:
                self.left_out["cancellations of orders that are not in the file"] += 1
                continue
            known.remove(match)
            yield invoice.seconds, (Operation("cancel", (match[0],)),)

    async def prepare(self, client: Any) -> None:
        for i in range(0, len(self.catalogue), PAGE):
            for left in reversed(range(_SUPPLIES)):
                try:
                    await client.supply(tuple(self.catalogue[i : i + PAGE]))
                    break
                except Timeout:  # a first request also opens connections, which is slow on a busy machine
                    if not left:
                        raise

    # -- the correctness model ------------------------------------------------------------------------------

    async def audit(self, client: Any) -> Books:
        # A sweep repairs what a crash left unfinished, and lost messages are redelivered after a while.
        # After a heavy load many orders remain to be shipped: wait as long as there is progress.
        least, patience = math.inf, 15
        while patience and (left := await client.settle(1.0)):
            patience = 15 if left < least else patience - 1
            least = min(least, left)
        return Books(
            await _all(client.browse),
            await _all(client.audit_orders),
            await _all(client.audit_reservations),
            await _all(client.audit_payments),
            await _all(client.audit_shipments),
        )

    def may_be_torn(self, audit: Any) -> bool:
        verdicts = Checks((), audit, self.catalogue).verdicts() if isinstance(audit, Books) else []
        return any(verdict.holds is False for verdict in verdicts)

    async def queued(self, client: Any, history: Sequence[Done]) -> list[tuple[float, float]]:
        """An order waits from its checkout until it is shipped, unless it is cancelled."""
        shipped = {shipment.order_id: shipment.at for shipment in await _all(client.audit_shipments)}
        cancelled = {done.arguments[0] for done in history if done.name == "cancel"}
        sold = {done.arguments[0]: done.end for done in history if done.name == "checkout" and done.ok}
        return [(at, shipped.get(id, math.inf)) for id, at in sold.items() if id not in cancelled]

    def check(self, history: Sequence[Done], audit: Any) -> list[Verdict]:
        books = audit if isinstance(audit, Books) else msgspec.convert(msgspec.to_builtins(audit), Books)
        return Checks(history, books, self.catalogue).verdicts()


class _Customers:
    """Chooses the customer of the next order: a new or a returning one, as often as in the profile."""

    def __init__(self, quantiles: Sequence[tuple[float, float]]) -> None:
        self._quantiles = quantiles
        self._mean = sum(round(at_quantile(quantiles, (i + 0.5) / 1000)) for i in range(1000)) / 1000
        self._count = 0
        self._returning: list[str] = []

    def next(self, random: Random) -> str:
        if self._returning and not random.chance(1 / self._mean):
            at = random.below(len(self._returning))
            self._returning[at], self._returning[-1] = self._returning[-1], self._returning[at]
            return self._returning.pop()
        self._count += 1
        customer = f"c{self._count:06d}"
        self._returning += [customer] * (round(at_quantile(self._quantiles, random.random())) - 1)
        return customer


async def _all(page: Callable[[str], Any]) -> tuple[Any, ...]:
    """All rows of a paged listing."""
    rows: list[Any] = []
    after = ""
    while more := await page(after):
        rows += more
        after = str(key_of(more[-1]))
    return tuple(rows)
