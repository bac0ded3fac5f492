"""How the functions, classes and methods of every released name can be called.

At a release, ``POLYARCH_KERNEL=python python tests/releases/calls.py tests/releases/surface-N.json`` pins
them in ``calls-N.json``.  A signature is written as in Python, without types and the values of defaults.
"""

import enum
import inspect
import json
import sys
from inspect import Parameter
from pathlib import Path

from surface import imported


def written(function):
    signature = inspect.signature(function)
    bare = [
        one.replace(annotation=one.empty, default=one.empty if one.default is one.empty else 0)
        for one in signature.parameters.values()
    ]
    return str(inspect.Signature(bare))[1:-1].replace("=0", "=").replace(" ", "")


def signatures(names):
    found = {}
    for module, public in names.items():
        for name in public if imported(module) else ():
            thing = getattr(imported(module), name)
            if getattr(thing, "__module__", None) != module:
                continue  # it is pinned where it is defined
            members = [one for one in vars(thing) if one[0] != "_"] if inspect.isclass(thing) else []
            methods = {f"{name}.{one}": getattr(thing, one, None) for one in members}
            for path, function in {name: thing, **methods}.items():
                if isinstance(function, enum.EnumType):
                    continue  # its signature is Python's own, and differs between versions
                if inspect.isfunction(function) or inspect.ismethod(function) or inspect.isclass(function):
                    try:
                        found.setdefault(module, {})[path] = written(function)
                    except (ValueError, TypeError):  # it has no signature, as an exception has none
                        continue
    return found


def fits(released, function):
    """Whether the shortest and the longest released call, by position and by name, mean what they did."""
    now, words = inspect.signature(function), [word for word in released.split(",") if word]
    star = next((at for at, word in enumerate(words) if word[0] == "*"), len(words))
    unnamed = words.index("/") if "/" in words else int(words[:1] == ["self"])
    positional = [word for word in words[:star] if word != "/"]
    keywords = [word for word in words[star:] if word[0] != "*"]
    order = [one.name for one in now.parameters.values() if one.kind <= Parameter.POSITIONAL_OR_KEYWORD]
    if any(old.rstrip("=") != new for old, new in zip(positional[unnamed:], order[unnamed:])):
        return False
    try:
        for split in unnamed, len(positional):
            given, named = positional[:split], positional[split:] + keywords
            now.bind(*given, **{word.rstrip("="): 0 for word in named})
            now.bind(*(w for w in given if w[-1] != "="), **{w: 0 for w in named if w[-1] != "="})
    except TypeError:
        return False
    return True


def broken(pinned):
    """The released calls that no longer work.  ``surface.missing`` judges names that cannot be imported."""
    found = []
    for module, functions in pinned.items():
        for path, released in functions.items():
            name, _, member = path.partition(".")
            try:
                thing = getattr(imported(module), name)
            except (ImportError, AttributeError):
                continue
            function = getattr(thing, member, None) if member else thing
            if not callable(function) or not fits(released, function):
                found.append(f"{module}:{path}")
    return found


if __name__ == "__main__":
    file = Path(sys.argv[1])
    rows = signatures(json.loads(file.read_text())["names"])
    lines = ",\n".join(f"{json.dumps(module)}: {json.dumps(row)}" for module, row in rows.items())
    file.with_name(file.name.replace("surface", "calls")).write_text("{\n" + lines + "\n}\n")
