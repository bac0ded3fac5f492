"""The services of a shop, each with its own data, and the orchestrator that combines them.

    Orchestrator ── fill ──────────────> Users         customers, baskets
                 ── place … confirm ───> Orders        orders, outbox ── queue ──> Fulfilment   shipments
                 ── reserve, release ──> Products      catalogue, stock, reservations
                 ── charge, refund ────> Payments      payments

A checkout is a saga (Garcia-Molina and Salem, "Sagas", SIGMOD 1987): a step in each service, and for each
step a compensating one that undoes it.  It is correct despite crashes and delays because:

* Every step carries the order's id: a repeated attempt finds the result of the first one, and does nothing.
* The order's row decides.  It changes from *placed* to *confirmed* or to *cancelling* in one transaction.
* A compensating step leaves a mark even if there was nothing to undo, so that a late step is declined.
* An order that stays placed or cancelling for long is continued by the next sweep of any orchestrator.
* A confirmed order and the message about it are written in one transaction (an *outbox*).  The message is
  published until the queue has it; its consumer ships an order once, however often the message is delivered.

Services reach their data, the queue and each other only through ``tables``, ``queue`` and references.
"""

from __future__ import annotations

import contextlib
from collections.abc import Awaitable, Callable, Iterator
from typing import TypeVar

from msgspec.structs import replace

from polyarch.catalogue.blocks.ports.queue import Queue
from polyarch.catalogue.blocks.ports.tables import Tables, Transaction
from polyarch.catalogue.blocks.shop.sweeps import limited
from polyarch.core import Conflict, Failure, Node, Record, Refused, Timeout, Web, rpc
from polyarch.core.rows import Row
from polyarch.jobs.shop import PAGE, Cancelled, Declined, NotFound, OutOfStock, Shop, Taken
from polyarch.jobs.shop_books import (
    HALF_DONE,
    Customer,
    Id,
    Line,
    Lines,
    Order,
    Payment,
    Product,
    Reservation,
    Shipment,
    amounts,
)

T = TypeVar("T")


class User(Row):
    """A customer with an account."""

    name: str


class Basket(Row):
    """The products that a customer is about to order."""

    order_id: str
    customer: str
    lines: tuple[Line, ...]


class Outbox(Row):
    """An order whose confirmation is yet to be published."""

    order_id: str


class Confirmed(Record):
    """The message that an order should be shipped."""

    order_id: str


class Users(Node):
    """Customers and their baskets."""

    tables: Tables

    @rpc
    async def fill(self, order_id: str, customer: str, lines: tuple[Line, ...]) -> int:
        """Fill a basket; ``Taken`` if its contents differ.  A customer's first basket registers the
        customer."""
        basket = Basket(order_id, customer, lines)
        async with self.tables.transaction() as t:
            if customer:
                await t.insert(User(customer))
            if not await t.insert(basket) and await t.get(Basket, order_id, lock=False) != basket:
                raise Taken(f"there is another basket for order {order_id!r}")
        return len(lines)

    @rpc
    async def refill(self, order_id: str, customer: str, lines: tuple[Line, ...]) -> int:
        """Replace the contents of a basket."""
        async with self.tables.transaction() as t:
            if customer:
                await t.insert(User(customer))
            await t.put(Basket(order_id, customer, lines))
        return len(lines)

    @rpc
    async def basket(self, order_id: str) -> Basket:
        """The contents of a basket."""
        async with self.tables.transaction() as t:
            basket = await t.get(Basket, order_id, lock=False)
        if basket is None:
            raise NotFound(f"no such basket: {order_id!r}")
        return basket


