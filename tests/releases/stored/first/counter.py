from polyarch.core import Node, rpc


class Counter(Node):
    step: int = 1                               # configuration and wires are annotated fields

    async def start(self) -> None:              # runs at boot, and after a crash: state comes from the disk
        self.total = self.disk.get("total", int, 0)

    @rpc
    async def increment(self) -> int:           # the signature is the schema
        self.total += self.step
        self.disk.put("total", self.total)
        await self.disk.sync()                  # before the answer: a crash must not take it back
        return self.total
