"""Where the services of an own system run, with a wire between any two of them.

``containers`` runs them on an engine, and ``local`` as programs in namespaces.  Where those are refused,
``fenced`` protects real files and servers instead.  ``power`` drops what a process has not synced,
``spares`` adds second instances, and ``versions`` an old version.  ``polling`` recognises a worker by its
calls, and ``threads`` tells whether programs are at work.
"""
