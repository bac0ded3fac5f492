"""Reusable services, found by name in a registry: publish, find, bind.

W3C, "Web Services Architecture", 2004 (section 1.4.2); Papazoglou and Georgakopoulos, "Service-oriented
computing", CACM 46(10), 2003; as an architecture: van Steen and Tanenbaum, 4th ed., section 2.1.2.

                         registry
          (1) publish  ^          ^  (2) find
                      /            \\
        date-time, weather  <---  portal  <--- clients
                          (3) bind

A provider *publishes* its service: name, version and address, under a *lease* that it must renew.  A consumer
*finds* the published instances, chooses one, and *binds* to it: it then calls that instance without the
registry, until the instance fails or refuses, or some time has passed.  All of them use only HTTP and JSON,
so the implementation of a service does not matter: one of the two kinds of weather service is JavaScript, run
by Node.js.  Services can be combined: the portal's report uses both.

A *version change*: at a given time, one weather service after another withdraws and returns as version 2,
which answers with a different record.  A consumer declares which versions it understands.  An *instance that
leaves* withdraws, and completes its current requests; one that dies stays in the registry until its lease
expires.

What is the problem with this?  Lookups have a cost: 6.8 messages per operation if every call asks the
registry, 4.4 if the portal stays bound for 5 s (100 operations/s on `sim`).  Staying bound has one too: the
binding is outdated when an instance dies.  With two instances, one killed, a lease of 10 s and a lookup every
0.2 s, 33 calls reached the dead one (a retry saved them all); with one instance every operation that needs it
fails until it is back.  The contract can break: when the weather service became version 2 after 5 of 20 s, a
portal that understood only version 1 lost 868 of 2,022 operations, one that understood both lost none.  The
registry has only soft state: being down for 17 of 20 s, it did not affect bound consumers.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, Literal

from polyarch.catalogue.components.declared import NodeJs
from polyarch.core import (
    Architecture,
    Failure,
    Http,
    Over,
    Record,
    Refused,
    System,
    Timeout,
    Tradeoff,
    Unreachable,
    Verdict,
    Web,
    get,
    parameter,
    post,
    rpc,
    settle,
)
from polyarch.core.relay import relaying
from polyarch.jobs.services import Almanac, Report, ServicesJob, Weather
from polyarch.jobs.workload import almanac

Understands = Literal["1", "2", "both"]
Kinds = Literal["both", "python", "node"]


class NoService(Refused, code="no-service"):
    """No instance offers the service in a version that the consumer understands."""


class WrongVersion(Refused, code="wrong-version"):
    """The instance has changed its version."""


# -- the registry -------------------------------------------------------------------------------------------


class Instance(Record):
    """A published instance of a service."""

    address: str
    version: int
    technology: str


class Registry(Web):
    """Lists the instances of services.  Its state is soft: it is complete again after the duration of a
    lease."""

    title = "A registry of services"

    async def start(self) -> None:
        self.offered: dict[str, dict[str, tuple[Instance, float]]] = {}
        self.finds = 0

    @post("/services/{service}/publish")
    async def publish(self, service: str, address: str, version: int, technology: str, lease: float) -> None:
        """An instance offers a service in this version, and no other, for ``lease`` seconds from now."""
        offer = Instance(address, version, technology), self.now + lease
        self.offered.setdefault(service, {})[address] = offer

    @post("/services/{service}/withdraw")
    async def withdraw(self, service: str, address: str) -> None:
        """An instance offers a service no longer."""
        self.offered.get(service, {}).pop(address, None)

    @get("/services/{service}")
    async def find(self, service: str) -> tuple[Instance, ...]:
        """The current instances of a service, in all versions."""
        self.finds += 1
        offers = self.offered.get(service, {})
        for address in [a for a, (_, until) in offers.items() if until <= self.now]:
            del offers[address]
        return tuple(instance for instance, _ in offers.values())

    @rpc
    def asked(self) -> int:
        """The number of lookups."""
        return self.finds


# -- services -----------------------------------------------------------------------------------------------


class Provider(Web):
    """An instance of a service: it publishes itself, and renews its lease."""

    registry: Http
    lease: float = 3.0
    technology: str = "Python"
    service = ""

    async def start(self) -> None:
        self.catalogue = Over(Registry, self.registry)
        self.version = 1
        self.open = True
        self.spawn(self.publish())
        self.every(self.lease / 3, self.publish)

    async def publish(self) -> None:
        """Publish this instance; if the registry is down, the next renewal will do."""
        offer = self.address, self.version, self.technology, self.lease
        if self.open:
            try:
                await self.catalogue.publish(self.service, *offer)
            except Failure:
                pass

    @rpc(timeout=5.0)
    async def leave(self) -> None:
        """Withdraw from the registry.  Bound consumers are served until their next lookup."""
        self.open = False
        await self.catalogue.withdraw(self.service, self.address)


class DateTime(Provider):
    """The date and time in any time zone, by this node's clock."""

    title = "Date and time"
    service = "date-time"

    @get("/v1/date-time")
    async def date_time(self, hours: int) -> str:
        """The local time in ISO 8601, ``hours`` later than UTC."""
        return almanac.iso(self.unix_time, hours)


