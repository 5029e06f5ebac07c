import AdminProtocol
import Cluster
import Glibc
import NodeSetup
import Primitives
import SnapshotModel

extension Command {
  static let grantUser = Command(
    "grant-user", .workloads, scope: .node, operands: "USER", summary: "permit a user of this host to register workloads",
    discussion: """
      Adds an entry to workloadUsers in this host's cluster file, and reloads the node if it runs. The user can then use
      mesh-node run without sudo, and gets no other permission. To revoke the grant, delete its entry and run
      mesh-node node reload.
      """,
    examples: [
      "sudo mesh-node workload grant-user reviews --service reviews",
      "sudo mesh-node workload grant-user deploy --namespace shop --service '*' --service-account '*' --capture",
    ],
    options: [
      .value("service", "SERVICE", "a service for which the user may register workloads, or * for all; repeatable"),
      .value(
        "service-account", "NAME",
        "a service account that the user may use, or * for all; repeatable (default: each SERVICE, and exec with --capture)"),
      .value("namespace", short: "n", "NAMESPACE", "their namespace (default: \(OptionDefault.namespace))"),
      .value("label", "KEY=VALUE", "a label that the user may set besides app and version; * allows any value; repeatable"),
      .value("port", "PORT", "allow a port below 1024, or one on which another user listens; repeatable"),
      .flag("capture", "allow run --capture and exec"),
      .flag("gateway", "allow an Envoy gateway, which gets the keys of the Gateways that select it"),
      .flag("no-reload", "only change the file"),
    ]
  ) { arguments in
    var grant = try WorkloadGrant(arguments)
    let file = try ClusterFile.load(arguments)
    let client = try AdminClient(arguments)
    if grant.accounts.isEmpty { grant.accounts = try defaultAccounts(of: grant, file, client) }
    let isNew = !file.workloadUsers.contains(grant)
    if isNew { try add(grant, toFile: file.path) }
    var lines = ["\(file.path) \(isNew ? "now has" : "already has") this grant for \(grant.user)"]
    if !arguments.flag("no-reload"), client.isListening {
      let place = ["--config=\(file.path)", "--node=\(client.node)"]
      if try arguments.format == .table { Terminal.line(lines[0]) }
      return try await Command.reload.run(
        Arguments(place + arguments.allValues("output").map { "--output=\($0)" }, for: .reload))
    }
    lines.append("it applies from the node's next start, or after: mesh-node node reload")
    return try report(lines, arguments)
  }

  /// The accounts that the user's `run` and `exec` choose. A grant needs no running node, and those commands ask it again.
  private static func defaultAccounts(of grant: WorkloadGrant, _ file: ClusterFile, _ client: AdminClient) throws -> [String] {
    let rule: String? =
      file.workloadUsers.title(naming: AccountFacts.unnamed, of: grant.namespace)
      ?? (try? client.accountFacts(of: grant.namespace))?.ruleOnDefault
    let services: [String] = grant.services + (grant.capture ? [WorkloadFacts.commandService] : [])
    return try services.removingRepeats().compactMap {
      try AccountChoice.account(of: $0, in: grant.namespace, given: AccountFacts(ruleOnDefault: rule))
    }
  }

  private static func add(_ grant: WorkloadGrant, toFile path: String) throws {
    var status = stat()
    guard access(path, W_OK) == 0, stat(path, &status) == 0 else {
      throw CommandFailure("\(HostUser.current) may not change \(path); use sudo")
    }
    let text = try ClusterFile.adding(grant, to: readFile(path, bytesMax: Int(status.st_size)), path: path)
    try replaceFile(path, with: text, mode: status.st_mode & 0o777)
    // The node's user has to read the new file, too.
    guard chmod(path, status.st_mode & 0o777) == 0, chown(path, status.st_uid, status.st_gid) == 0 else {
      throw CommandFailure("\(path) has the grant, but not its former owner: \(errorText(errno))")
    }
  }
}

extension WorkloadGrant {
  fileprivate init(_ arguments: Arguments) throws {
    guard arguments.operands.count == 1, let user = arguments.operands.first else {
      throw UsageError("specify one user: mesh-node workload grant-user reviews --service reviews")
    }
    let accounts = arguments.allValues("service-account")
    let services = arguments.allValues("service")
    guard !services.isEmpty || arguments.flag("capture") else {
      throw UsageError("specify the service: --service NAME; for exec alone, give --capture instead")
    }
    // With every account, the user could call as any workload of the namespace, so that is never implied.
    guard !accounts.isEmpty || !services.contains(Self.wildcard) else {
      throw UsageError("with --service '*', specify the accounts: --service-account NAME, or '*' for all")
    }
    // The user of a container, or of systemd's DynamicUser=, may have a numeric id but no name.
    if uid_t(user) == nil { _ = try HostUser(user) }
    self.init(user: user, namespace: arguments.namespace, accounts: accounts, services: services)
    labels = try arguments.labels()
    ports = try arguments.allValues("port").map { text in
      guard let port = UInt16(text), port > 0 else { throw UsageError("--port is a number from 1 to 65535, not '\(text)'") }
      return port
    }
    capture = arguments.flag("capture")
    gateway = arguments.flag("gateway")
  }
}
