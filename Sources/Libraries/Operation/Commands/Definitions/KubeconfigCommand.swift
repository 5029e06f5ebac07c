import AdminProtocol
import Cluster
import Glibc
import MeshObjects
import Networking
import NodeSetup
import Primitives

extension Command {
  static let kubeconfig = Command(
    "kubeconfig", .configure, scope: .node, summary: "write a kubeconfig for kubectl, Helm or a controller",
    discussion: """
      Opens the node's Kubernetes API and writes a file that only you can read. By default the file contains no key: clients
      run mesh-node to get a short-lived certificate. With --embed, the file works without mesh-node until its certificate
      expires.
      """,
    examples: [
      "mesh-node cluster kubeconfig && export KUBECONFIG=$PWD/mesh.kubeconfig",
      "mesh-node cluster kubeconfig --embed --lifetime 30d --user flagger --role canary --file flagger.kubeconfig",
      "mesh-node cluster kubeconfig --namespace shop --user kim --lifetime 30d --file kim.kubeconfig",
    ],
    subcommands: [
      Subcommand(
        name: "list", scope: .cluster, summary: "list the recorded kubeconfigs and the teams' namespaces",
        examples: ["mesh-node cluster kubeconfig list"]),
      Subcommand(
        name: "revoke", scope: .cluster, operands: "ID", summary: "revoke a kubeconfig on all nodes, and end its watches",
        examples: ["mesh-node cluster kubeconfig revoke ID"]),
      Subcommand(
        name: "release", scope: .cluster, operands: "NAMESPACE", summary: "take a namespace away from its team",
        discussion: "The team's kubeconfigs are revoked, and the objects in the namespace are no longer confined to it.",
        examples: ["mesh-node cluster kubeconfig release shop"]),
    ],
    options: [
      .value(
        "file", short: "f", "FILE", "the file to write, or - for standard output (default: \(OptionDefault.kubeconfigFile))"),
      .value(
        "role", "ROLE",
        "admin, viewer, or canary for Services, routes and custom resources (default: \(OptionDefault.kubeconfigRole))",
        values: .oneOf(["admin", "viewer", "canary"])),
      .value(
        "namespace", short: "n", "NAMESPACE",
        "limit the file to a team's namespace and its Secrets; repeatable; implies --embed"),
      .flag("force", "give the namespace to a team even if that restricts existing objects"),
      .flag("secrets", "also allow reading Secrets, in which Helm keeps its releases"),
      .value("user", "NAME", "the author of changes in the history (default: your name on this host)"),
      .flag("embed", "put a certificate and its key into the file"),
      .value(
        "lifetime", "TIME",
        "the lifetime of a certificate (default: \(OptionDefault.kubeconfigLifetime.asOption); "
          + "\(OptionDefault.embeddedLifetime.asOption) with --embed)"),
      .value("server", "URL", "where clients reach the API, such as a tunnel (default: this node)"),
      .flag("credential", "print a new certificate as an ExecCredential; clients call this"),
      .value("id", "ID", "with --credential: the id of the recorded kubeconfig"),
      .flag("off", "close this node's Kubernetes API again"),
    ]
  ) { arguments in
    let format = try arguments.format
    let client = try AdminClient(arguments)
    if !arguments.operands.isEmpty {
      try manageKubeconfigs(arguments, client)
    } else if arguments.flag("off") {
      let answer = try client.call(AdminAPI.closeKubernetes)
      try show(answer, as: format) { _ in ["the Kubernetes API of \(client.node) is off"] }
    } else if arguments.flag("credential") {
      Terminal.line(try Kubeconfig(arguments, client).execCredential)
    } else if arguments.value("file") == "-" {
      Terminal.write(try Kubeconfig(arguments, client).text())
    } else {
      let path = arguments.value("file") ?? OptionDefault.kubeconfigFile
      try Kubeconfig.checkReplaceable(path)
      try Kubeconfig(arguments, client).write(to: path, format: format)
    }
    return .done
  }
}