class WeatherV2(Record):
    """The answer of version 2: the same in another unit."""

    city: str
    day: int
    centikelvin: int


class WeatherService(Provider):
    """Tells the weather.  ``catalogue/components/scripts/weather.mjs`` is the same in JavaScript."""

    title = "The weather"
    service = "weather"
    upgrade: float = 0.0
    """Seconds after which it becomes version 2; 0: never."""

    async def start(self) -> None:
        await super().start()
        self.version = self.disk.get("version", int, 1)  # a crash must not undo a version change
        if self.upgrade and self.version == 1:
            # One instance after another.
            self.after(self.upgrade + number_of(self.address) * 0.5, self.become_version_2)

    async def become_version_2(self) -> None:
        try:
            await self.catalogue.withdraw(self.service, self.address)
        except Failure:
            pass  # the next renewal publishes version 2
        self.version = 2
        self.disk.put("version", 2)
        await self.disk.sync()
        await self.publish()

    @get("/v1/weather")
    async def weather(self, city: str, day: int) -> Weather:
        """The weather in the format of version 1."""
        self.must_be(1)
        return Weather(city, day, almanac.forecast(almanac.city(city), day) / 10)

    @get("/v2/weather")
    async def weather_v2(self, city: str, day: int) -> WeatherV2:
        """As version 2 says it."""
        self.must_be(2)
        return WeatherV2(city, day, almanac.forecast(almanac.city(city), day) * 10 + 27_315)

    def must_be(self, version: int) -> None:
        if self.version != version:
            raise WrongVersion(f"this is version {self.version}")


def number_of(address: str) -> int:
    """``weather-3`` -> 3"""
    return int(address.rpartition("-")[2])


# -- a consumer ---------------------------------------------------------------------------------------------


class Bound(Record):
    """A consumer's counters."""

    calls: dict[str, int]
    """Answered calls, by technology."""
    failed: int
    """Calls to an instance that was down, did not answer, or had changed its version."""
    uses: dict[str, int]
    """By service: the number of different operations for which it has answered."""


class Portal(Almanac, Web):
    """Answers clients, using other services."""

    title = "A portal to services"
    registry: Http
    understands: Understands = "both"
    keep: float = 5.0
    """Seconds for which it stays bound."""
    tries: int = 3
    patience: float = 1.0
    """Timeout of a call, after which an instance is considered gone."""

    async def start(self) -> None:
        self.catalogue = Over(Registry, self.registry)
        self.found: dict[str, list[Instance]] = {}
        self.until: dict[str, float] = {}
        self.turn = 0
        self.calls: dict[str, int] = {}
        self.failed = 0
        self.uses: dict[str, set[str]] = {}

    # -- find and bind -----------------------------------------------------------------------------------

    async def bind(self, service: str, versions: tuple[int, ...]) -> Instance:
        """An instance of a service, with the newest understood version; several are used in turn."""
        if not self.found.get(service) or self.now >= self.until[service]:
            try:
                offered = await self.catalogue.find(service)
            except Failure:
                offered = ()  # continue with the known ones
            newest = max((i.version for i in offered if i.version in versions), default=0)
            if newest or not self.found.get(service):
                self.found[service] = [i for i in offered if i.version == newest]
            self.until[service] = self.now + self.keep
        bound = self.found[service]
        if not bound:
            raise NoService(f"{service} in version {' or '.join(map(str, versions))}")
        self.turn += 1
        return bound[self.turn % len(bound)]

    async def use(
        self, port: type[Provider], versions: tuple[int, ...], call: Callable[[Any, int], Any], operation: str
    ) -> Any:
        """Call a service, and use another instance if one is gone or has changed its version.  The calls
        change nothing, so they can be repeated."""
        service = port.service
        failure: Failure = NoService(service)
        for _ in range(self.tries):
            instance = await self.bind(service, versions)
            there: Any = Over(port, self.at(instance.address, Http, timeout=self.patience))
            try:
                answer = await call(there, instance.version)
            except (Unreachable, WrongVersion, Timeout) as gone:
                failure = gone
                self.failed += 1
                changed = isinstance(gone, WrongVersion)  # then the binding is outdated
                self.found[service] = [] if changed else [i for i in self.found[service] if i != instance]
                continue
            self.calls[instance.technology] = self.calls.get(instance.technology, 0) + 1
            self.uses.setdefault(service, set()).add(operation)
            return answer
        raise failure

    @rpc
    async def bound(self) -> Bound:
        """Its counters."""
        return Bound(self.calls, self.failed, {service: len(by) for service, by in self.uses.items()})

    # -- what clients ask for ----------------------------------------------------------------------------

    async def date_time(self, city: str) -> str:
        return await self._date_time(city, "date_time")

    async def weather(self, city: str, day: int) -> Weather:
        return await self._weather(city, day, "weather")

    async def report(self, city: str) -> Report:
        local_time = await self._date_time(city, "report")
        return Report(local_time, await self._weather(city, almanac.day_of(local_time), "report"))

    async def _date_time(self, city: str, operation: str) -> str:
        hours = almanac.city(city).hours
        text: str = await self.use(DateTime, (1,), lambda there, _: there.date_time(hours), operation)
        return text

    async def _weather(self, city: str, day: int, operation: str) -> Weather:
        versions = {"1": (1,), "2": (2,), "both": (1, 2)}[self.understands]

        def call(there: Any, version: int) -> Any:
            return there.weather(city, day) if version == 1 else there.weather_v2(city, day)

        answer = await self.use(WeatherService, versions, call, operation)
        if isinstance(answer, WeatherV2):
            return Weather(answer.city, answer.day, (answer.centikelvin - 27_315) / 100)
        return answer  # type: ignore[no-any-return]


