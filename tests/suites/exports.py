"""Compares two versions of the library, given as rustdoc's JSON: exports.py PREVIOUS CURRENT

Every path, field, variant, method and trait implementation must remain, and each function must keep its number of
parameters. A type that users can construct or match in full must gain no member. Types are not compared.
"""

import json
import sys

# Traits that rustdoc lists, but that stable Rust can't name.
UNSTABLE_TRAITS = {"Freeze", "UnsafeUnpin", "StructuralPartialEq", "TrivialClone"}
# Fewer facts than this mean that the format of the JSON has changed.
FACTS_MIN = 1000
SHOWN_MAX = 40


class Library:
    def __init__(self, file):
        with open(file, encoding="utf-8") as text:
            crate = json.load(text)
        self.index = crate["index"]
        self.facts = set(self.describe("tcpmon", crate["root"], ()))

    def item(self, key):
        """Returns an item's name, kind and details. Those of other crates' items are unknown."""
        item = self.index.get(str(key))
        if item is None:
            return None, None, None
        [(kind, details)] = item["inner"].items()
        return item["name"], kind, details

    def exports(self, module, importers=()):
        """Maps each name and namespace of a module to its item. Explicit names shadow those of globs."""
        explicit, globbed = {}, {}
        for key in self.item(module)[2]["items"]:
            name, kind, details = self.item(key)
            if kind == "use" and details["is_glob"]:
                if details["id"] not in importers:
                    globbed.update(self.exports(details["id"], (*importers, module)))
                continue
            if kind == "use":
                name, key = details["name"], details["id"]
            is_value = self.item(key)[1] in ("function", "constant", "static")
            explicit[name, is_value] = key
        return {**globbed, **explicit}

    def describe(self, path, key, parents):
        """Yields what users may rely on about an item and everything within it."""
        yield f"{path} exists"
        if key in parents:
            return
        parents = (*parents, key)
        _, kind, details = self.item(key)
        if kind == "module":
            for (name, _), child in self.exports(key).items():
                yield from self.describe(f"{path}::{name}", child, parents)
        elif kind == "type_alias" and "resolved_path" in details["type"]:
            yield from self.describe(path, details["type"]["resolved_path"]["id"], parents)
        elif kind == "function":
            yield f"{path} has {len(details['sig']['inputs'])} parameters"
        elif kind == "trait":
            yield from self.describe_members(path, details["items"], parents)
        elif kind in ("struct", "enum", "variant"):
            yield from self.describe_type(path, key, parents)

    def describe_members(self, path, keys, parents):
        for key in keys:
            if key is not None:
                yield from self.describe(f"{path}::{self.item(key)[0]}", key, parents)

    def describe_type(self, path, key, parents):
        _, kind, details = self.item(key)
        members = details["variants"] if kind == "enum" else fields(details["kind"])
        yield from self.describe_members(path, members, parents)
        if None not in members and "non_exhaustive" not in str(self.index[str(key)]["attrs"]):
            yield f"{path} has exactly {len(members)} members, all public"
        for impl_key in details.get("impls", []):
            impl = self.item(impl_key)[2]
            if impl["trait"] is None:
                yield from self.describe_members(path, impl["items"], parents)
            elif not impl["is_negative"] and not impl["blanket_impl"]:
                trait = (impl["trait"].get("path") or impl["trait"]["name"]).split("::")[-1]
                if trait not in UNSTABLE_TRAITS:
                    yield f"{path} implements {trait}"


def fields(shape):
    """Returns the fields of a struct or a variant, with None for private ones."""
    if isinstance(shape, str):
        return []
    [(kind, details)] = shape.items()
    if kind == "tuple":
        return details
    return details["fields"] + ([None] if details["has_stripped_fields"] else [])


def main():
    previous, current = (Library(file).facts for file in sys.argv[1:])
    if len(previous) < FACTS_MIN:
        sys.exit(f"exports: found only {len(previous)} facts about the previous release")
    broken = sorted(previous - current)
    for fact in broken[:SHOWN_MAX]:
        print(f"no longer true: {fact}")
    print(f"exports: {len(broken)} of {len(previous)} facts about the previous release have changed")
    sys.exit(1 if broken else 0)


main()