class Products(Node):
    """The catalogue, the stock and the reservations."""

    tables: Tables

    @rpc
    async def browse(self, after: str) -> tuple[Product, ...]:
        """A page of the catalogue."""
        async with self.tables.transaction() as t:
            return tuple(await t.select(Product, after=after, limit=PAGE // 10))

    @rpc
    async def product(self, code: str) -> Product:
        """One product."""
        async with self.tables.transaction() as t:
            product = await t.get(Product, code, lock=False)
        if product is None:
            raise NotFound(f"no such product: {code!r}")
        return product

    @rpc
    async def supply(self, products: tuple[Product, ...]) -> int:
        """Add or replace products."""
        async with self.tables.transaction() as t:
            await t.put(*products)
        return len(products)

    @rpc
    async def reserve(self, order_id: str, lines: tuple[Line, ...]) -> int:
        """Reserve an order's goods, once, and return their price.  ``OutOfStock``: nothing is reserved."""
        wanted = amounts(lines)
        async with self.tables.transaction() as t:
            done = await t.get(Reservation, order_id)
            if done is not None:
                if done.released:
                    raise Cancelled(f"the goods of {order_id} were released")
                return done.total
            shelf = await t.get_many(Product, wanted)
            for code, number in wanted.items():
                if code not in shelf:
                    raise NotFound(f"no such product: {code!r}")
                if shelf[code].stock < number:
                    raise OutOfStock(f"{number} of {code} are wanted, {shelf[code].stock} are left")
            total = sum(shelf[code].price * number for code, number in wanted.items())
            await t.put(*(replace(p, stock=p.stock - wanted[p.code]) for p in shelf.values()))
            if not await t.insert(Reservation(order_id, lines, total)):
                raise Conflict(f"{order_id} is being reserved or released by another request")
        return total

    @rpc
    async def release(self, order_id: str) -> None:
        """Release an order's goods, once; a later ``reserve`` is declined."""
        async with self.tables.transaction() as t:
            if await t.insert(Reservation(order_id, released=True)):
                return
            held = await t.get(Reservation, order_id)
            if held is None or held.released:
                return
            back = amounts(held.lines)
            shelf = await t.get_many(Product, back)
            restocked = (replace(p, stock=p.stock + back[p.code]) for p in shelf.values())
            await t.put(*restocked, replace(held, released=True))

    @rpc
    async def reservations(self, after: str) -> tuple[Reservation, ...]:
        """A page of the reservations."""
        return await _page(self.tables, Reservation, after)


class Payments(Node):
    """Payments and refunds."""

    tables: Tables

    @rpc
    async def charge(self, order_id: str, customer: str, pence: int) -> None:
        """Charge an order, once."""
        async with self.tables.transaction() as t:
            if not await t.insert(Payment(order_id, customer, charged=pence)):
                done = await t.get(Payment, order_id)
                if done is None or done.closed:
                    raise Cancelled(f"the payment of {order_id} was refunded")

    @rpc
    async def refund(self, order_id: str) -> None:
        """Refund an order's payment, once; a later ``charge`` is declined."""
        async with self.tables.transaction() as t:
            if not await t.insert(Payment(order_id, closed=True)):
                done = await t.get(Payment, order_id)
                if done is not None and not done.closed:
                    await t.put(replace(done, refunded=done.charged, closed=True))

    @rpc
    async def payments(self, after: str) -> tuple[Payment, ...]:
        """A page of the payments."""
        return await _page(self.tables, Payment, after)


async def _order(t: Transaction, order_id: str, *, lock: bool = True) -> Order:
    """An existing order; ``NotFound`` otherwise."""
    order = await t.get(Order, order_id, lock=lock)
    if order is None:
        raise NotFound(f"no such order: {order_id!r}")
    return order


class Orders(Node):
    """Orders, and the messages about confirmed ones."""

    tables: Tables
    queue: Queue
    sweep_every: float = 0.5
    """Seconds between two checks for unpublished confirmations."""

    async def start(self) -> None:
        self.every(self.sweep_every, limited(self.sweep))

    @rpc
    async def place(self, order_id: str, customer: str, lines: tuple[Line, ...]) -> Order:
        """Record a wanted order, or return the existing one.  ``Taken`` if its contents differ."""
        order = Order(order_id, customer, lines)
        async with self.tables.transaction() as t:
            if await t.insert(order):
                return order
            there = await t.get(Order, order_id, lock=False) or order
        if (there.customer, there.lines) != (customer, lines):
            raise Taken(f"order {order_id!r} was placed with another basket: use a new id")
        return there

    @rpc
    async def order(self, order_id: str) -> Order:
        """An order's current state."""
        async with self.tables.transaction() as t:
            return await _order(t, order_id, lock=False)

    @rpc
    async def confirm(self, order_id: str, total: int) -> Order:
        """Confirm a placed order.  ``Cancelled`` if it was cancelled before."""
        async with self.tables.transaction() as t:
            order = await _order(t, order_id)
            if order.status in ("cancelling", "cancelled"):
                raise Cancelled(order.reason)
            if order.status != "placed":
                return order
            order = replace(order, status="confirmed", total=total)
            await t.put(order, Outbox(order_id))
        self.spawn(self._publish(order_id))
        return order

    @rpc
    async def cancel(self, order_id: str, reason: str) -> Order:
        """Cancel an order; its goods and money remain to be returned."""
        async with self.tables.transaction() as t:
            order = await _order(t, order_id)
            if order.status not in ("cancelling", "cancelled"):
                order = replace(order, status="cancelling", reason=reason)
                await t.put(order)
        return order

    @rpc
    async def close(self, order_id: str) -> Order:
        """Close a cancelled order, whose goods and money have been returned."""
        async with self.tables.transaction() as t:
            order = await _order(t, order_id)
            if order.status == "cancelling":
                order = replace(order, status="cancelled")
                await t.put(order)
        return order

    @rpc
    async def shipped(self, order_ids: tuple[str, ...]) -> None:
        """Mark these orders as shipped."""
        async with self.tables.transaction() as t:
            orders = await t.get_many(Order, order_ids)
            gone = [replace(o, status="shipped") for o in orders.values() if o.status == "confirmed"]
            if gone:
                await t.put(*gone)

    @rpc
    async def half_done(self) -> tuple[Order, ...]:
        """Orders that an orchestrator must continue."""
        async with self.tables.transaction() as t:
            found = [await t.select(Order, status=status, limit=PAGE) for status in HALF_DONE]
        return tuple(order for orders in found for order in orders)

    @rpc
    async def unsettled(self) -> int:
        """The number of orders that are neither shipped nor cancelled."""
        async with self.tables.transaction() as t:
            return sum([await t.count(Order, status=s) for s in (*HALF_DONE, "confirmed")])

    @rpc
    async def orders(self, after: str) -> tuple[Order, ...]:
        """A page of the orders."""
        return await _page(self.tables, Order, after)

    async def _publish(self, order_id: str) -> None:
        """Publish a confirmation and delete it from the outbox, where it stays after a failure."""
        await self.queue.publish("confirmed", Confirmed(order_id), id=order_id)
        async with self.tables.transaction() as t:
            await t.delete(Outbox, order_id)

    async def sweep(self) -> None:
        """Publish old entries of the outbox, whose publisher crashed or could not reach the queue."""
        async with self.tables.transaction() as t:
            left = await t.select(Outbox, limit=PAGE)
        for row in left:
            await self._publish(row.order_id)


class Fulfilment(Node):
    """Ships confirmed orders."""

    tables: Tables
    queue: Queue
    orders: Orders

    async def start(self) -> None:
        self.spawn(self._work())

    async def _work(self) -> None:
        while True:
            try:
                deliveries = await self.queue.take("confirmed", "fulfilment", Confirmed, at_most=32)
                if deliveries:
                    await self.ship(tuple(d.message.order_id for d in deliveries))
                for delivery in deliveries:
                    await delivery.ack()
            except Failure:  # unacknowledged messages are redelivered
                await self.sleep(0.1 + 0.1 * self.random.random())

    async def ship(self, order_ids: tuple[str, ...]) -> None:
        """Ship these orders, each once.  The order of the two steps makes a repetition safe."""
        async with self.tables.transaction() as t:
            gone = await t.get_many(Shipment, order_ids)
            now = self.now
            fresh = [Shipment(id, at=now) for id in dict.fromkeys(order_ids) if id not in gone]
            if fresh:
                await t.put(*fresh)
        await self.orders.shipped(order_ids)

    @rpc
    async def shipments(self, after: str) -> tuple[Shipment, ...]:
        """A page of the shipments."""
        return await _page(self.tables, Shipment, after)


class Orchestrator(Web, Shop):
    """Combines the services into the shop.  It is stateless, so any number of instances may run."""

    title = "A shop"
    users: Users
    products: Products
    orders: Orders
    payments: Payments
    fulfilment: Fulfilment
    attempts: int = 4
    """Maximum attempts of a step whose outcome is unknown."""
    sweep_every: float = 1.0
    """Seconds between two checks for unfinished orders."""

    under_way = 0
    """The checkouts and cancellations that the orders may not show yet.  Their clients may have given up."""

    @contextlib.contextmanager
    def working(self) -> Iterator[None]:
        self.under_way += 1
        try:
            yield
        finally:
            self.under_way -= 1

    async def start(self) -> None:
        self.seen: set[str] = set()
        self.every(self.sweep_every, limited(self.sweep), jitter=0.2)

    async def browse(self, after: str = "") -> tuple[Product, ...]:
        return await self.products.browse(after)

    async def product(self, code: str) -> Product:
        return await self.products.product(code)

    async def supply(self, products: tuple[Product, ...]) -> int:
        return await self.products.supply(products)

    async def fill(self, order_id: Id, customer: Customer, lines: Lines) -> int:
        try:
            return await self.surely(lambda: self.users.fill(order_id, customer, lines))
        except Taken:
            pass  # a basket may change until it is ordered
        try:
            await self.surely(lambda: self.orders.order(order_id))
        except NotFound:
            return await self.surely(lambda: self.users.refill(order_id, customer, lines))
        raise Taken(f"order {order_id!r} was placed with another basket: use a new id")

    async def checkout(self, order_id: str) -> Order:
        with self.working():
            basket = await self.surely(lambda: self.users.basket(order_id))
            order = await self.surely(lambda: self.orders.place(order_id, basket.customer, basket.lines))
        order = await self.carry_on(order)
        if order.status in ("cancelling", "cancelled"):
            raise Cancelled(order.reason)
        return order

    async def order(self, order_id: str) -> Order:
        return await self.orders.order(order_id)

    async def cancel(self, order_id: str) -> Order:
        with self.working():
            order = await self.surely(lambda: self.orders.cancel(order_id, "cancelled by the customer"))
        return await self.carry_on(order)

    async def carry_on(self, order: Order) -> Order:
        """Complete an order from any state.  A definite refusal undoes the completed steps; after any other
        failure, which is a Timeout, the next sweep continues."""
        id = order.order_id
        try:
            declined: Declined | None = None
            if order.status == "placed":
                try:
                    total = await self.surely(lambda: self.products.reserve(id, order.lines))
                    await self.surely(lambda: self.payments.charge(id, order.customer, total))
                    return await self.surely(lambda: self.orders.confirm(id, total))
                except Declined as refusal:
                    declined = refusal
                    reason = f"{refusal.code}: {refusal.detail}"
                    order = await self.surely(lambda: self.orders.cancel(id, reason))
            if order.status == "cancelling":
                await self.surely(lambda: self.products.release(id))
                await self.surely(lambda: self.payments.refund(id))
                order = await self.surely(lambda: self.orders.close(id))
        except Refused as refusal:
            raise Timeout(f"order {id} is not finished: {refusal}") from None
        if declined is not None:
            raise declined
        return order

    async def surely(self, step: Callable[[], Awaitable[T]]) -> T:
        """Retry an idempotent step until its outcome is known.  Raises a Refused only if no attempt can have
        had an effect or the service declined, else a Timeout."""
        worst: Failure | None = None
        for attempt in range(self.attempts):
            if attempt:
                await self.sleep(0.05 * 2**attempt * (0.5 + self.random.random()))
            try:
                return await step()
            except Declined:
                raise
            except Failure as failure:
                if worst is None or worst.definite:
                    worst = failure
        assert worst is not None
        raise worst

    async def sweep(self) -> None:
        """Continue orders that were already unfinished at the last check: their orchestrator crashed or gave
        up."""
        orders = await self.orders.half_done()
        old = [order for order in orders if order.order_id in self.seen]
        self.seen = {order.order_id for order in orders}
        for order in old:
            try:
                await self.carry_on(order)
            except Failure:
                pass  # declined and undone, or left for the next sweep

    async def settle(self, seconds: float = 1.0) -> int:
        end = self.now + min(seconds, 3.0)
        while True:
            coming = self.under_way  # before the question, whose answer may not count them
            left = await self.orders.unsettled() or coming
            if not left or self.now >= end:
                return left
            await self.sleep(0.1)

    async def audit_orders(self, after: str = "") -> tuple[Order, ...]:
        return await self.orders.orders(after)

    async def audit_reservations(self, after: str = "") -> tuple[Reservation, ...]:
        return await self.products.reservations(after)

    async def audit_payments(self, after: str = "") -> tuple[Payment, ...]:
        return await self.payments.payments(after)

    async def audit_shipments(self, after: str = "") -> tuple[Shipment, ...]:
        return await self.fulfilment.shipments(after)


R = TypeVar("R", bound=Row)


async def _page(tables: Tables, table: type[R], after: str) -> tuple[R, ...]:
    async with tables.transaction() as t:
        return tuple(await t.select(table, after=after, limit=PAGE))


SHOP = (Orchestrator, Users, Products, Orders, Payments, Fulfilment)
"""All services, the front first."""

TABLES: dict[type[Node], tuple[type[Row], ...]] = {
    Users: (User, Basket),
    Products: (Product, Reservation),
    Orders: (Order, Outbox),
    Payments: (Payment,),
    Fulfilment: (Shipment,),
}
"""The tables of each service."""

ALL_TABLES = tuple(table for tables in TABLES.values() for table in tables)
USERS, PRODUCTS, ORDERS = TABLES[Users], TABLES[Products], TABLES[Orders]
PAYMENTS, SHIPMENTS = TABLES[Payments], TABLES[Fulfilment]
