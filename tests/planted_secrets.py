"""Random secrets of each kind, and requests that carry them."""

import base64
import json
import string
import uuid
from urllib.parse import quote, urlencode

import urllib3

from polyarch.core import Response
from polyarch.own_systems.journeys.recording.exchanges import Exchange
from polyarch.own_systems.requests.formats.curl import FORM, basic


def post(body, kind="application/json", target="/save"):
    body = body if isinstance(body, str | bytes) else json.dumps(body)
    body = body.encode() if isinstance(body, str) else body
    return Exchange("POST", target, {"content-type": kind}, body, Response(200))


def digits(dice, count):
    return "".join(dice.choices("123456789", k=count))


def word(dice):
    return "".join(dice.choices(string.ascii_lowercase, k=dice.randint(7, 14)))


def card(dice):
    start = dice.choice(["41", "52", "60"]) + digits(dice, 13)
    total = sum(sum(divmod(int(d) * (2 - at % 2), 10)) for at, d in enumerate(start))
    return dice.choice(["", " ", "-"]).join(f"{start}{-total % 10}"[at : at + 4] for at in range(0, 16, 4))


def iban(dice):
    account = digits(dice, 18)
    whole = f"DE{98 - int(account + '131400') % 97:02}{account}"
    return dice.choice(["", " "]).join(whole[at : at + 4] for at in range(0, 22, 4))


def multipart(fields):
    return post(*urllib3.encode_multipart_formdata(fields))


FIELDS = [
    lambda name, value: post({"title": "tea", "data": [{name: value}]}),
    lambda name, value: post(urlencode({"title": "tea", name: value}), FORM),
    lambda name, value: post({}, target=f"/save?{urlencode({name: value})}"),
    lambda name, value: multipart({"title": "tea", name: value}),
]
NESTED = [
    lambda name, value: post({"query": f"mutation {{ go({name}: {json.dumps(value)}) {{id}} }}"}),
    lambda name, value: post(f"mutation {{go({name}:{json.dumps(value)})}}", "application/graphql"),
    lambda name, value: post({"query": f"mutation($v: S) {{ go({name}: $v) }}", "variables": {"v": value}}),
    lambda name, value: post({"fields": [{"name": name, "value": value}]}),
    lambda name, value: post(urlencode({"data": json.dumps({name: value})}), FORM),
    lambda name, value: post(urlencode({f"user[{name}]": value}), FORM),
    lambda name, value: post(f"<a><n:{name} t='s'>{value}</n:{name}></a>", "text/xml"),
]
INPUTS = [
    "<INPUT name='f1' TYPE=password>",
    '<input id="f1" autocomplete="one-time-code">',
    '<input autocomplete="billing cc-csc" name="f1">',
    "<label>Your PIN:</label><input name=f1>",
]


def named_secrets(dice):
    return {
        dice.choice(["cvv", "cardCvc", "security_code"]): digits(dice, dice.choice([3, 4])),
        dice.choice(["pin", "newPin", "totp", "account_number"]): digits(dice, 6),
        dice.choice(["recovery_code", "backupCodes"]): f"{word(dice)}-{digits(dice, 2)}",
        dice.choice(["password", "Kennwort", "senha", "motDePasse", "пароль"]): word(dice),
        "newPassword": word(dice) + dice.choice([' "x', "$y", "\\z", " {word}", "'é"]),
        "f2": card(dice),
        "f3": iban(dice),
    }


def planted(dice):
    """Secrets of each kind, each with a request that holds it and the page before."""
    for name, secret in named_secrets(dice).items():
        yield from ((secret, carrier(name, secret), "") for carrier in FIELDS + NESTED)
    for page in INPUTS:
        yield (secret := digits(dice, 4)), dice.choice(FIELDS)("f1", secret), page
    for secret in f"{word(dice).title()}7!", f"7a{digits(dice, 3)}-{word(dice)[:5]}":
        yield secret, dice.choice(FIELDS)("f4", secret), ""
    for secret in card(dice), iban(dice):
        yield secret, post(f"Charge {secret} TODAY", "text/plain"), ""
    yield (secret := digits(dice, 3)), post({"a": card(dice), "b": int(secret)}), ""
    yield (secret := word(dice)), post({"method": "user.login", "params": ["ada", secret]}), ""
    call = f"<methodName>login</methodName><string>ada</string><string>{secret}</string>"
    yield secret, post(call, "text/xml"), ""


