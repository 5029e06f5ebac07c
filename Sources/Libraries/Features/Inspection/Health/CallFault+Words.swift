import Telemetry

extension CallFault {
  /// How the calls to a service fail, and what to do about it.
  var words: (cause: String, remedy: String) {
    let repair = "repair the application; mesh-node explain --latest shows a failed call"
    guard let failure = outcome.failure else {
      return outcome == .abandoned ? ("its callers give up before it answers", repair) : ("it answers with \(status)", repair)
    }
    return switch failure {
    case .injected: ("a VirtualService injects a fault", "remove the fault from it")
    case .missingDestination: ("a route leads to a destination that is not defined", "define it, or correct the route")
    case .noEndpoint: ("it had no healthy endpoint", "start a workload that the route selects")
    case .overflow: ("a limit of its connectionPool is reached", "raise the limit in its DestinationRule")
    case .timeout: ("it takes longer than the timeout", "repair the application, or raise the route's timeout")
    case .connect:
      (
        "connecting to it fails",
        "start the application; if it runs, check its port and TLS settings, and test the firewall with mesh-node check on its node"
      )
    case .closed: ("it ends connections without an answer", repair)
    case .reset where status == 0:
      ("its connections are reset", "repair the application, or raise the idleTimeout of its DestinationRule")
    case .reset: ("it resets requests", repair)
    case .dns: ("its name cannot be resolved", "correct the name, or repair the name server")
    case .overload: ("its node has reached a limit", "raise the limits in the cluster file, or add a node")
    case .invalidResponse: ("its responses are not valid HTTP", "declare the port as TCP, or repair the application")
    case .noRoute: ("no route matches", "add a route")
    case .endedByNode: ("a node ends the connections to it", "mesh-node explain --latest says why")
    case .brokenOff: ("it breaks off its responses", repair)
    case .stalled: ("its responses stall", "repair the application, or raise the route's timeout")
    case .status(let status): ("it answers with \(status)", repair)
    case .grpcStatus(let status): ("it answers with the gRPC status \(status)", repair)
    }
  }
}
