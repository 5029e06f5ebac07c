import AdminProtocol
import Primitives
import SnapshotModel

extension Command {
  static let roles = Command(
    "roles", .inspect, scope: .cluster, summary: "list the control roles and the nodes that have them",
    discussion: """
      Each control role is assigned to one node at a time:
        configuration: validates and orders changes to the configuration
        certificate-authority: issues certificates for nodes and workloads
        discovery: allocates service addresses and watches the registry

      A role moves to another node when its holder fails. Every move raises the role's epoch, and the cluster refuses actions
      from an older epoch. A holder that no leader confirms is shown as unconfirmed. In a terminal or with -o wide, the
      latest moves follow, as far as the running nodes remember them.
      """,
    examples: ["mesh-node roles", "mesh-node roles --watch", "mesh-node roles -o wide"],
    subcommands: [
      Subcommand(
        name: "transfer", scope: .cluster, operands: "ROLE NODE", summary: "move a role to another node",
        discussion: "The current holder stops acting before the new one begins.",
        examples: ["mesh-node roles transfer configuration n2"])
    ],
    options: [watchOption], formats: OutputFormat.names + ["wide"]
  ) { arguments in
    guard arguments.operands.isEmpty else { return try transferRole(arguments) }
    let isWide = arguments.value("output") == "wide"
    return try await watching(arguments, AdminAPI.roles, query: "moves=true") { roles in
      // Scripts search this output for a role's line, so only people and `-o wide` get the moves.
      roleLines(roles, withMoves: isWide || Terminal.isInteractive)
    }
  }

  static let services = Command(
    "services", .inspect, scope: .cluster, summary: "list services and their workloads",
    examples: ["mesh-node services", "mesh-node services -n shop --watch"],
    subcommands: [
      Subcommand(
        name: "absent", scope: .cluster, summary: "list service names that no longer have a workload",
        discussion: "The name of a service keeps resolving for 30 days after its last workload has gone.",
        examples: ["mesh-node services absent"], options: ["namespace", "all-namespaces"]),
      Subcommand(
        name: "forget", scope: .cluster, operands: "SERVICE", summary: "remove such a name at once",
        examples: ["mesh-node services forget reviews"], options: ["namespace"]),
    ],
    options: [watchOption] + namespaceFilterOptions
  ) { arguments in
    guard arguments.operands.isEmpty else { return try absentServices(arguments) }
    let namespace = arguments.namespaceFilter
    return try await watching(
      arguments, AdminAPI.services, select: { $0.filter { namespace == nil || $0.namespace == namespace } }, table: serviceLines
    )
  }

  static let workloads = Command(
    "workloads", .inspect, scope: .cluster, summary: "list the workloads of all nodes",
    discussion: "The list includes workloads that have no port and only make calls.",
    examples: ["mesh-node workload list", "mesh-node workload list -n shop -o json"],
    options: [watchOption] + namespaceFilterOptions
  ) { arguments in
    let namespace = arguments.namespaceFilter
    return try await watching(
      arguments, AdminAPI.workloads, query: "reasons=true",
      select: { $0.filter { namespace == nil || $0.namespace == namespace } }, table: workloadLines)
  }

  static let status = Command(
    "status", .inspect, scope: .cluster, summary: "show the state of one node",
    discussion: """
      Shows whether the node is ready, its Raft state, the revision that it serves, its listeners and its links to other
      nodes. Notes explain what is wrong.
      """,
    examples: ["mesh-node status", "mesh-node status --watch"],
    options: [watchOption]
  ) { arguments in
    try await watching(arguments, AdminAPI.status, table: statusLines)
  }

  static let certificates = Command(
    "certificates", .security, scope: .cluster, summary: "list a node's certificates and when they expire",
    examples: ["mesh-node cert list", "mesh-node cert list --acme"],
    options: [.flag("acme", "list the certificates that the cluster orders by ACME, and the state of each order")]
  ) { arguments in
    if arguments.flag("acme") {
      try show(AdminClient(arguments).call(AdminAPI.orderedCertificates), as: arguments.format, table: orderedCertificateLines)
      return .done
    }
    let list = try AdminClient(arguments).call(AdminAPI.certificates)
    try show(list, as: arguments.format, table: certificateLines)
    return .done
  }

