"""Real orders in the format of the Online Retail data set (Chen 2015, UCI, doi 10.24432/C5BW33).

Each line of the file is one product of an invoice, and the lines are in order of time.  An invoice whose
number begins with C cancels earlier purchases; its lines may be mixed with those of another.

The file may be in its published form or saved again by a spreadsheet program: with the header of either
edition, additional columns, or lines above the header; commas, semicolons or tabs; 2.55 or 2,55, and 6.0 for
6; UTF-8, UTF-16 or the Windows code page; ISO dates, or days and months in either order.
"""

from __future__ import annotations

import functools
import re
from collections import Counter
from collections.abc import Iterator, Sequence
from datetime import date, datetime, timedelta
from operator import itemgetter
from pathlib import Path
from typing import NamedTuple

from polyarch.core.text_files import Table, typed_number

COLUMNS = {
    "InvoiceNo": ("invoiceno", "invoice"),
    "StockCode": ("stockcode",),
    "Description": ("description",),
    "Quantity": ("quantity",),
    "InvoiceDate": ("invoicedate", "invoicetime"),
    "UnitPrice": ("unitprice", "price", "unitpricegbp"),
    "CustomerID": ("customerid", "customer"),
}
"""Column names of the first edition; and all accepted names, in lower case."""
PRODUCT = re.compile(r"\d{5}[0-9A-Za-z]*")
"""Stock codes of products; others are postage, discounts, samples, bank charges, manual corrections."""
_MISSING = ("na", "nan", "null", "none")
"""Values that programs write for a guest's missing customer."""
_UNORDERED = "this date is before that of the line above: the file must be in order of time"


class Sale(NamedTuple):
    """A quantity of a product."""

    product: str
    quantity: int


class Invoice(NamedTuple):
    """An order, or a cancellation."""

    id: str
    cancels: bool
    seconds: float
    """Seconds since the first line of the file."""
    customer: str
    """Empty for a guest."""
    lines: tuple[Sale, ...]


class Catalogued(NamedTuple):
    """A product in the file."""

    code: str
    name: str
    price: int
    """In pence, at its first sale."""
    sold: int
    """Total units in the file."""


class _Row(NamedTuple):
    """One line of the file."""

    number: int
    invoice: str
    product: str
    name: str
    quantity: int
    day: tuple[int, int, int]
    """The three numbers of the date as written; their order is determined from the whole file; the year as
    2010."""
    second: int
    """Second of the day."""
    pence: int
    customer: str


class OnlineRetail:
    """The orders and cancellations of a file."""

    def __init__(self, path: Path) -> None:
        """Read the whole file, so that all errors are found: ``ValueError`` with the line number and the
        expected format."""
        self.path, self._table = path, Table(path, COLUMNS)
        self.left_out: Counter[str] = Counter()
        """Number of omitted lines and invoices, by reason."""
        self._ends: dict[str, int] = {}  # the last line of each invoice
        days: list[_Row] = []  # the first line of each
        last: _Row | None = None
        selling = set()
        products: dict[str, Catalogued] = {}
        sold: Counter[str] = Counter()
        for row in self._rows():
            self._ends[row.invoice] = row.number
            if last is None or row.day != last.day:
                days.append(row)
            elif row.second < last.second:
                raise self._table.error(row.number, _UNORDERED)
            last = row
            if reason := _why_no_sale(row):
                self.left_out[reason] += 1
                continue
            selling.add(row.invoice)
            if row.quantity > 0:
                if row.product not in products:
                    products[row.product] = Catalogued(row.product, row.name.strip(), row.pence, 0)
                sold[row.product] += row.quantity
        if not products:
            raise ValueError(f"{path} contains no sale: no line has a product, a quantity and a price")
        if idle := len(self._ends) - len(selling):
            self.left_out["invoices without a sale"] = idle
        self.products = [product._replace(sold=sold[code]) for code, product in products.items()]
        self._order = self._order_of(days)
        """Positions of year, month and day in a date."""

    def invoices(self) -> Iterator[Invoice]:
        """The orders and cancellations, ordered by their first line."""
        begin: datetime | None = None
        held: dict[
            str, tuple[float, list[_Row]]
        ] = {}  # until their last lines, and those before them, are read
        end = 0  # the last line of the first one
        for row in self._rows():
            if row.invoice not in held:
                year, month, day = (row.day[i] for i in self._order)
                time = datetime(year, month, day) + timedelta(seconds=row.second)
                begin = begin or time
                held[row.invoice] = (time - begin).total_seconds(), []
            if not _why_no_sale(row):
                held[row.invoice][1].append(row)
            while held and end <= row.number:
                first = next(iter(held))
                end = self._ends[first]
                if end <= row.number:
                    seconds, sales = held.pop(first)
                    if sales:
                        yield _invoice(first, seconds, sales)

    def _order_of(self, days: Sequence[_Row]) -> tuple[int, int, int]:
        """The order of year, month and day in which the dates are ascending; if there are two, the one with
        the shorter total period, or else that of the published file."""
        fits: list[tuple[timedelta, tuple[int, int, int]]] = []
        problem: ValueError | None = None
        for order in ((0, 1, 2),) if days[0].day[0] > 99 else ((2, 0, 1), (2, 1, 0)):
            dates: list[date] = []
            for row in days:
                try:
                    here = date(*(row.day[i] for i in order))
                except ValueError:
                    problem = problem or self._table.error(row.number, f"{row.day} is not a valid date")
                    break
                if dates and here < dates[-1]:
                    problem = problem or self._table.error(row.number, _UNORDERED)
                    break
                dates.append(here)
            else:
                fits.append((dates[-1] - dates[0], order))
        if not fits and problem is not None:
            raise problem
        return min(fits, key=itemgetter(0))[1]

    # -- lines ------------------------------------------------------------------------------------------

    def _rows(self) -> Iterator[_Row]:
        """The lines of the file, each of them checked."""
        comma = self._table.decimal_comma
        for number, fields in self._table:
            invoice, code, name, quantity, time, price, customer = fields
            invoice, code, customer = _id(invoice), _id(code), _id(customer)
            if customer.lower() in _MISSING:
                customer = ""
            try:
                if not invoice or not code:
                    raise ValueError(f"{'InvoiceNo' if not invoice else 'StockCode'} is empty")
                count, pence, (day, second) = _quantity(quantity, comma), _pence(price, comma), _time(time)
            except ValueError as error:
                raise self._table.error(number, error) from None
            yield _Row(number, invoice, code, name, count, day, second, pence, customer)