private func manageKubeconfigs(_ arguments: Arguments, _ client: AdminClient) throws {
  switch (arguments.operands[0], arguments.operands.count) {
  case ("list", 1):
    try show(client.call(AdminAPI.kubeconfigs), as: arguments.format) { list in
      var table = Table("KUBECONFIG", "STATE", "USER", "ROLE", "NAMESPACES", "EXPIRES", "MADE AT", states: [1])
      for item in list.kubeconfigs {
        let role = item.role + (item.readsSecrets ? ",secrets" : "")
        let namespaces = item.namespaces.isEmpty ? "all" : item.namespaces.joined(separator: ",")
        table.row(item.id, item.state, item.user, role, namespaces, item.expires ?? "never", item.node)
      }
      let teams =
        list.teamNamespaces.isEmpty ? [] : ["", "Namespaces of teams: \(list.teamNamespaces.joined(separator: ", "))"]
      return (table.isEmpty ? ["No recorded kubeconfigs. Make one with: mesh-node cluster kubeconfig"] : table.lines)
        + teams
    }
  case ("revoke", 2), ("release", 2):
    let route = arguments.operands[0] == "revoke" ? AdminAPI.revokeKubeconfig : AdminAPI.releaseNamespace
    let answer = try client.call(route, NameRequest(name: arguments.operands[1]), timeout: .seconds(45))
    try show(answer, as: arguments.format)
  default:
    throw UsageError("expected kubeconfig, kubeconfig list, kubeconfig revoke ID or kubeconfig release NAMESPACE")
  }
}

/// A new key with its certificate, in the forms that clients of Kubernetes read.
private struct Kubeconfig {
  /// The only version that kubectl 1.20 knows; later ones take it, too.
  private static let execVersion = "client.authentication.k8s.io/v1beta1"
  /// Stored kubeconfigs are recognised by this line, so its words must not change.
  private static let header = "# Written by mesh-node kubeconfig, which may replace this file.\n"

  private let arguments: Arguments
  private let node: String
  private let isEmbedded: Bool
  private let key = PrivateKey.generate()
  private let request: KubernetesAccessRequest
  private let access: KubernetesAccess

  init(_ arguments: Arguments, _ client: AdminClient) throws {
    self.arguments = arguments
    node = client.node
    let role = arguments.value("role") ?? OptionDefault.kubeconfigRole
    guard Server.code.kubeconfigRoles.contains(role) else {
      throw UsageError(
        "--role is one of \(Server.code.kubeconfigRoles.joined(separator: ", ")), not '\(Terminal.clean(role))'")
    }
    if let url = arguments.value("server"), !url.hasPrefix("https://") { throw UsageError("--server begins with https://") }
    let namespaces = arguments.allValues("namespace")
    let isRenewal = arguments.flag("credential")
    guard isRenewal ? namespaces.isEmpty : arguments.value("id") == nil else {
      throw UsageError("--id goes with --credential, and --namespace without it")
    }
    // A team's certificate is always embedded: teams cannot use the admin socket, where other kubeconfigs fetch theirs.
    isEmbedded = arguments.flag("embed") || !namespaces.isEmpty
    let usualLifetime = isEmbedded ? OptionDefault.embeddedLifetime : OptionDefault.kubeconfigLifetime
    let lifetime = try arguments.duration("lifetime") ?? usualLifetime
    var request = KubernetesAccessRequest(
      publicKey: Base64.encode(key.publicKey.der), user: arguments.value("user"), role: role,
      readsSecrets: arguments.flag("secrets"),
      lifetimeSeconds: lifetime.components.seconds, opensPort: !isRenewal)
    request.id = arguments.value("id")
    request.namespaces = namespaces
    request.force = arguments.flag("force")
    request.isEmbedded = isRenewal ? nil : isEmbedded
    request.needsRecord = !isRenewal
    self.request = request
    access = try client.call(AdminAPI.kubernetesAccess, request, timeout: .seconds(60))
    if let warning = access.warning { Terminal.errorLine("warning: \(warning)") }
  }