  static let watchOption = CommandOption.flag(
    "watch", short: "w", "print again whenever something changes, until Ctrl-C")

  /// For a list that has all namespaces by default; see `Arguments.namespaceFilter`.
  static let namespaceFilterOptions: [CommandOption] = [
    .value("namespace", short: "n", "NAMESPACE", "only this namespace"),
    .flag("all-namespaces", short: "A", "all namespaces, which is the default"),
  ]

  /// Prints the result once or, with `--watch`, whenever the part that `compare` selects changes.
  static func watching<Value: Codable & Hashable & Sendable>(
    _ arguments: Arguments, _ route: AdminRoute<NoBody, Value>, query: String = "",
    select: (Value) -> Value = { $0 }, compare: (Value) -> Value = { $0 }, table: @escaping @Sendable (Value) -> [String]
  ) async throws -> ExitStatus {
    let client = try AdminClient(arguments)
    let format = try arguments.format
    var last: Value?
    while true {
      let value = try select(client.call(route, query: query))
      if compare(value) != last {
        if last != nil && format == .table { Terminal.line() }
        if last != nil && format == .yaml { Terminal.line("---") }
        try show(value, as: format, table: table)
        last = compare(value)
      }
      guard arguments.flag("watch") else { return .done }
      Terminal.endIfUnread()
      try await Task.sleep(for: .milliseconds(250))
    }
  }
}

func roleLines(_ roles: [RoleInfo], withMoves: Bool) -> [String] {
  var table = Table("ROLE", "HOLDER", "EPOCH", "HOLDER STATE", "SINCE", "REASON", states: [3])
  for role in roles {
    table.row(role.role, role.holder ?? "-", "\(role.epoch)", role.shownHolderState, role.assignedAt ?? "-", role.reason)
  }
  var moves = Table("MOVED AT", "ROLE", "FROM", "TO", "EPOCH", "REASON")
  let allMoves = roles.flatMap { role in (role.moves ?? []).map { (role: role.role, move: $0) } }
  for (role, move) in allMoves.sorted(by: { $0.move.time > $1.move.time }) {
    moves.row(move.time, role, move.from ?? "", move.to ?? "", "\(move.epoch)", move.reason)
  }
  let note = "this node knows no leader with a quorum, so these holders are only the last that it knows; see: mesh-node status"
  let isStale = roles.contains { !$0.hasLeader }
  var lines = table.lines
  if isStale { lines += [""] + Terminal.wrapped(note) }
  if withMoves, !moves.isEmpty { lines += [""] + moves.lines }
  return lines
}

func serviceLines(_ services: [ServiceInfo]) -> [String] {
  var table = Table(
    "SERVICE", "NAMESPACE", "PORTS", "ADDRESS", "WORKLOAD", "VERSION", "NODE", "ENDPOINT", "HEALTH", states: [8])
  for service in services {
    let ports = service.ports.joined(separator: ",")
    let name: String = service.host.hasSuffix(ExportedService.suffix) ? service.host : service.name
    if service.endpoints.isEmpty {
      table.row(name, service.namespace, ports, service.address ?? "-", "-", "-", "-", "-", "no endpoints")
    }
    for (index, endpoint) in service.endpoints.enumerated() {
      func ifFirst(_ cell: String) -> String { index == 0 ? cell : " " }
      table.row(
        ifFirst(name), ifFirst(service.namespace), ifFirst(ports), ifFirst(service.address ?? "-"), endpoint.workload,
        endpoint.version, endpoint.node, endpoint.address, endpoint.health)
    }
  }
  return table.isEmpty ? ["No services. Apply Kubernetes Service documents, or start one with: mesh-node run"] : table.lines
}

func workloadLines(_ workloads: [WorkloadInfo]) -> [String] {
  var table = Table("WORKLOAD", "NAMESPACE", "NODE", "ACCOUNT", "SERVICE", "PORTS", "HEALTH", states: [6])
  for workload in workloads {
    table.row(
      workload.name, workload.namespace, workload.node, workload.serviceAccount, workload.service ?? "",
      workload.ports.map { "\($0)" }.joined(separator: ","), workload.health)
  }
  let reasons = workloads.compactMap { workload in
    workload.reason.map { Terminal.clean("\(workload.name) on \(workload.node): \($0)") }
  }
  if table.isEmpty { return ["No workloads."] }
  return reasons.isEmpty ? table.lines : table.lines + [""] + reasons
}

