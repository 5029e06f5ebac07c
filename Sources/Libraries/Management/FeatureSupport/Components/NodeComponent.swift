import Problems
import Telemetry

/// A part of a node that works in the background. The node has one list of them, which it starts, stops, and asks for problems
/// and metrics.
///
/// Declare these functions `async` in an actor, too. Otherwise a call on the concrete type reaches the default below.
package protocol NodeComponent: Sendable {
  var startPhase: StartPhase { get }
  /// Returns before the next component of the list starts.
  func start() async
  /// Runs until it is cancelled.
  func run() async
  /// Called for each shutdown phase, in the reverse order of the node's component list.
  func stop(_ phase: StopPhase) async
  /// Asked about once a second while somebody watches `top`. It must not wait for the compiler or the network.
  func problems() async -> [Problem]
  func metrics() async -> [MetricFamily]
}

extension NodeComponent {
  package var startPhase: StartPhase { .joined }
  package func start() async {}
  package func run() async {}
  package func stop(_ phase: StopPhase) async {}
  package func problems() async -> [Problem] { [] }
  package func metrics() async -> [MetricFamily] { [] }
}

/// The stages of a node's start-up at which a component can start, in order.
package enum StartPhase: Sendable {
  /// The node serves its saved state, and connects to the other nodes.
  case joined
  /// Its listeners accept, also after a reload.
  case accepting
  /// The process that it replaces has been told to end.
  case established
}

/// A node that stops passes `leaving`, `draining`, `drained` and `closing`. One that is reloaded passes `replacing`, `closing`
/// and `replaced`.
package enum StopPhase: Sendable {
  /// Others should take over what this node does.
  case leaving
  /// A successor process will take over the state that this one has published.
  case replacing
  /// The node's own clients have gone. Traffic that it relays for others may continue until the deadline.
  case draining(until: ContinuousClock.Instant)
  case drained
  /// `run` has been cancelled, and the links are about to close.
  case closing
  /// The successor process now accepts connections.
  case replaced
}

/// A start-up step or stream reader that reports no problems or metrics.
package struct BackgroundJob: NodeComponent {
  package let startPhase: StartPhase
  private let work: @Sendable () async -> Void

  package init(_ startPhase: StartPhase = .joined, _ work: @escaping @Sendable () async -> Void) {
    self.startPhase = startPhase
    self.work = work
  }

  package func run() async { await work() }
}
