import AdminProtocol
import Capture
import Primitives
import Problems
import Synchronization

/// Runs `mesh-node expose` for the services of a project that have the label for it.
final class LabelExposure: Sendable {
  private struct Wish: Hashable {
    let service: String
    let hosts: [String]
    let arguments: [String]
  }

  private enum State {
    /// `after` is the failure of the previous run, which is reported until this run ends.
    case running(after: String?)
    case done
    case failed(String, retry: ContinuousClock.Instant)
  }

  /// Long, since the usual causes of failure, a missing issuer or quorum, need an operator to fix them.
  private static let retryInterval: Duration = .seconds(10)
  private static let reasonLengthMax: Int = 600

  private let states: Mutex<[Wish: State]> = Mutex([:])

  /// Starts `expose` for each service that still needs it, and returns the failures of earlier runs.
  ///
  /// - Parameter containers: the captured containers.
  func reconcile(_ containers: [EngineContainer], _ plan: ContainerPlan) -> [Problem] {
    let wishes = Set(containers.compactMap { Self.wish(of: $0, plan) })
    let currentStates = states.withLock { states in
      states = states.filter { wishes.contains($0.key) }
      return states
    }
    return wishes.sorted { $0.service < $1.service }.compactMap { wish in
      var failure: String?
      switch currentStates[wish] {
      case nil: start(wish, after: nil)
      case .done: break
      case .running(let earlier): failure = earlier
      case .failed(let reason, let retry):
        failure = reason
        if .now >= retry { start(wish, after: reason) }
      }
      let hosts = wish.hosts.joined(separator: " ")
      return failure.map {
        Problem(
          .attachedContainer, "\(wish.service) is not exposed as \(hosts): \($0)",
          remedy: "correct its label, or run once: mesh-node expose \(wish.service) \(hosts) -n \(plan.namespace)")
      }
    }
  }

  private static func wish(of container: EngineContainer, _ plan: ContainerPlan) -> Wish? {
    let hosts = plan.isOfProject ? ComposeProject.exposedHosts(of: container) : []
    guard !hosts.isEmpty, let request = try? plan.request(for: container) else { return nil }
    let options = plan.place + ["--namespace=\(plan.namespace)"] + (request.port == 0 ? [] : ["--port=\(request.port)"])
    return Wish(
      service: request.service, hosts: hosts,
      arguments: ["expose", "--no-wait", "--output=json"] + options + ["--", request.service] + hosts)
  }

  private func start(_ wish: Wish, after failure: String?) {
    states.withLock { $0[wish] = .running(after: failure) }
    BackgroundThread {
      let outcome: (succeeded: Bool, output: String)
      do { outcome = try ChildProcess.outcome(of: [ProgramArguments.all[0]] + wish.arguments) } catch {
        outcome = (false, "\(error)")
      }
      let reason = outcome.output.split(separator: "\n").joined(separator: "; ").prefix(Self.reasonLengthMax)
      let state: State = outcome.succeeded ? .done : .failed(String(reason), retry: .now + Self.retryInterval)
      self.states.withLock { $0[wish] = state }
    }.detach()
  }
}
