"""Annotations mean the same on every Python.  This file must not import them from ``__future__``."""

import polyarch as pa
from polyarch.core.messages import schema_of


def test_a_message_may_have_the_name_of_a_type():
    class Basket(pa.Node):
        Count = int
        tags: set[str]

        @pa.rpc
        async def list(self, most: Count) -> list[int]:
            return [most]

        @pa.rpc
        async def set(self, tag: str) -> None:
            self.tags.add(tag)

    assert Basket(tags={"a"}).tags == {"a"}
    assert schema_of(Basket).methods["list"].signature() == "list(most: int) -> list[int]"
