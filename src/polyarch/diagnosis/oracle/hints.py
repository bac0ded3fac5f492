"""The lists of words by which the names of routes, fields, tables and columns are read.

A name is only a hint.  It may raise a suspicion, but it never gives ``ok``."""

from __future__ import annotations

import re

# -- requests ---------------------------------------------------------------------------------------------

WEBHOOK = {"webhook", "webhooks", "hook", "hooks", "callback", "callbacks", "ipn", "postback"}
SIGNED = re.compile(r"webhook|-signature|-delivery$|-hmac-")
"""The headers of a webhook."""
EVENT = {"events", "eventtype"}
OWN_ID = re.compile(r"(request|event|message|msg|transaction|txn?|delivery|operation|external|uu|gu)?id")
CONCLUDING = {
    "accept", "activate", "approve", "cancel", "capture", "close", "complete", "confirm", "finalise",
    "finalize", "finish", "fulfil", "fulfill", "pay", "receive", "refund", "reject", "return", "reverse",
    "settle", "ship", "void",
}  # fmt: skip
"""What is done to an object once.  A reward can be redeemed or claimed many times."""
RELATION = re.compile(
    r"(assign(ee)?|bookmark|enroll?(ment)?|favou?rite|follow(er)?|join|like|member(ship)?|role|(up)?vote)s?"
)
"""What holds between a person and an object, or does not."""
PERSON = ("user", "member", "voter")
QUANTITY = re.compile(r"(?i)amount|cents|(?<!ac)count|credit|point|price|qty|quantity|sum|total|unit|value")
PURCHASE = {"cart", "basket", "order"}
DISCOUNT = re.compile(r"(voucher|coupon|discount|promo)s?")
PASSWORD = re.compile(r"(?i).*passw(or)?d\]?|pwd")
IDEMPOTENCY = "idempotenc"
ID_FIELD = re.compile(r"(?i)(id|key|ref(erence)?|nonce)\]?$")
OPERATION = ("operationname", "method", "action", "op", "operation", "command", "intent", "sha256hash")
"""The fields that choose among the operations of one route."""
OPERATION_HEADERS = ("next-action", "soapaction", "x-amz-target", "x-http-method-override")

# -- calls to other services ------------------------------------------------------------------------------

KEY_HEADER = re.compile(
    rb"(?im)^(?:[\w-]*idempotenc[\w-]*|paypal-request-id|repeatability-request-id): *(\S+)"
)
KEY_FIELD = re.compile(rb"(?i)idempot|dedup|request.?id|client.?token")

# -- tables, columns and files ----------------------------------------------------------------------------

HISTORY = re.compile(
    r"(?i)(?<![a-z])logs?\b|logentry|histor|audit|activit|attempt|tries|version|revision|hook|inbox|events"
)
MONEY = re.compile(r"(?i)amount|balance|cents|credit|debit|price|(?<![a-z])(fees?|sum|total)(?![a-z])")
VERSION = re.compile("(?i)version")
COUNTS_ATTEMPTS = re.compile(r"(?i)attempt|tries|retry|version")
"""If such a column rises by 2 instead of 1, the verdict is withheld."""
COUNT = re.compile(r"(?i)((?<!ac)count|total|balance|quantity|score|stock|taken|used|[^osu]s)$|^(n|nb|num)_")
"""In a new database, a count of rows keeps in step with their ids.  Unlike an id, it must have no gaps."""
REFERENCE = re.compile(r"(?i:(?:^|[\W_])(?:id|pk|parent))$|[a-z]I[dD]$")
LOG_FILE = re.compile(r"\blogs?\b")