def _invoice(id: str, seconds: float, sales: Sequence[_Row]) -> Invoice:
    amounts: Counter[str] = Counter()
    for row in sales:
        amounts[row.product] += abs(row.quantity)
    return Invoice(
        id, sales[0].quantity < 0, seconds, sales[0].customer, tuple(map(Sale._make, amounts.items()))
    )


# -- fields --------------------------------------------------------------------------------------------------


@functools.lru_cache(10_000)
def _id(text: str) -> str:
    """An identifier.  Programs that treat it as a number write 17850.0."""
    return text.strip().removesuffix(".0")


@functools.lru_cache(10_000)
def _is_product(code: str) -> bool:
    return PRODUCT.fullmatch(code) is not None


def _why_no_sale(row: _Row) -> str | None:
    if not _is_product(row.product):
        return "lines without a product (postage, discounts, …)"
    if row.pence <= 0:
        return "lines without a price (write-offs)"
    if (row.quantity < 0) != row.invoice.startswith("C") or not row.quantity:
        return "lines whose quantity is not that of a sale"
    return None


@functools.lru_cache(10_000)
def _quantity(text: str, comma: bool) -> int:
    try:
        number = typed_number(text, comma)
        if abs(number) < 10**9 and number == int(number):
            return int(number)
    except ArithmeticError, ValueError:
        pass
    raise ValueError(f"Quantity {text!r}: a whole number such as 6 or -1 is needed")


@functools.lru_cache(10_000)
def _pence(text: str, comma: bool) -> int:
    try:
        pence = int((typed_number(text, comma) * 100).to_integral_value())
    except ArithmeticError, ValueError:
        raise ValueError(f"UnitPrice {text!r}: pounds such as 2.55 are needed") from None
    if abs(pence) > 10**9:
        raise ValueError(f"UnitPrice {text!r}: at most 10,000,000 pounds")
    return pence


_TIME = re.compile(
    r"""(\d{1,4}) [-/.] (\d{1,2}) [-/.] (\d{1,4})
    (?: (?: T | [ ]+ | ,[ ]* )
        (\d{1,2}) [:.] (\d\d) (?: [:.] (\d\d) (?: [.]\d* )? )? (?: [ ]*([AP])M | Z )? )?""",
    re.ASCII | re.IGNORECASE | re.VERBOSE,
)


@functools.lru_cache(1000)
def _time(text: str) -> tuple[tuple[int, int, int], int]:
    """The three numbers of the date, and the second of the day."""
    match = _TIME.fullmatch(text.strip())
    if match is not None:
        first, second, third, hour, minute, seconds = (int(n or 0) for n in match.groups()[:6])
        if match[7] and 1 <= hour <= 12:
            hour = hour % 12 + 12 * (match[7] in "Pp")
        if hour < 24 and minute < 60 and seconds < 60:
            year_last = third + 2000 if first < 100 and third < 100 else third
            return (first, second, year_last), 3600 * hour + 60 * minute + seconds
    raise ValueError(f"InvoiceDate {text!r}: a time such as 2010-12-01 08:26 or 12/1/2010 8:26 is needed")
