import Capture
import Networking
import Primitives
import Problems

/// Finds problems with attached running containers. `ContainerFollower` reports them to the node; `check` runs this itself.
struct ContainerProblems {
  let plan: ContainerPlan

  private var unit: String { AttachedContainers(plan.selector).unit }

  func uncaptured(_ container: EngineContainer) -> Problem {
    let text = plan.obstacle(container) ?? "the container \(container.name) is attached, but not captured"
    let canBeSealed: Bool = container.network.map { !$0.isOwn && !$0.isRootless } ?? true
    let effect: String = canBeSealed ? "its traffic bypasses the mesh, or is blocked by a policy" : "no policy applies to it"
    return Problem(.attachedContainer, "\(text); \(effect)", remedy: "journalctl -u \(unit)")
  }

  func blocked(_ container: EngineContainer) -> Problem {
    let service = ComposeProject.service(of: container)
    let wayOut =
      plan.isOfProject ? ", or leave it outside the mesh: mesh-node attach \(plan.selector.option) --except \(service)" : ""
    return Problem(
      .captureBlocked, RedirectProbe.finding(about: [.loopback], in: "the container \(container.name)"),
      remedy: "let it accept all packets of lo\(wayOut)")
  }

  /// Reports the containers that are captured only after their start, because the mesh's hook or runtime does not pause them.
  ///
  /// - Parameter isUnheld: whether `ContainerFollower` saw a podman container start although the hook had not announced it.
  func late(_ containers: [EngineContainer], isUnheld: (EngineContainer) -> Bool = { _ in false }) -> Problem? {
    let isPodman = plan.engine.isPodman
    let hasHook = PodmanHook.isInstalled
    func isCapturedLate(_ container: EngineContainer) -> Bool {
      guard isPodman else { return container.runtime != DockerDaemonFile.runtime }
      return !hasHook || isUnheld(container)
    }
    let names = containers.filter(isCapturedLate).map(\.name)
    guard !names.isEmpty else { return nil }
    let remedy =
      if !isPodman {
        "mesh-node workload container-runtime install, and make them anew"
      } else if hasHook {
        "restart them; hooks_dir in containers.conf has to have the folder of \(PodmanHook.path)"
      } else {
        "mesh-node workload container-runtime install"
      }
    let verb = names.count == 1 ? "starts" : "start"
    return Problem(
      .attachedContainer,
      "\(names.sorted().joined(separator: ", ")) \(verb) without the mesh's "
        + "\(isPodman ? "hook" : "runtime"), so the first calls after a start pass the mesh by", severity: .info, remedy: remedy
    )
  }
}
