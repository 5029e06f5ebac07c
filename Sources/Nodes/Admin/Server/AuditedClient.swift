import Cluster
import Glibc
import HTTPCodec
import MeshActors
import MeshObjects
import Networking
import Primitives
import Telemetry

/// What clients of the admin socket change is written into the audit log of the node that they ask.
extension AdminRoutes {
  /// Requests that change who belongs to the mesh and by what it proves that, and what the log calls them.
  private static let membershipChanges = [
    "/v1/forget": "forget", "/v1/leave": "leave", "/v1/drain": "drain", "/v1/undrain": "undrain",
    "/v1/token/create": "create-token", "/v1/token/revoke": "revoke-token", "/v1/roles/transfer": "transfer-role",
    "/v1/gossip/rotate": "rotate-gossip-key", "/v1/ca": "change-authority", "/v1/join-secret/rotate": "rotate-join-secret",
  ]
  /// Of a request or answer that names one node or token.
  private static let small = JSONValue.Limits(bytes: 64 * 1024, depth: 4, values: 64)

  /// - Parameter response: to a request that was carried out.
  func auditMembership(_ request: HTTPRequest, _ response: HTTPResponse) {
    guard let audit = node.parts.audit, request.method == "POST", let action = Self.membershipChanges[request.path] else {
      return
    }
    let asked = try? JSONValue(parsing: request.body, limits: Self.small)
    let answer = try? JSONValue(parsing: response.body, limits: Self.small)
    let client = auditedClient
    audit.note("membership") { line in
      line.add("action", action)
      line.add("name", asked?["name"]?.string ?? asked?["node"]?.string ?? answer?["id"]?.string ?? "")
      line.add("role", asked?["role"]?.string ?? "")
      client?.add(to: &line)
    }
  }

  var auditedClient: AuditedClient? { viewer?.client ?? client.map(AuditedClient.init) }

  func auditConfiguration(_ change: ConfigChange, _ reply: ConfigReply) {
    guard let audit = node.parts.audit, !change.isDryRun else { return }
    let client = auditedClient
    audit.note(change, reply) { client?.add(to: &$0) }
  }
}

extension AuditLog {
  /// Nothing is written where nothing has changed.
  ///
  /// - Parameter tellClient: adds who asked for it.
  func note(_ change: ConfigChange, _ reply: ConfigReply, _ tellClient: @escaping @Sendable (inout AuditLine) -> Void) {
    let changed = reply.changes.filter { !["unchanged", "skipped"].contains($0.action) }
    guard reply.isAccepted, !changed.isEmpty else { return }
    let action =
      switch change.operation {
      case .apply: "apply"
      case .delete: "delete"
      case .rollBack: "rollback"
      }
    note("configuration") { line in
      line.add("action", action)
      line.add("revision", reply.revision)
      line.add(
        "objects",
        changed.prefix(LogLimits.auditedObjectsMax).map {
          ["kind": $0.kind, "namespace": $0.namespace, "name": $0.name, "change": $0.action]
        })
      if changed.count > LogLimits.auditedObjectsMax { line.add("more_objects", changed.count - LogLimits.auditedObjectsMax) }
      tellClient(&line)
    }
  }
}

/// A process of this host that has asked for something.
struct AuditedClient: Sendable {
  let credentials: PeerCredentials
  /// Who has logged in, whoever the process runs as by now (`sudo`); nil where the kernel does not know.
  let login: uid_t?

  /// Before the process is answered, and may end.
  init(_ credentials: PeerCredentials) {
    self.credentials = credentials
    let text = try? readFile("/proc/\(credentials.process)/loginuid", bytesMax: 16)
    login = text.flatMap { parseDecimal($0.prefix { $0 != 0x0A }, max: UInt64(uid_t.max - 1)) }.map { uid_t($0) }
  }

  var user: String { Self.name(of: credentials.user) }

  /// The user, and behind `sudo` also the one who has logged in.
  var person: String {
    guard credentials.user == 0, let login, login != 0 else { return user }
    return "\(Self.name(of: login)) as \(user)"
  }

  func add(to line: inout AuditLine) {
    line.add("user", user)
    if let login, login != credentials.user { line.add("login_user", Self.name(of: login)) }
    line.add("uid", credentials.user)
    line.add("pid", credentials.process)
  }

  /// The number where the host knows no name.
  private static func name(of user: uid_t) -> String {
    var entry = passwd()
    var found: UnsafeMutablePointer<passwd>?
    var texts = [CChar](repeating: 0, count: 16 * 1024)
    return texts.withUnsafeMutableBufferPointer { buffer in
      guard let start = buffer.baseAddress, getpwuid_r(user, &entry, start, buffer.count, &found) == 0, found != nil,
        let name = entry.pw_name
      else { return "\(user)" }
      return String(cString: name)
    }
  }
}