  /// Refuses to overwrite an unrelated kubeconfig, which may hold the only keys to other clusters.
  static func checkReplaceable(_ path: String) throws {
    var status = stat()
    guard stat(path, &status) == 0, status.st_mode & S_IFMT == S_IFREG, status.st_size > 0 else { return }
    let isWrittenByMeshNode = (try? readFile(path, bytesMax: ConfigLimits.sourceBytesMax))?.starts(with: header.utf8) == true
    if isWrittenByMeshNode { return }
    throw CommandFailure("\(path) was written by another program; remove it, or specify another file with --file")
  }

  private var server: String { arguments.value("server") ?? access.server }

  var execCredential: String {
    """
    {"apiVersion":"\(Self.execVersion)","kind":"ExecCredential","status":{"expirationTimestamp":\(quoted(access.expires)),\
    "clientCertificateData":\(quoted(access.certificate)),"clientKeyData":\(quoted(key.pemText))}}
    """
  }

  func text() throws -> String {
    let cluster = quoted(access.cluster)
    let user = quoted("\(access.user)@\(access.cluster)")
    return """
      \(Self.header)apiVersion: v1
      kind: Config
      current-context: \(cluster)
      contexts:
      - name: \(cluster)
        context: {cluster: \(cluster), user: \(user)\(access.namespaces?.first.map { ", namespace: \(quoted($0))" } ?? "")}
      clusters:
      - name: \(cluster)
        cluster:
          server: \(quoted(server))
          tls-server-name: \(access.serverName)
          certificate-authority-data: \(base64(access.authorities))
      users:
      - name: \(user)
        user:
          \(try credentialLines().joined(separator: "\n    "))

      """
  }

  private func credentialLines() throws -> [String] {
    if isEmbedded {
      return ["client-certificate-data: \(base64(access.certificate))", "client-key-data: \(base64(key.pemText))"]
    }
    var words = [
      "cluster", "kubeconfig", "--credential", "--config", try absolute(ClusterFile.path(arguments)), "--node", node,
    ]
    words += ["role", "user", "lifetime"].flatMap { name in arguments.value(name).map { ["--\(name)", $0] } ?? [] }
    if let id = access.id { words += ["--id", id] }
    if request.readsSecrets { words.append("--secrets") }
    return [
      "exec:", "  apiVersion: \(Self.execVersion)", "  interactiveMode: Never",
      "  command: \(quoted(try existingPath("/proc/self/exe")))",
      "  args: [\(words.map(quoted).joined(separator: ", "))]",
    ]
  }

  func write(to path: String, format: OutputFormat) throws {
    try replaceFile(path, with: Array(try text().utf8), mode: 0o600)
    let file = try absolute(path)
    var written = ["file": file, "server": server, "user": access.user, "role": request.role]
    if isEmbedded { written["expires"] = access.expires }
    written["id"] = access.id
    if let namespaces = access.namespaces, !namespaces.isEmpty { written["namespaces"] = namespaces.joined(separator: ",") }
    let scope = written["namespaces"].map { " in \($0)" } ?? ""
    try show(written, as: format) { written in
      [
        "wrote \(path): \(access.user) as \(request.role)\(scope) at \(server)"
          + (written["expires"].map { ", until \($0)" } ?? ""),
        "use it with: export KUBECONFIG='\(file.replacing("'", with: #"'\''"#))'",
      ] + (access.id.map { ["revoke it with: mesh-node cluster kubeconfig revoke \($0)"] } ?? [])
    }
  }

  private func quoted(_ text: String) -> String { String(decoding: JSONValue.string(text).text, as: UTF8.self) }
  private func base64(_ text: String) -> String { Base64.encode(Array(text.utf8)) }
  private func absolute(_ path: String) throws -> String { path.hasPrefix("/") ? path : "\(try existingPath("."))/\(path)" }
}
