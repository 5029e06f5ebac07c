import Admin
import Cluster
import Glibc
import Nodes
import Primitives

extension Command {
  static let grantUser = Command(
    "grant-user", .run, operands: "USER", summary: "let a user of this host register workloads, and do nothing else",
    discussion: """
      Adds an entry to workloadUsers in this host's cluster file, and reloads the node where it runs. The user then needs
      neither sudo nor a group for `run`. To take a grant back, delete its line and run `mesh-node reload`.
      examples:
        sudo mesh-node grant-user reviews --service reviews --service-account reviews
        sudo mesh-node grant-user deploy --namespace shop --service '*' --service-account '*' --capture
      """,
    options: [
      .value("service", "NAME", "a service that the user may stand behind, or * for all; repeatable"),
      .value("service-account", "NAME", "an account that the user may take, or * for all; repeatable (default: default)"),
      .value("namespace", short: "n", "NAME", "their namespace (default: default)"),
      .value("label", "KEY=VALUE", "a label beyond app and version, with * for every value; repeatable"),
      .value("port", "PORT", "a port below 1024, or one at which another user listens; repeatable"),
      .flag("capture", "allow `run --capture` and `exec`"),
      .flag("gateway", "allow an Envoy gateway, which gets the keys of the Gateways that select it"),
      .flag("no-reload", "only change the file"),
    ]
  ) { arguments in
    let grant = try WorkloadGrant(arguments)
    let file = try ClusterFile.load(arguments)
    let client = try AdminClient(arguments)
    let isNew = !file.workloadUsers.contains(grant)
    if isNew { try add(grant, toFile: file.path) }
    var lines = ["\(file.path) \(isNew ? "now has" : "already has") this grant for \(grant.user)"]
    if !arguments.flag("no-reload"), client.isListening {
      let place = ["--config=\(file.path)", "--node=\(client.node)"]
      if try arguments.format == .table { Terminal.line(lines[0]) }
      return try await Command.reload.run(
        Arguments(place + arguments.allValues("output").map { "--output=\($0)" }, for: .reload))
    }
    lines.append("it holds from the node's next start, or after: mesh-node reload")
    try show(["message": lines.joined(separator: "\n")], as: arguments.format) { _ in lines }
    return .done
  }

  private static func add(_ grant: WorkloadGrant, toFile path: String) throws {
    var status = stat()
    guard access(path, W_OK) == 0, stat(path, &status) == 0 else {
      throw CommandFailure("\(HostUser.current) may not change \(path); use sudo")
    }
    do {
      let text = try ClusterFile.adding(grant, to: readFile(path, bytesMax: Int(status.st_size)), path: path)
      try replaceFile(path, with: text, mode: status.st_mode & 0o777)
    } catch { throw CommandFailure("\(error)") }
    // The node's user has to read the new file, too.
    guard chmod(path, status.st_mode & 0o777) == 0, chown(path, status.st_uid, status.st_gid) == 0 else {
      throw CommandFailure("\(path) has the grant, but not its former owner: \(errorText(errno))")
    }
  }
}

extension WorkloadGrant {
  fileprivate init(_ arguments: Arguments) throws {
    guard arguments.operands.count == 1, let user = arguments.operands.first else {
      throw UsageError("name one user: mesh-node grant-user reviews --service reviews --service-account reviews")
    }
    let (accounts, services) = (arguments.allValues("service-account"), arguments.allValues("service"))
    guard !services.isEmpty || arguments.flag("capture") else {
      throw UsageError("say which service: --service NAME; `exec` needs none, but --capture")
    }
    // The user of a container, or of systemd's DynamicUser=, may have a number alone.
    if uid_t(user) == nil { _ = try HostUser(user) }
    self.init(
      user: user, namespace: arguments.value("namespace") ?? "default", accounts: accounts.isEmpty ? ["default"] : accounts,
      services: services)
    labels = try arguments.labels()
    ports = try arguments.allValues("port").map { text in
      guard let port = UInt16(text), port > 0 else { throw UsageError("--port is a number from 1 to 65535, not '\(text)'") }
      return port
    }
    (capture, gateway) = (arguments.flag("capture"), arguments.flag("gateway"))
  }
}
