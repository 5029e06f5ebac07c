"""The judge of the rings of chaos, on histories whose verdict is known."""

import pytest
from history import Operation, first_inexplicable, prefix_problems


def write(value, began, ended, is_known=True):
    return Operation("k", value, began, ended, True, is_known)


def read(value, began, ended):
    return Operation("k", value, began, ended, False)


KNOWN = [
    ("one after another", True, [write("1", 0, 1), read("1", 2, 3), write("2", 4, 5), read("2", 6, 7)]),
    ("a stale read", False, [write("1", 0, 1), write("2", 2, 3), read("1", 4, 5)]),
    ("a read beside a write may see either", True, [write("1", 0, 1), write("2", 2, 9), read("1", 3, 4), read("2", 5, 6)]),
    ("once seen, a write stays", False, [write("1", 0, 1), write("2", 2, 9), read("2", 3, 4), read("1", 5, 6)]),
    ("an unknown write may never happen", True, [write("1", 0, 1), write("2", 2, 3, False), read("1", 4, 5)]),
    ("an unknown write may happen late", True, [write("1", 0, 1), write("2", 2, 3, False), read("1", 4, 5), read("2", 6, 7)]),
    ("an unknown write happens once", False,
     [write("1", 0, 1, False), read("1", 2, 3), write("2", 4, 5), read("2", 6, 7), read("1", 8, 9)]),
    ("a value that nobody wrote", False, [write("1", 0, 1), read("9", 2, 3)]),
    ("a read before its write began", False, [read("1", 0, 1), write("1", 2, 3)]),
    ("a lost write", False, [write("1", 0, 1), read(None, 2, 3)]),
    ("nothing was written yet", True, [read(None, 0, 1), write("1", 2, 3)]),
    ("two writes at once, in one order for all", False,
     [write("1", 0, 5), write("2", 0, 5), read("1", 6, 7), read("2", 8, 9)]),
    ("two writes at once, either order", True, [write("1", 0, 5), write("2", 0, 5), read("2", 1, 2), read("1", 6, 7)]),
]


@pytest.mark.parametrize(("is_linearizable", "operations"), [pytest.param(*rest, id=name) for name, *rest in KNOWN])
def test_linearizability(is_linearizable, operations):
    assert (first_inexplicable(operations) is None) == is_linearizable


def test_views_are_prefixes_of_the_log():
    good = [("n1", 0, {"a": (1, "x"), "b": (2, "y")}), ("n1", 1, {"a": (3, "z"), "b": (2, "y")})]
    assert not prefix_problems(good, [("a", 1), ("b", 2), ("a", 3)])
    assert prefix_problems([("n1", 0, {"a": (3, "z"), "b": (0, None)})], [("a", 1), ("b", 2), ("a", 3)])
    assert prefix_problems([("n1", 0, {"a": (3, "z")}), ("n1", 1, {"a": (1, "x")})], [("a", 1), ("a", 3)])
