"""The numbers of a description, with their units and ranges."""

from __future__ import annotations

import math
import re
from collections.abc import Mapping
from typing import NamedTuple

from polyarch.choosing.applications.description import GBIT, YEAR
from polyarch.core.quantities import BYTES, check_unambiguous, read_quantity

_SECONDS = {"us": 1e-6, "ms": 1e-3, "s": 1.0, "min": 60.0, "h": 3600.0, "day": 86_400.0}
_PERIODS = {"year": YEAR, "month": YEAR / 12, "week": 7 * 86_400.0, **_SECONDS}
_PER_SECOND = {f"/{name}": 1 / seconds for name, seconds in _PERIODS.items()}
_BANDWIDTHS = {"Mbit/s": GBIT / 1e3, "Gbit/s": GBIT, "Tbit/s": 1e3 * GBIT, "MB/s": 1e6, "GB/s": 1e9}
_CURRENCIES = {"USD": r"\$|dollar", "EUR": "€", "GBP": "£", "CHF": "chf", "¥": "¥", "INR": "₹"}


class Quantity(NamedTuple):
    """A kind of value."""

    wanted: str
    units: Mapping[str, float]
    least: float
    most: float
    whole: bool = False
    money: bool = False
    thousands: bool = False
    """Whether values above 1,000 are usual, so that a dot may stand between thousands."""

    def parse(self, name: str, given: object) -> float:
        """The value in seconds, per second or as a fraction; ``ValueError`` says what is valid."""
        if self.whole or self.thousands:
            check_unambiguous(str(given))
        text = str(given)
        if self.units is _BANDWIDTHS:  # only the case of the b tells bits from bytes
            text = re.sub(r"(?<=[MGTmgt])(?:b|[Bb]its?)(?:ps|/s|/sec)?$", "bit/s", text)
        if found := read_quantity(text, self.units, money=self.money):
            number, unit = found
            unit = unit.capitalize() if unit.endswith("bit/s") else unit
            if unit in self.units or not (number or unit):
                value = number * self.units.get(unit, 1.0)
                value = round(value, 3) if self.whole else value
                if self.least <= value <= self.most and (value.is_integer() or not self.whole):
                    return int(value) if self.whole else value
        raise ValueError(f"{name} takes {self.wanted}, not {quoted(given)}")

    def write(self, value: float) -> str:
        """The shortest way to write a value."""
        if self.money:
            return f"{value:g}"
        texts = (f"{value / size:.6g}{unit}" for unit, size in self.units.items() if value / size >= 1)
        return min(texts, key=lambda text: sum(map(str.isdigit, text)), default=f"{value:g}")


def growth_of(name: str, given: object, *, of_data: bool = False) -> tuple[float, float]:
    """For ``10%/month`` or ``2x/year``, the logarithm of the factor in a second; for ``50GB/month``, the
    bytes in a second.  The other one is 0."""
    amount, period = (*re.split(r"(?i) ?/ ?| (?:a|per|each|every) ", str(given).strip(), maxsplit=1), "")[:2]
    found = read_quantity(f"1{period}", _PERIODS)
    if found and (seconds := _PERIODS.get(found[1], 0.0) * found[0]) >= 86_400:
        if factor := re.fullmatch(r"(?i)\+?(\d{1,6}(?:\.\d+)?) ?(%|[x\u00d7])", amount):
            times = 1 + float(factor[1]) / 100 if factor[2] == "%" else float(factor[1])
            if times >= 1:
                return math.log(times) / seconds, 0.0
        elif of_data and (size := read_quantity(amount, BYTES)) and size[1] in BYTES:
            return 0.0, SIZE.parse(name, amount) / seconds
    examples = "10%/month, 2x/year or 50GB/month" if of_data else "10%/month or 2x/year"
    raise ValueError(f"{name} takes an increase such as {examples}, not {quoted(given)}")


def currency_of(given: object) -> str:
    """The currency in which a price is written; empty if it is a plain number."""
    return next((n for n, sign in _CURRENCIES.items() if re.search(f"(?i){n}|{sign}", str(given))), "")


def quoted(given: object) -> str:
    """A value of the file, for an error message."""
    if isinstance(given, dict | list):
        return "a list" if isinstance(given, list) else "a mapping"
    return "an empty value" if given is None else repr(str(given)[:60])