def random_values(dice):
    """A value of each shape that programs generate."""

    def of(alphabet, length):
        return "".join(dice.choices(alphabet, k=length))

    letters_and_digits = string.ascii_letters + string.digits
    return [
        dice.randbytes(8).hex(),
        dice.randbytes(20).hex().upper(),
        base64.b64encode(dice.randbytes(32)).decode(),
        base64.urlsafe_b64encode(dice.randbytes(24)).decode(),
        base64.b32encode(dice.randbytes(20)).decode(),
        str(uuid.UUID(int=dice.getrandbits(128), version=4)),
        of(string.ascii_lowercase, 28),
        of(string.ascii_letters, 24),
        f"acme_prod_{of(letters_and_digits, 24)}",
        f"SG.{of(letters_and_digits, 22)}.{of(letters_and_digits, 43)}",
        f"7{digits(dice, 23)}",
    ]


def with_header(name, value):
    request = post({"title": "tea"})
    request.headers[name] = value
    return request


PLACES = [
    *(lambda value, carrier=carrier: carrier("note", value) for carrier in FIELDS + NESTED),
    lambda value: post({}, target=f"/hooks/{quote(value, safe='')}/run"),
    lambda value: post({}, target=f"/files/export-{quote(value, safe='')}.csv"),
    lambda value: post({}, target=f"/save?{quote(value, safe='')}"),
    lambda value: post({"shares": {value: {"size": 3}}}),
    lambda value: post({"callback": f"https://partner.example/in/{quote(value, safe='')}?page=2"}),
    lambda value: post({"next": f"/open?with={quote(value, safe='')}"}),
    lambda value: post(urlencode({value: "on", "title": "tea"}), FORM),
    lambda value: post(f"Please use {value} today.", "text/plain"),
    lambda value: post(f'<a ref="{value}"/>', "text/xml"),
    lambda value: multipart({value.rstrip("="): "on"}),
    lambda value: multipart({"file": (f"{value}.txt", "green tea")}),
    lambda value: with_header("x-access", value),
    lambda value: with_header("shop-context", f"tenant=north; grant={value}"),
    lambda value: with_header("referer", f"http://localhost/shared/{quote(value, safe='')}"),
    lambda value: with_header("referer", f"https://mail.example/read?m={quote(value, safe='')}"),
    lambda value: with_header("authorization", basic(f"{value}:")),
]
"""Each makes a request that holds a value under a name that says nothing about it."""

ORDINARY = [
    "my-first-post-about-green-tea",
    "iphone-15-pro-max-256gb",
    "2024-01-05T10:20:30.123Z",
    "20240105T102030Z",
    "1704450030123",
    "internationalization",
    "Geschwindigkeitsbegrenzung",
    "PostgreSQL",
    "ada.lovelace1815@example.com",
    "1.2.3-rc1",
    "ORD-2024-000123",
    "IMG_20240105_102030.jpg",
    "updateCustomerAddressV2",
    "/assets/index-BxK3d9aZ.js",
    "main.3f2a9c1b4d5e6f708192.css",
    "logo.3f2a9c1b4d5e.png",
    "00000000-0000-0000-0000-000000000001",
    "Mozilla/5.0 (X11; Linux x86_64) AppleWebKit/537.36 (KHTML, like Gecko) Chrome/120.0.0.0 Safari/537.36",
]


def leaked(value, text):
    """The stretches of a random value that a text holds, in any case."""
    stretches = (value[at : at + 8].lower() for at in range(len(value) - 7))
    return [stretch for stretch in stretches if stretch in text.lower() and stretch not in "acme_prod_"]
