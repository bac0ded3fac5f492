"""What Polyarch knows of well-known servers.  Each has a module in ``catalogue/`` with a ``PRODUCT``, or a
package that also holds its feed and its standby.

``product`` says what that holds, and ``known`` finds the right one for a service.  The modules share
``programs`` (what replaces an image on ``local``), ``configuration`` (a service's files and passwords),
``guarantees`` (what its settings promise), ``greetings`` (how its server is recognised) and
``adapter`` (what ``check`` needs of a store).
"""