func statusLines(_ status: NodeStatus) -> [String] {
  let consensus = status.consensus
  let readiness = status.ready ? Terminal.state("ready") : Terminal.styled("not ready", .red)
  var lines = [
    "\(Terminal.styled(status.node, .bold)) at \(status.address)\(status.secondAddress.map { " and " + $0 } ?? ""), cluster \(status.cluster), version \(status.version)",
    "  ready        \(readiness), up \(age(status.uptimeSeconds))",
    "  consensus    \(consensus.shownState), term \(consensus.term), leader \(consensus.leader ?? "none"), commit \(consensus.commitIndex), "
      + "voters \(consensus.voters.joined(separator: " "))",
    "  revision     \(status.servedRevision) served, \(status.revision) known",
    "  registry     digest \(status.registryDigest)",
    "  trust        bundle version \(status.trustBundleVersion)",
    "  certificates \(status.certificates.map { "\($0.kind) until \($0.notAfter)" }.joined(separator: ", "))",
    "  members      \(memberCounts(status))",
    "  requests     \(status.requests.total) total, \(status.requests.serverErrors) server errors, \(status.requests.active) active",
  ]
  if let allow = status.allow { lines.insert("  class        worker node for \(allow.joined(separator: ", "))", at: 2) }
  for open in status.openGuards { lines.append("  \(Terminal.styled("error", .red))        \(Terminal.clean(open))") }
  for note in status.notes { lines.append("  \(Terminal.styled("note", .yellow))         \(Terminal.clean(note))") }
  var listeners = Table("LISTENER", "ADDRESS", "SERVES")
  for listener in status.listeners {
    listeners.row(listener.kind, listener.address, listener.error.map { "error: \($0)" } ?? listener.detail)
  }
  lines += [""] + listeners.lines
  if !status.links.isEmpty {
    var links = Table("LINK TO", "STATE", "ROUND TRIP", "DETAIL")
    for link in status.links {
      links.row(link.peer, link.state, link.roundTripMilliseconds.map { "\(oneDecimal($0)) ms" } ?? "-", link.detail)
    }
    lines += [""] + links.lines
  }
  lines += gatewayVIPLines(status.movingAddresses)
  lines += lastingConnectionLines(status)
  lines += xdsClientLines(status.xdsClients)
  if !status.notEnforced.isEmpty {
    let shown = 20
    lines += ["", "Accepted, not enforced:"] + status.notEnforced.prefix(shown).map { "  \(Terminal.clean($0))" }
    let more = status.notEnforced.count - shown
    if more > 0 { lines.append("  and \(more) more: mesh-node get all -A -o wide") }
  }
  return lines
}

func certificateLines(_ certificates: [CertificateInfo]) -> [String] {
  var table = Table("CERTIFICATE", "KIND", "STATE", "NOT BEFORE", "NOT AFTER", "ISSUER", "SERIAL", "HOSTS", states: [2])
  for one in certificates {
    table.row(
      one.name, one.kind, one.state, one.notBefore, one.notAfter, one.issuer, String(one.serial.prefix(16)),
      one.hosts?.joined(separator: ",") ?? "")
  }
  let notes = certificates.compactMap(\.note)
  return table.lines + (notes.isEmpty ? [] : [""] + notes.map { "\(Terminal.styled("note", .yellow)) \(Terminal.clean($0))" })
}

/// `12s`, `3m10s`, `2h5m`, `4d2h`.
func age(_ seconds: Double) -> String {
  let whole = seconds.isFinite && seconds > 0 ? Int(min(seconds, 1e12)) : 0
  switch whole {
  case ..<60: return "\(whole)s"
  case ..<3600: return "\(whole / 60)m\(whole % 60)s"
  case ..<86400: return "\(whole / 3600)h\(whole % 3600 / 60)m"
  default: return "\(whole / 86400)d\(whole % 86400 / 3600)h"
  }
}

func oneDecimal(_ number: Double) -> String {
  guard number.isFinite, abs(number) < 1e15 else { return "-" }
  let tenths = Int((number * 10).rounded())
  return "\(tenths / 10).\(abs(tenths % 10))"
}
