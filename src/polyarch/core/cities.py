"""Where the regions of AWS, Google Cloud and Azure are, to the nearest degree."""

from __future__ import annotations

import math
import re
import unicodedata
from typing import NamedTuple


class City(NamedTuple):
    """A place with data centres."""

    latitude: int
    longitude: int
    aliases: str


CITIES = {
    "Dallas": City(33, -97, "us-south1 southcentralus us-south texas"),
    "Toronto": City(44, -79, "northamerica-northeast2 canadacentral"),
    "Washington DC": City(39, -77, "us-east-1 us-east4 eastus eastus2 us-east virginia n-virginia ashburn"),
    "Frankfurt": City(50, 9, "eu-central-1 europe-west3 germanywestcentral germany"),
    "London": City(52, 0, "eu-west-2 europe-west2 uksouth uk"),
    "Madrid": City(40, -4, "eu-south-2 europe-southwest1 spaincentral spain"),
    "Osaka": City(35, 136, "ap-northeast-3 asia-northeast2 japanwest"),
    "Sydney": City(-34, 151, "ap-southeast-2 australia-southeast1 australiaeast"),
    "Tokyo": City(36, 140, "ap-northeast-1 asia-northeast1 japaneast"),
    "Sao Paulo": City(-24, -47, "sa-east-1 southamerica-east1 brazilsouth"),
    "Amsterdam": City(52, 5, "europe-west4 westeurope"),
    "Berlin": City(53, 13, "europe-west10"),
    "Brussels": City(51, 4, "europe-west1"),
    "Cape Town": City(-34, 18, "af-south-1"),
    "Chicago": City(42, -88, "northcentralus"),
    "Dubai": City(25, 55, "me-central-1 uaenorth"),
    "Dublin": City(53, -6, "eu-west-1 northeurope ireland"),
    "Helsinki": City(60, 25, "europe-north1"),
    "Hong Kong": City(22, 114, "ap-east-1 asia-east2 eastasia"),
    "Iowa": City(41, -96, "us-central1 centralus"),
    "Jakarta": City(-6, 107, "ap-southeast-3 asia-southeast2"),
    "Johannesburg": City(-26, 28, "africa-south1 southafricanorth"),
    "Los Angeles": City(34, -118, "us-west2"),
    "Milan": City(45, 9, "eu-south-1 europe-west8 italynorth"),
    "Montreal": City(46, -74, "ca-central-1 northamerica-northeast1"),
    "Mumbai": City(19, 73, "ap-south-1 asia-south1 centralindia westindia"),
    "New York": City(41, -74, "nyc"),
    "Ohio": City(40, -83, "us-east-2 us-east5"),
    "Oregon": City(46, -120, "us-west-2 us-west1 westus2"),
    "Paris": City(49, 2, "eu-west-3 europe-west9 francecentral"),
    "San Francisco": City(38, -122, "us-west-1 westus"),
    "Seoul": City(38, 127, "ap-northeast-2 asia-northeast3 koreacentral"),
    "Singapore": City(1, 104, "ap-southeast-1 asia-southeast1 southeastasia"),
    "South Carolina": City(33, -80, "us-east1"),
    "Stockholm": City(59, 18, "eu-north-1 swedencentral"),
    "Taiwan": City(24, 121, "asia-east1"),
    "Warsaw": City(52, 21, "europe-central2 polandcentral"),
    "Zurich": City(47, 9, "eu-central-2 europe-west6 switzerlandnorth"),
}


def city_named(word: str) -> str | None:
    """The city with this name or this cloud region, whatever its case and its accents."""
    letters = "".join(c for c in unicodedata.normalize("NFKD", word.lower()) if not unicodedata.combining(c))
    wanted = re.sub(r"[\W_]+", "-", letters.replace(".", "")).strip("-")
    for name, city in CITIES.items():
        if wanted in (name.lower().replace(" ", "-"), *city.aliases.split()):
            return name
    return None


def kilometres(one: str, other: str) -> float:
    """The great-circle distance between two cities."""
    a, b = CITIES[one], CITIES[other]
    north, south, apart = map(math.radians, (a.latitude, b.latitude, a.longitude - b.longitude))
    cosine = math.sin(north) * math.sin(south) + math.cos(north) * math.cos(south) * math.cos(apart)
    return 6371 * math.acos(min(1.0, cosine))
