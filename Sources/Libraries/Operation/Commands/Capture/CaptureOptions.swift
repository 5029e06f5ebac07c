import AdminProtocol
import Capture

/// The values of `run --capture`.
enum CaptureMode: String {
  case host, `private`

  init(named text: String) throws(UsageError) {
    guard let mode = CaptureMode(rawValue: text) else { throw UsageError("--capture is host or private, not '\(text)'") }
    self = mode
  }

  /// Returns nil without `--capture`. Throws for options that would have no effect.
  init?(_ arguments: Arguments) throws(UsageError) {
    let mode = try arguments.value("capture").map(CaptureMode.init(named:))
    let hasCommand = arguments.trailing?.isEmpty == false
    let hasGroup = arguments.value("cgroup") != nil
    if mode == .private, !hasCommand { throw UsageError("--capture private is for the COMMAND that is started: -- COMMAND") }
    let hasHostOptions: Bool = try !CaptureOptions(arguments).isEmpty || hasGroup
    if hasHostOptions, mode != .host {
      throw UsageError("--cgroup, --exclude, --exclude-inbound and --fail-closed need --capture host")
    }
    if hasGroup, hasCommand { throw UsageError("--cgroup is for processes that something else starts: COMMAND gets its own") }
    if mode == .host, arguments.value("forward") != nil {
      throw UsageError("a captured application needs no --forward: it calls services by their names")
    }
    if mode == .private, arguments.value("forward") != nil {
      Terminal.errorLine(
        "warning: any program of this host can make calls as the workload through a port of --forward; "
          + "a captured application needs none: it calls services by their names")
    }
    guard let mode else { return nil }
    self = mode
  }
}

/// The options of `run` and `attach` that say which traffic is captured.
struct CaptureOptions {
  static let all: [CommandOption] = [
    .value("exclude", "PORT|CIDR", "do not capture outbound traffic to this port or these addresses; repeatable"),
    .value("exclude-inbound", "PORT|CIDR", "do not capture inbound traffic to this port or from these addresses; repeatable"),
    .flag("fail-closed", "refuse all its connections while no node runs, not only those that policies restrict"),
  ]

  let exclusions: Exclusions
  let failsClosed: Bool
  private let outbound: [String]
  private let inbound: [String]

  init(_ arguments: Arguments) throws(UsageError) {
    outbound = arguments.allValues("exclude")
    inbound = arguments.allValues("exclude-inbound")
    failsClosed = arguments.flag("fail-closed")
    do { exclusions = try Exclusions(outbound: outbound, inbound: inbound) } catch { throw UsageError("\(error)") }
  }

  var isEmpty: Bool { outbound.isEmpty && inbound.isEmpty && !failsClosed }

  func request(for selector: ProcessSelector) -> HostCaptureRequest {
    var request = HostCaptureRequest(selector)
    request.excludeOutbound = outbound
    request.excludeInbound = inbound
    request.failClosed = failsClosed
    request.allPorts = GuardedPorts.inEnvironment == .all ? true : nil
    request.ownsSockets = currentEnvironment()[GuardedPorts.socketsVariable].map { $0 == "true" }
    return request
  }
}

extension GuardedPorts {
  /// The value passed in the environment; nil unless one of the mesh's systemd units started this command.
  static var inEnvironment: GuardedPorts? { currentEnvironment()[variable].flatMap(GuardedPorts.init) }
}
