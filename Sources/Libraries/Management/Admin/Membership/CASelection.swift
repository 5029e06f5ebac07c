import AdminProtocol
import Cluster
import Consensus
import FeatureSupport
import MeshActors
import MeshObjects
import Networking
import Primitives

/// Shows and changes the CA that signs for nodes and workloads: the nodes' own, or an operator's.
struct CASelection {
  let cluster: ClusterRuntime
  let nodeCA: NodeCA
  let clock: WallClock
  let changes: ConfigurationChanges

  private static let timeout: Duration = .seconds(60)
  /// The id that stands for the nodes' own CAs.
  private static let builtInID: UInt64 = 0

  func authority() -> AuthorityInfo {
    let operators = nodeCA.operatorAuthority
    let behind = cluster.view.nodesWithout(operators?.id ?? Self.builtInID)
    return AuthorityInfo(
      source: operators == nil ? "built-in" : "operator",
      subject: (operators?.certificate ?? nodeCA.certificate).subject,
      notAfter: operators?.above.map(\.notAfter).min().map { UTCTime.text(seconds: $0) },
      roots: operators?.roots.map(\.subject) ?? [], changing: behind.map(\.string))
  }

  /// Switches to an operator's CA, or back to the built-in one; returns when every live node has its certificates.
  func useAuthority(_ request: AuthorityRequest) async throws -> [String: String] {
    guard let files = request.files else { return try await useBuiltIn() }
    let new: OperatorCA
    do throws(FileError) {
      new = try OperatorCA(files: files.mapValues { Array($0) }, now: clock.seconds)
    } catch { throw AdminFailure.invalid("the authority cannot be used: \(error)") }
    let key = OperatorCA.secret
    let data = files.sorted { $0.key < $1.key }.map { "  \($0.key): \(Base64.encode(Array($0.value)))\n" }.joined()
    let text = "apiVersion: v1\nkind: Secret\nmetadata: { name: \(key.name), namespace: \(key.namespace) }\ndata:\n\(data)"
    let change = ConfigChange(.apply([ConfigSource(name: key.name, text: text)], isStrict: false), author: changes.author)
    _ = try await changes.change(change, wait: true, milliseconds: 15_000)
    try await awaitSwitch(to: new.id)
    let end = new.above.map(\.notAfter).min().map { UTCTime.text(seconds: $0) } ?? "-"
    return ["message": "\(new.certificate.subject) signs all certificates; it ends at \(end)"]
  }

  private func useBuiltIn() async throws -> [String: String] {
    let key = OperatorCA.secret
    let name = ConfigChange.ObjectName(kind: key.kind, namespace: key.namespace, name: key.name)
    let change = ConfigChange(.delete([name], heldBy: [], ignoresMissing: true), author: changes.author)
    _ = try await changes.change(change, wait: true, milliseconds: 15_000)
    try await awaitSwitch(to: Self.builtInID)
    return ["message": "the nodes' own authorities sign all certificates"]
  }

  /// Waits until no live node has or trusts certificates of another CA.
  private func awaitSwitch(to authority: UInt64) async throws {
    let deadline = ContinuousClock.now + Self.timeout
    while !cluster.view.isAlone(authority) {
      guard ContinuousClock.now < deadline else {
        let behind = cluster.view.nodesWithout(authority).map(\.string).joined(separator: ", ")
        throw AdminFailure(
          code: .timeout,
          message:
            "the change is made, but \(behind) still has certificates of the authority before; both are trusted until then; "
            + "see there: mesh-node status")
      }
      try await Task.sleep(for: .milliseconds(50))
    }
  }
}
