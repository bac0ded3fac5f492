"""The arithmetic that proposes layouts.

* ``demands`` follows the steps of each request; ``model`` divides that work among machines, and prices them.
* ``queues``, ``samples`` and ``latency`` estimate delays; ``availability`` and ``survival`` judge losses.
* ``buffers`` gives the disk reads of a database, and ``connections`` adds up its clients.
* ``placement`` and ``sizes`` give the smallest layouts, ``assessment`` says what one lacks, and ``planner``
  searches.
* ``scaling`` lets the servers follow the load of a day.
* ``peaks`` paces the queue, ``storage`` chooses the stores, ``functions`` knows their provider's limits, and
  ``simplicity`` gives up small savings.
"""