_PLAIN = {"": 1.0}
STEP = Quantity("a time of up to 1h with its unit, such as 2ms", _SECONDS, 0, 3600)
TIME = Quantity("a time of up to a year with its unit, such as 5s or 30min", _PERIODS, 0, YEAR)
RATE = Quantity(
    "requests per second, such as 1500 or 200/day (from 1/day to 10000000)",
    _PLAIN | _PER_SECOND, 1 / 86_400, 1e7, thousands=True,
)  # fmt: skip
SHARE = Quantity("a number above 0, such as 80", {"": 1.0, "%": 1.0}, 1e-9, 1e12)
_FRACTION = Quantity("a percentage from 0% to 100%", {"%": 0.01, "": 1.0}, 0, 1)
SIZE = Quantity("a size with its unit, such as 40kB or 400GB", BYTES, 0, 1e18, thousands=True)
ZONES = Quantity("an integer from 1 to 6", _PLAIN, 1, 6, whole=True)
_SLOTS = Quantity("an integer from 1 to 100000", _PLAIN, 1, 100_000, whole=True)
USABLE_CORES = Quantity("a number from 1 to 1024", _PLAIN, 1, 1024)
_PER_GB = Quantity(
    "a price per GB, such as 0.08", {"": 1.0, "/GB": 1.0, "/GB/month": 1.0, "/TB": 1e-3}, 0, 1e6, money=True
)
_PER_MILLION = Quantity(
    "a price per million requests, such as 0.75", {"": 1.0, "/million": 1.0}, 0, 1e6, money=True
)
PERIOD = Quantity("a time from 1ms to a year with its unit, such as 10min", _PERIODS, 1e-3, YEAR)
TIMES = Quantity(
    "a number above 0 and up to 10000000, such as 200 or 0.02",
    {"": 1.0, "%": 0.01},
    1e-9,
    1e7,
    thousands=True,
)
FIELDS = {
    "memory": SIZE._replace(least=1),
    "network": Quantity("a bandwidth of at least 1Mbit/s, such as 5Gbit/s", _BANDWIDTHS, GBIT / 1e3, 1e15),
    "open": Quantity("an integer from 0 to 1e10", _PLAIN, 0, 1e10, whole=True),
    "objects": _PER_GB,
    "cdn_fetch": _PER_GB,
    "cdn_requests": _PER_MILLION,
    "object_reads": _PER_MILLION,
    "object_writes": _PER_MILLION,
    "function_time": Quantity("a price per GB-second, such as 0.0000167", _PLAIN, 0, 1e6, money=True),
    "invocations": _PER_MILLION,
    "gateway": _PER_MILLION,
    "push": STEP,
    "outbox": STEP,
    "pooler": STEP,
    "iops": Quantity("disk reads per second, such as 16000", {"": 1.0, "/s": 1.0}, 1, 1e9, thousands=True),
    "seek": Quantity("a time of up to 100ms with its unit, such as 0.5ms", _SECONDS, 0, 0.1),
    "max_connections": _SLOTS,
    "boot": Quantity("a time of up to 1h with its unit, such as 90s", _SECONDS, 0, 3600),
    "autoscale": Quantity("0 or 1", _PLAIN, 0, 1, whole=True),
    "limit": PERIOD,
    "gateway_timeout": PERIOD,
    "payload": SIZE._replace(least=1),
    "size": SIZE,
    "disk": SIZE._replace(least=1),
    "workers": _SLOTS,
    "pool": _SLOTS,
    "storage": _PER_GB,
    "traffic": _PER_GB,
    "cdn": _PER_GB,
    "keys": Quantity("an integer from 1 to 1e12", _PLAIN, 1, 1e12, whole=True),
    "skew": Quantity("a number from 0 to 5", _PLAIN, 0, 5),
    "cores": Quantity("an integer from 1 to 1024", _PLAIN, 1, 1024, whole=True),
    "price": Quantity(
        "a price per month above 0, such as 35",
        {"": 1.0, "/month": 1.0, "/h": YEAR / 12 / 3600, "/year": 1 / 12},
        1e-6,
        1e9,
        money=True,
        thousands=True,
    ),
    "fails": Quantity("a frequency of up to 1/h, such as 4/year", _PER_SECOND, 0, 1 / 3600),
    "repair": TIME,
    "failover": Quantity("a time from 1s to 10min", _SECONDS, 1, 600),
    "busy": _FRACTION._replace(wanted="a percentage from 5% to 95%", least=0.05, most=0.9501),
    "request": STEP,
    "call": STEP,
    "replay": _FRACTION,
    "start": Quantity("a time of up to 30s with its unit, such as 400ms", _SECONDS, 0, 30),
    "keep": TIME,
    "availability": _FRACTION,
    "markup": Quantity("a number from 0 to 1000", _PLAIN, 0, 1000),
    "fee": STEP,
}
"""The fields of the sections, such as ``data``, ``machine`` and ``prices``."""
