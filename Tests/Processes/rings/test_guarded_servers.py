"""Real servers judge the rules on paths and hosts. --seed draws the same rounds again, and --minutes draws for so long."""

from __future__ import annotations

import dataclasses
import random
from collections.abc import Iterator

import pytest
from objects import stream
from spelling_lab import SERVERS, Answer, SpellingLab
from spelling_scenes import BOSS, KNOWN_SPELLINGS, PAGES, PATHS, SHAPES, Caller, Page, Request, Road, Scene, ordinary_request, plain_request, spelled_request
from violations import Violations

SPELLINGS_FOR_A_SERVER: int = 50


@pytest.fixture(scope="module")
def lab(mesh_node: str) -> Iterator[SpellingLab]:
    with SpellingLab(mesh_node) as lab:
        lab.open()
        yield lab


@dataclasses.dataclass
class Visit:
    """The calls of one round to one server."""

    lab: SpellingLab
    found: Violations
    draw: random.Random
    shape: str
    scene: Scene

    def ask(self, caller: Caller, request: Request) -> Answer:
        self.found.requests += 1
        return self.lab.ask(self.scene, caller, request)

    def report(self, what: str, caller: Caller, request: Request, outcome: object) -> None:
        sender = f"{caller.name or 'a stranger'} by {caller.road.value}"
        guards = stream(*self.scene.objects).replace("\n---\n", "\n    ")
        self.found.add(f"{what} ({self.shape}, {self.scene.server})", f"{sender}: {request}: {outcome}\n    {guards}")

    def refused_pages(self, caller: Caller) -> list[Page]:
        """An ordinary request for an allowed page gets what the server would answer without the mesh, and arrives as it was sent."""
        refused = []
        for page in PAGES:
            request = ordinary_request(self.draw, self.scene, caller, page)
            answer, unguarded = self.ask(caller, request), self.lab.unguarded[self.scene.server, page]
            if not answer.is_from_server:
                refused.append(page)
            if not self.scene.admits(caller, page):
                if answer.is_from_server:
                    self.report("an ordinary request passes", caller, request, answer)
            elif answer != dataclasses.replace(unguarded, target=unguarded.target and request.target):
                self.report("an allowed page is not served as asked", caller, request, answer)
        return refused

    def try_spellings(self, caller: Caller, refused: list[Page], count: int) -> list[tuple[Request, Answer]]:
        """No spelling gets the mark of a page whose ordinary spelling is refused."""
        marks, open_pages = {page.mark for page in refused}, [page for page in PAGES if page not in refused]
        # Every server has the usual pages.
        wanted = self.draw.choices(refused, [5 if page.path in PATHS else 1 for page in refused], k=count)
        requests = [spelled_request(self.draw, caller, page, open_pages) for page in wanted]
        requests += [plain_request(caller, wanted[0].host, path) for path in KNOWN_SPELLINGS]
        # The first violation is the example, so the shortest requests come first.
        answers = [(request, self.ask(caller, request)) for request in sorted(requests, key=lambda request: len(str(request)))]
        for request, answer in answers:
            if marks.intersection(answer.marks):
                self.report("a refused page is read", caller, request, answer.marks[0])
        return answers

    def compare_with_explain(self, caller: Caller, request: Request, answer: Answer) -> None:
        explained = self.lab.explained_refusal(self.scene, caller, request.url)
        if explained != (None if answer.is_from_server else answer.status):
            self.report("explain differs from the proxy", caller, request, f"{answer}, but explain says {explained or 'that it passes'}")

    def play(self) -> None:
        refused = {caller: pages for caller in self.scene.callers if (pages := self.refused_pages(caller))}
        tried = [(caller, *one) for caller, pages in refused.items() for one in self.try_spellings(caller, pages, SPELLINGS_FOR_A_SERVER // len(refused))]
        # `explain` checks no password, and has no words for a request within a tunnel.
        explainable = [(caller, request, answer) for caller, request, answer in tried if request.url and caller.road != Road.TUNNEL]
        if BOSS not in self.scene.callers and explainable:
            self.compare_with_explain(*self.draw.choice(explainable))


def test_no_spelling_reads_a_refused_page_and_allowed_pages_are_served(lab: SpellingLab, pytestconfig: pytest.Config) -> None:
    found = Violations(pytestconfig, rounds=len(SHAPES))
    for number, draw in found.draws():
        shape, seed = list(SHAPES)[number % len(SHAPES)], draw.random()
        applied: list[dict] = []
        # A change of a policy is checked against all recorded calls, which takes long. So only the routes differ between the servers.
        for server in SERVERS:
            scene = SHAPES[shape](random.Random(seed), server)
            lab.apply(*(one for one in scene.objects if one not in applied))
            applied = scene.objects
            Visit(lab, found, random.Random(f"{seed} {server}"), shape, scene).play()
        lab.delete(*applied)
        lab.hang_up()
    found.check()
