"""A shop whose services share one database: checkouts and cancellations commit together, in batches.

The saga of ``services.py`` takes four transactions for an order.  One of them locks the order's products
until it has committed, so orders of a popular product commit one after another, however many cores there are.

With one database no saga is needed.  A logic server collects the requests that arrive while its previous
transaction runs, and executes them all in the next one (*group commit*; DeWitt et al., "Implementation
techniques for main memory database systems", SIGMOD 1984).  A higher load makes the batches larger, and the
locks are held about as long.  The price: orders, stock and payments can no longer have separate databases.
"""

from __future__ import annotations

from collections import Counter
from dataclasses import dataclass
from typing import Any, Literal

from msgspec.structs import replace

from polyarch.catalogue.blocks.ports.table_queue import TableQueue
from polyarch.catalogue.blocks.ports.tables import Tables
from polyarch.catalogue.blocks.shop.services import (
    SHOP,
    Fulfilment,
    Orchestrator,
    Orders,
    Payments,
    Products,
    Users,
)
from polyarch.catalogue.blocks.shop.sweeps import limited
from polyarch.catalogue.blocks.stores.batcher import Batcher
from polyarch.core import parameter, services
from polyarch.core.rows import Key, Row
from polyarch.core.wiring import Services
from polyarch.jobs.shop import PAGE, Cancelled, Declined, NotFound, OutOfStock, Taken
from polyarch.jobs.shop_books import Order, Payment, Product, Reservation, Shipment, amounts

Checkout = Literal["saga", "batched"]


def checkout_parameter() -> Any:
    """The parameter of an architecture that has one database."""
    return parameter("saga", "a transaction for each step of an order, or one for all waiting orders")


def shop_on(tables: Tables, checkout: Checkout) -> Services:
    """All services on one database, the orchestrator first."""
    kinds = SHOP if checkout == "saga" else (Till, Users, Products, Orders, Payments, Dispatch)
    return services(kinds, tables=tables, queue=TableQueue(tables))


@dataclass
class _Request:
    """A checkout or a cancellation.  After its batch has committed, ``order`` is the stored order."""

    order: Order
    cancels: bool
    declined: Declined | None = None


class Till(Orchestrator):
    """Sells and cancels in batches, each in one transaction.  No order is ever half done."""

    tables: Tables

    async def start(self) -> None:
        self.requests: list[_Request] = []
        self.batcher = Batcher(self, self._commit)

    async def checkout(self, order_id: str) -> Order:
        with self.working():
            basket = await self.surely(lambda: self.users.basket(order_id))
            wanted = Order(order_id, basket.customer, basket.lines)
            order = await self.surely(lambda: self._submit(_Request(wanted, cancels=False)))
        if order.status == "cancelled":
            raise Cancelled(order.reason)
        return order

    async def cancel(self, order_id: str) -> Order:
        with self.working():
            order = await self.surely(lambda: self.orders.order(order_id))
            return await self.surely(lambda: self._submit(_Request(order, cancels=True)))

    async def _submit(self, request: _Request) -> Order:
        self.requests.append(request)
        await self.batcher.run()
        if request.declined is not None:
            raise request.declined
        return request.order

    async def _commit(self) -> None:
        requests, self.requests = self.requests, []
        async with self.tables.transaction() as t:
            t.expect_many_rows()
            before = await t.claim(*(request.order for request in requests))
            # Lock the orders' own rows first, so that the contended products are locked only briefly.
            await t.put(*(row for order in before.values() for row in _books(order)))
            codes = {line.product for order in before.values() for line in order.lines}
            shelf = await t.get_many(Product, sorted(codes))
            orders, stock = dict(before), Counter({p.code: p.stock for p in shelf.values()})
            for request in requests:
                id = request.order.order_id
                orders[id] = request.order = _executed(request, orders[id], shelf, stock)
            changed = [order for id, order in orders.items() if order != before[id]]
            await t.put(
                *(replace(p, stock=stock[p.code]) for p in shelf.values() if stock[p.code] != p.stock),
                *(row for order in changed for row in (order, *_books(order))),
            )


def _executed(request: _Request, order: Order, shelf: dict[Key, Product], stock: Counter[str]) -> Order:
    """The stored order after a request, which also changes ``stock``.  A repeated request changes nothing."""
    wanted = amounts(order.lines)
    if request.cancels:
        if order.status == "cancelled":
            return order
        stock.update(wanted)
        return replace(order, status="cancelled", reason="cancelled by the customer")
    if (order.customer, order.lines) != (request.order.customer, request.order.lines):
        request.declined = Taken(f"order {order.order_id!r} was placed with another basket: use a new id")
        return order
    if order.status != "placed":
        return order
    for code, number in wanted.items():
        if code not in shelf:
            request.declined = NotFound(f"no such product: {code!r}")
        elif stock[code] < number:
            request.declined = OutOfStock(f"{number} of {code} are wanted, {stock[code]} are left")
        if request.declined is not None:
            reason = f"{request.declined.code}: {request.declined.detail}"
            return replace(order, status="cancelled", reason=reason)
    stock.subtract(wanted)
    return replace(order, status="confirmed", total=sum(shelf[code].price * n for code, n in wanted.items()))


def _books(order: Order) -> tuple[Row, Row]:
    """The reservation and the payment that belong to an order in its present state."""
    undone = order.status == "cancelled"
    return (
        Reservation(order.order_id, order.lines, order.total, released=undone),
        Payment(order.order_id, order.customer, order.total, order.total * undone, closed=undone),
    )


class Dispatch(Fulfilment):
    """Ships confirmed orders, which it finds in the shared database without a queue."""

    async def start(self) -> None:
        self.every(0.2, limited(self._ship_confirmed), jitter=0.5)

    async def _ship_confirmed(self) -> None:
        while True:
            async with self.tables.transaction() as t:
                t.expect_many_rows()
                ids = [order.order_id for order in await t.select(Order, status="confirmed", limit=PAGE)]
                if not ids:
                    return
                orders = (await t.get_many(Order, ids)).values()
                shipped = [replace(o, status="shipped") for o in orders if o.status == "confirmed"]
                now = self.now
                await t.put(*shipped, *(Shipment(order.order_id, at=now) for order in shipped))
            if len(ids) < PAGE:
                return
