import AdminProtocol
import Glibc
import Networking
import Primitives

/// Keeps one workload registered while its command runs; survives restarts of the node.
final class WorkloadSupervisor {
  private let connection: RegistrationConnection
  private let command: [String]
  private let user: HostUser?
  private let stopTimeout: Duration
  /// The path of the SPIFFE Workload API socket.
  private let workloadSocket: String
  private var child: ChildProcess?
  /// The proxy address that the application was given.
  private var outboundProxy: String?
  private var stopping = false
  private var hasCrashed: Bool = false
  /// Whether the command is being stopped so that it can restart with a new outbound proxy address.
  private var isRestarting = false
  private var stopDeadline: ContinuousClock.Instant?
  private var saidNodeIsAway = false
  /// The error that was last reported since the last registration.
  private var saidError: String?
  /// Set while the first health checks fail.
  private var listenerSearch: ListenerSearch?
  /// Set if the workload has its own xDS data plane.
  var xds: XDSLauncher?
  /// Whether the cluster file has a grant for this user. If so, an unreachable node is awaited rather than an error.
  var isGranted = false

  /// The captured container, if any. The registration ends when it does.
  private let container: CapturedContainer?

  /// - Parameter network: the application's private network, if it has one.
  init(
    client: AdminClient, request: WorkloadRequest, command: [String], user: HostUser?, stopTimeout: Duration,
    workloadSocket: String, network: ApplicationNetwork? = nil, container: CapturedContainer? = nil
  ) {
    self.container = container
    self.workloadSocket = workloadSocket
    connection = RegistrationConnection(client: client, request: request, network: network, user: user)
    if !command.isEmpty, request.port != 0 { connection.request.announcesEnd = true }
    self.command = command
    self.user = user
    self.stopTimeout = stopTimeout
  }

  private var client: AdminClient { connection.client }
  private var request: WorkloadRequest { connection.request }
  private var registration: WorkloadEventLine? { connection.registration }

  /// For a stored attachment, whose account was settled when it was attached.
  func keepAccount() { connection.choosesAccount = false }

  /// Registers the workload, starts its command, and follows both until the command ends or a signal stops it.
  func run() throws -> ExitStatus {
    defer {
      xds?.stop()
      // The node takes an unannounced end for a crash, so withdraw the workload unless that is done or it did crash.
      if request.announcesEnd == true, !stopping, !hasCrashed, let registration, connection.descriptor != nil {
        _ = try? client.withdraw(registration.workload, in: request.namespace)
      }
    }
    while true {
      for signal in Signals.pending() where signal == SIGTERM || signal == SIGINT || signal == SIGHUP { beginStop() }
      if let reason = child?.poll() {
        guard isRestarting, !stopping, let registration else { return commandEnded(reason) }
        isRestarting = false
        stopDeadline = nil
        try startCommand(registration)
      }
      if child == nil && stopping { return .done }
      if let container, container.hasEnded {
        Terminal.errorLine("the container has ended; its workload is withdrawn")
        container.end(connection)
        return .done
      }
      if let deadline = stopDeadline, ContinuousClock.now >= deadline {
        child?.signal(SIGKILL)
        stopDeadline = nil
      }
      try container?.update(connection)
      for event in try keepRegistered() { try handle(event) }
      try maintainDataPlane()
      tellOfOtherPort()
      let awaitsDataPlane = xds != nil && child == nil && !command.isEmpty
      let pollsFast = connection.descriptor == nil || stopping || isRestarting || awaitsDataPlane
      let watched = [connection.descriptor].compactMap(\.self) + (container?.descriptors ?? [])
      Signals.wait(on: watched, timeout: .milliseconds(pollsFast ? 100 : 1000))
    }
  }

  /// The command starts once its data plane is ready.
  private func maintainDataPlane() throws {
    guard let xds, let registration, !stopping else { return }
    try xds.maintain(registration, namespace: request.namespace)
    if child == nil, !command.isEmpty, xds.isReady(registration) { try startCommand(registration) }
  }

  private func tellOfOtherPort() {
    let request = request
    guard let child, let registration, let advice = listenerSearch?.advice(for: child.pid, registeredAs: request) else {
      return
    }
    Terminal.errorLine("\(registration.workload) on \(registration.node): \(advice)")
    listenerSearch = nil
  }

  /// Returns the node's events. Once the application runs, no error ends it: the registration is repeated.
  private func keepRegistered() throws -> [WorkloadEventLine] {
    do {
      if connection.isDue && !stopping { try register() }
      return try connection.events()
    } catch {
      guard child != nil || (command.isEmpty && registration != nil) else { throw error }
      connection.pause()
      let text: String = "\(error)"
      if text != saidError { Terminal.errorLine("\(request.service) keeps running, and will try to register again: \(text)") }
      saidError = text
      return []
    }
  }

  private func register() throws {
    do {
      try connection.open()
      saidNodeIsAway = false
    } catch let error as CommandFailure {
      // Fail if the user lacks permission, since retrying would never succeed, unless the application is already running.
      if child == nil, !isGranted { try client.requirePermission(for: "run") }
      if registration == nil && child == nil && !saidNodeIsAway {
        for case let line? in [error.message, error.advice?(), "waiting for node \(client.node) …"] { Terminal.errorLine(line) }
      }
      if registration != nil && !saidNodeIsAway {
        Terminal.errorLine("node \(client.node) is away; \(request.service) keeps running and will register again")
      }
      saidNodeIsAway = true
    }
  }

