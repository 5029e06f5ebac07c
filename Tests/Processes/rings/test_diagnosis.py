"""The first line of `top` names the place and the cause of a fault, and healthy traffic raises nothing. With -s, this prints each line.

The scenes of a mesh play at once. Faults of applications share a mesh, healthy situations share another, and each other fault has its own.
"""

from __future__ import annotations

import concurrent.futures
import dataclasses
import itertools
import json
import re

import evidence
import namespaces
import needs
import pytest
from diagnosis_faults import FAULTS, Fault
from diagnosis_healthy import SITUATIONS
from diagnosis_lab import DiagnosisLab, Scene, Steps
from mesh import eventually

pytestmark = [pytest.mark.clock, pytest.mark.long]
LATER_LOOKS: int = 4
# With all meshes at once, nodes on two busy cores lose their leaders, and `top` rightly says that first.
MESHES_AT_ONCE: int = 3
# A healthy scene is recorded at one of so many looks.
RECORDED_LOOKS: int = 5
Verdicts = dict[str, concurrent.futures.Future]


def diagnose(scene: Scene, fault: Fault, option: object) -> str:
    def record() -> None:
        if option.record:
            scene.looks.append(evidence.read(scene.lab))

    def is_right() -> bool:
        looks.append(scene.lab.look(*filter(None, [fault.entry])))
        return not fault.objections(looks[-1])

    def complaint(when: str) -> str:
        return f"{when}, {' and '.join(fault.objections(looks[-1]))}:\n{looks[-1]}"

    looks: list[str] = []
    try:
        eventually(is_right, "top names the fault", option.patience)
    except TimeoutError:
        raise AssertionError(complaint(f"after {len(looks)} looks")) from None
    finally:
        record()
    has_stayed_right = all(is_right() for _ in range(LATER_LOOKS))
    record()
    if not has_stayed_right:
        raise AssertionError(complaint("after it was right"))
    return looks[-1].partition("\n")[0]


def watch(lab: DiagnosisLab, scenes: list[Scene]) -> None:
    """A problem that names no scene's service counts against all."""
    for problem in json.loads(lab.look("-o", "json"))["problems"]:
        words = set(re.findall(r"\w+", json.dumps(problem)))
        for scene in [scene for scene in scenes if scene.services & words] or scenes:
            scene.problems.append(problem)


def play(name: str, scene: Scene, steps: Steps, option: object) -> str:
    try:
        scene.pass_calm_time()
        next(steps, None)
    except (AssertionError, TimeoutError) as error:
        raise AssertionError(f"the scene has not played: {error}\nits callers got {[str(one) for one in scene.traffic]}\n{scene.lab.look()}") from error
    else:
        if name in FAULTS:
            return diagnose(scene, FAULTS[name], option)
        if lines := [f"{one['level']}: {one['message']}; {one.get('remedy', 'no remedy')}" for one in scene.problems]:
            raise AssertionError("\n".join([f"top has raised {len(lines)} problems in all its looks:", *dict.fromkeys(lines)]))
        return "no problem"
    finally:
        scene.end()


def write_record(folder: str, name: str, scene: Scene, scenes: list[Scene]) -> None:
    others = {service for other in scenes for service in other.services} - scene.services
    looks = [evidence.without(others, look) for look in scene.looks]
    fault = FAULTS.get(name)
    expected = {"fault": dataclasses.asdict(dataclasses.replace(fault, steps=None))} if fault else {"mayWarn": scene.may_warn}
    evidence.write(folder, f"top/{name}", expected | {"services": sorted(scene.services), "looks": looks})


def play_together(program: str, names: list[str], option: object) -> Verdicts:
    is_healthy = names[0] in SITUATIONS
    with namespaces.own_host(), DiagnosisLab(program, 3 if is_healthy else FAULTS[names[0]].nodes) as lab:
        lab.start()
        scenes = [Scene(lab) for _ in names]
        plots = [(SITUATIONS[name] if is_healthy else FAULTS[name].steps)(scene) for name, scene in zip(names, scenes)]
        for steps in plots:
            next(steps)
        lab.settle(scenes)
        with concurrent.futures.ThreadPoolExecutor(len(names)) as pool:
            verdicts = {name: pool.submit(play, name, scene, steps, option) for name, scene, steps in zip(names, scenes, plots)}
            for number in itertools.takewhile(lambda _: is_healthy and not all(one.done() for one in verdicts.values()), itertools.count()):
                watch(lab, scenes)
                if option.record and number % RECORDED_LOOKS == 0:
                    look = evidence.read(lab)
                    for name, scene in zip(names, scenes):
                        scene.looks += [] if verdicts[name].done() else [look]
        for name, scene in zip(names, scenes):
            if scene.looks:
                write_record(option.record, name, scene, scenes)
        return verdicts


def mesh_of(name: str) -> str:
    if name in SITUATIONS:
        return "healthy"
    return "applications" if FAULTS[name].entry else name


@pytest.fixture(scope="module")
def meshes(request, mesh_node):
    needs.skip_if(namespaces.bridge_obstacle())
    needs.programs("nft", "openssl", "unpacked-postgres", "unpacked-psql")
    groups = {}
    for name in [item.callspec.params["name"] for item in request.session.items if item.path == request.path]:
        groups.setdefault(mesh_of(name), []).append(name)
    # The mesh of the applications costs most, so the smallest ones run beside it.
    order = sorted(groups, key=lambda mesh: FAULTS[mesh].nodes if mesh in FAULTS else {"applications": 0, "healthy": 2}[mesh])
    pool = concurrent.futures.ThreadPoolExecutor(MESHES_AT_ONCE)
    yield {mesh: pool.submit(play_together, mesh_node, groups[mesh], request.config.option) for mesh in order}
    pool.shutdown(cancel_futures=True)


def report(meshes: Verdicts, name: str) -> None:
    try:
        print(meshes[mesh_of(name)].result()[name].result())
    except AssertionError as error:
        print(*str(error).splitlines()[:2])
        raise pytest.fail.Exception(str(error), pytrace=False) from None


@pytest.mark.parametrize("name", FAULTS)
def test_fault(meshes, name):
    report(meshes, name)


@pytest.mark.parametrize("name", SITUATIONS)
def test_situation(meshes, name):
    report(meshes, name)
