import Capture
import Problems

/// What can be wrong with the running containers of an attachment. The follower reports it to the node, and `check` looks itself.
struct ContainerProblems {
  let plan: ContainerPlan

  private var unit: String { AttachedContainers(plan.selector).unit }

  func uncaptured(_ container: EngineContainer) -> Problem {
    let text = plan.obstacle(container) ?? "the container \(container.name) is attached, but not captured"
    return Problem(.attachedContainer, "\(text); no policy applies to it", remedy: "journalctl -u \(unit)")
  }

  func openPorts(of container: EngineContainer, captured: [UInt16]) -> Problem? {
    let open = container.openPorts.subtracting(captured).sorted().map { "\($0)" }
    guard !open.isEmpty else { return nil }
    let isListed = container.labels[ComposeLabel.ports] != nil && plan.isOfProject
    return Problem(
      .attachedContainer,
      "the container \(container.name) listens on \(open.joined(separator: ", ")), which is not captured; no policy applies there",
      severity: .warning,
      remedy: isListed
        ? "add it to the label \(ComposeLabel.ports)" : "run mesh-node attach \(plan.selector.option) again, with that --port")
  }

  /// - Parameter isUnheld: the follower has seen it start without being asked.
  func late(_ containers: [EngineContainer], isUnheld: (EngineContainer) -> Bool = { _ in false }) -> Problem? {
    let isPodman = plan.engine.isPodman
    let hasHook = PodmanHook.isInstalled
    let names = containers.filter { isPodman ? !hasHook || isUnheld($0) : $0.runtime != DockerDaemonFile.runtime }.map(\.name)
    guard !names.isEmpty else { return nil }
    let remedy =
      isPodman && hasHook
      ? "restart them; hooks_dir in containers.conf has to have the folder of \(PodmanHook.path)"
      : "mesh-node workload container-runtime install\(isPodman ? "" : ", and make them anew")"
    return Problem(
      .attachedContainer,
      "\(names.sorted().joined(separator: ", ")) \(names.count == 1 ? "starts" : "start") without the mesh's "
        + "\(isPodman ? "hook" : "runtime"), so the first calls after a start pass the mesh by", severity: .info, remedy: remedy
    )
  }
}