  /// Prints an event of the node. A `registered` event starts the command, or restarts it if its outbound proxy has changed.
  private func handle(_ event: WorkloadEventLine) throws {
    // `beginStop` has already reported the withdrawal.
    if stopping, event.event == "withdrawn" { return }
    if let owners = event.firstOwners {
      for user in owners where user != 0 && user != geteuid() {
        Terminal.errorLine(
          "\(event.workload) on \(event.node): user \(user) listens on its port, and counts as the application")
      }
      return
    }
    Terminal.errorLine("\(event.workload) on \(event.node): \(event.event)\(event.detail.isEmpty ? "" : ", \(event.detail)")")
    listenerSearch = event.isCheckFailing == true && request.port != 0 ? ListenerSearch() : nil
    guard event.event == "registered" else { return }
    saidError = nil
    let formerProxy = outboundProxy
    outboundProxy = Self.outboundProxy(event)
    if child == nil {
      // With xDS, `maintainDataPlane` starts the command.
      if xds != nil { return }
      if !command.isEmpty { return try startCommand(event) }
      container?.registered()
      if event.isCaptured == true { ServiceManager.notify("READY=1") }
      if let formerProxy, formerProxy != outboundProxy { tellOfNewProxy(formerProxy, "set http_proxy anew where it runs") }
    } else if let formerProxy, formerProxy != outboundProxy, !isRestarting {
      tellOfNewProxy(formerProxy, "\(command[0]) is started again with the new one")
      isRestarting = true
      child?.signal(SIGTERM)
      stopDeadline = .now + stopTimeout
    }
  }

  /// Warns that the application's old proxy address is now dead, or would give it another workload's identity.
  private func tellOfNewProxy(_ old: String, _ remedy: String) {
    Terminal.errorLine("the outbound proxy of \(request.service) is no longer \(old): \(remedy)")
  }

  /// Nil if the workload's calls are captured.
  private static func outboundProxy(_ event: WorkloadEventLine) -> String? {
    guard event.isCaptured != true, let address = event.outboundAddress, let port = event.outboundPort else { return nil }
    return "http://\(AddressForm.hostPort(address, port))"
  }

  private func startCommand(_ event: WorkloadEventLine) throws {
    var environment = event.environment(workloadSocket: workloadSocket, user: user)
    let inherited = environment
    if let proxy = Self.outboundProxy(event) {
      if child == nil, let warning = ProxyVariables.warning(about: inherited) { Terminal.warn(warning) }
      environment.merge(ProxyVariables.leading(to: proxy, besides: inherited)) { $1 }
    }
    xds?.edit(&environment, event, inherited: inherited)
    environment["HOSTNAME"] = "\(event.workload)-\(event.node)"
    child = try ChildProcess(command, environment: environment, diesWithParent: true, user: user)
  }

  /// Stops gracefully: withdraws the workload, lets in-flight requests finish, then signals the command.
  private func beginStop() {
    guard !stopping else {
      child?.signal(SIGKILL)
      return
    }
    stopping = true
    if let registration, connection.descriptor != nil {
      let answer = try? client.withdraw(registration.workload, in: request.namespace)
      Terminal.errorLine(
        "\(registration.workload) on \(registration.node): \(answer ?? "withdrawn without an answer of the node")")
    }
    xds?.drain(within: stopTimeout)
    child?.signal(SIGTERM)
    stopDeadline = .now + stopTimeout
  }

  private func commandEnded(_ reason: ChildProcess.ExitReason) -> ExitStatus {
    if stopping { return .done }
    // A JVM answers SIGTERM with the exit code 143.
    let isClean = [.status(0), .status(143), .signal(SIGTERM), .signal(SIGINT), .signal(SIGHUP), .signal(SIGPIPE)].contains(
      reason)
    hasCrashed = !isClean && request.announcesEnd == true
    // A workload without a port announces no end, so its crash has to be reported.
    if !isClean, request.port == 0, let registration, connection.descriptor != nil {
      let body = ["workload": registration.workload, "namespace": request.namespace, "reason": "crash"]
      _ = try? client.call(AdminAPI.withdraw, body, timeout: .seconds(2))
    }
    Terminal.errorLine("\(command[0]) ended (\(reason)); its workload is \(hasCrashed ? "listed as crashed" : "withdrawn")")
    if reason == .status(0), request.port != 0 {
      Terminal.errorLine("if it has gone into the background, keep it in the foreground, as nginx -g 'daemon off;' does")
    }
    return reason == .status(0) ? .done : .failed
  }
}

extension AdminClient {
  /// Drains the workload, and returns the node's message once its in-flight requests have finished.
  func withdraw(_ workload: String, in namespace: String) throws -> String {
    let body = ["workload": workload, "namespace": namespace]
    return try call(AdminAPI.withdraw, body, timeout: .seconds(15))["message"] ?? "withdrawn"
  }

  func requirePermission(for command: String) throws {
    guard isForbidden, !isListening else { return }
    throw CommandFailure(
      """
      \(HostUser.current) may not use the admin socket of node \(node), \(socketPath)
      run this as the user that started the node:   sudo mesh-node \(command) --user \(HostUser.current) …
      or grant this user a workload:                sudo mesh-node workload grant-user \(HostUser.current) --service NAME
      a grant needs a running node, and directories above its data directory that the user may enter (chmod o+x)
      """)
  }
}
