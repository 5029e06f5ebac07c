import AdminProtocol
import Capture
import Primitives

/// The connection on which the node tells a follower what the policies forbid. It is opened again when the node has restarted.
final class RestrictionStream {
  typealias Subject = ContainerRestrictions.Subject

  private static let retryInterval: Duration = .milliseconds(250)
  /// A node of 0.6.0 refuses for as long as it runs.
  private static let intervalAfterRefusal: Duration = .seconds(1)

  /// What the answers are about.
  private(set) var subjects: [Subject] = []
  private var wanted: [Subject] = []
  private var requests: [WorkloadRequest] = []
  private var stream: AdminStream<[Restriction]>?
  private var nextAttempt: ContinuousClock.Instant = .now

  /// Nil while it is closed.
  var descriptor: Int32? { stream?.descriptor }

  /// How long its owner may sleep.
  var pause: Duration { stream == nil ? Self.retryInterval : .seconds(60) }

  /// The latest answer that has arrived. What a node has sent can still be read after its end.
  func receive() -> [Restriction]? {
    guard let stream else { return nil }
    do {
      let answer: [Restriction]? = try stream.readAvailable().last
      if stream.hasEnded { close(for: Self.retryInterval) }
      return answer
    } catch {
      close(for: (error as? AdminFailure)?.code == .unavailable ? Self.retryInterval : Self.intervalAfterRefusal)
      return nil
    }
  }

  /// Asks anew if the subjects have changed, or if the connection is closed.
  func ask(about all: [Subject], _ plan: ContainerPlan) {
    if all != wanted {
      wanted = all
      // The node would refuse the whole question for one container that cannot be a workload.
      let valid: [(Subject, WorkloadRequest)] = all.compactMap { subject in
        (try? plan.validRequest(with: subject.arguments)).map { (subject, $0) }
      }
      subjects = valid.map(\.0)
      requests = valid.map(\.1)
      close(for: .zero)
    }
    guard stream == nil, .now >= nextAttempt else { return }
    nextAttempt = .now + Self.retryInterval
    stream = try? plan.client.open(AdminAPI.restrictions, requests)
  }

  private func close(for pause: Duration) {
    stream = nil
    nextAttempt = .now + pause
  }
}
