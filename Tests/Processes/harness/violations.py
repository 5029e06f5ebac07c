"""The rounds of a seeded property, and what they have found."""

import collections
import itertools
import random
import time


def seeds_of(text):
    spans = [[int(number) for number in part.split("-")] for part in text.split(",")]
    return [seed for span in spans for seed in range(span[0], span[-1] + 1)]


class Violations:
    """Keeps one example of each kind, so that one run shows all kinds."""

    def __init__(self, config, rounds):
        self.option, self.rounds, self.counts, self.examples, self.requests = config.option, rounds, collections.Counter(), {}, 0

    def draws(self):
        end = time.monotonic() + 60 * (self.option.minutes or 0)
        for self.round in itertools.count():
            if self.round >= self.rounds and time.monotonic() >= end:
                return
            yield self.round, random.Random(f"{self.option.seed} {self.round}")

    def add(self, kind, example):
        self.counts[kind] += 1
        self.examples.setdefault(kind, f"round {self.round}: {example}")

    def check(self):
        print(f"--seed={self.option.seed}: {self.round} rounds, {self.requests} requests")
        assert not self.counts, "\n".join(f"{count} times {kind}; {self.examples[kind]}" for kind, count in sorted(self.counts.items()))