class Client(relaying(Almanac)):  # type: ignore[misc]
    """Calls the portal over HTTP."""

    portal: Http

    async def start(self) -> None:
        self.behind = Over(Almanac, self.portal)


# -- the architecture ---------------------------------------------------------------------------------------


class ServiceOriented(Architecture):
    """Reusable services, found in a registry by name and version, whatever their technology."""

    source = "W3C, Web Services Architecture, 2004; van Steen and Tanenbaum, 4th ed., section 2.1.2"
    jobs = (ServicesJob,)
    scales = "instances"
    claims = (
        "a service is found by its name, not by its address",
        "an instance is no single point of failure, if there are several",
        "without the registry, existing bindings continue to work",
    )
    metrics = {
        "finds_per_call": "lookups in the registry per call of a service",
        "failed_calls": "calls to an instance that was gone or had changed its version",
        "uses_per_service": "different operations of the portal that a service has answered for",
        "nodejs_share": "share of the calls that were answered by Node.js",
    }
    tradeoff = Tradeoff(
        wins="failed", pays="cores", against="service_oriented:instances=1", scene={"weather": "python"},
        measured={"fault": "crash:datetime-0@1-3"}, kill="datetime-0",
        events=("notices that datetime-0 is gone", "instead of datetime-0"),
        aftermath="The portal was bound to {dead}. When a call fails, it binds to another instance from the "
        "registry and retries, so users hardly notice.",
    )  # fmt: skip

    instances: int = parameter(2, "instances of each service in Python", least=1, most=1000)
    weather: Kinds = parameter(
        "both", "technology of the weather services; both: includes Node.js if it is installed"
    )
    lease: float = parameter(3.0, "lease of a published instance", least=0.1, unit="s")
    keep: float = parameter(5.0, "how long the portal stays bound to an instance", least=0, unit="s")
    upgrade: float = parameter(
        0.0, "time until the weather services upgrade to version 2; 0: never", least=0, unit="s"
    )
    understands: Understands = parameter("both", "weather service versions that the portal understands")
    cores: int = parameter(1, "cores per host (sim only)", least=1)

    @property
    def faults_not_tolerated(self) -> tuple[str, ...]:
        return ("skew", "drift")  # dates come from the services' clocks

    def build(self, system: System) -> None:
        registry = Registry()
        system.role("registry", registry, cores=self.cores)
        lease, upgrade = self.lease, self.upgrade
        dates = DateTime(registry=registry, lease=lease)
        system.role("datetime", dates, count=self.instances, cores=self.cores)
        if self.weather != "node":
            ours = WeatherService(registry=registry, lease=lease, upgrade=upgrade)
            system.role("weather", ours, count=self.instances, cores=self.cores)
        if self.weather != "python":
            theirs = WeatherService(registry=registry, lease=lease, upgrade=upgrade, technology="Node.js")
            cities = [{"name": c.name, "july": c.july, "january": c.january} for c in almanac.CITIES]
            config = {"cities": cities, "lease": lease, "upgrade": upgrade}
            must, ports = self.weather == "node", {"registry": "registry-0"}
            script = NodeJs("weather.mjs", theirs, config, ports, required=must)
            system.component("weather-js", script, cores=self.cores)
        portal = Portal(registry=registry, understands=self.understands, keep=self.keep)
        system.role("portal", portal, cores=self.cores)
        system.clients(Client(portal=portal))

    async def ready(self, x: Any) -> None:
        """Wait until both services are published."""
        registry = x.at("registry-0", Registry)
        while not (await registry.find("date-time") and await registry.find("weather")):
            await x.sleep(0.05)

    async def observe(self, x: Any) -> tuple[dict[str, Any], list[Verdict]]:
        portal, finds = await settle(x.at("portal-0", Portal).bound(), x.at("registry-0", Registry).asked())
        if isinstance(portal, Failure) or not portal.calls:
            return {}, []
        calls = sum(portal.calls.values())
        nodejs = portal.calls.get("Node.js", 0) / calls
        metrics: dict[str, Any] = {"failed_calls": portal.failed, "nodejs_share": nodejs}
        metrics["uses_per_service"] = sum(portal.uses.values()) / len(portal.uses)
        if not isinstance(finds, Failure):
            metrics["finds_per_call"] = finds / calls
        return metrics, []
