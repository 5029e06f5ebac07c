import AdminProtocol
import Primitives
import SnapshotModel
import Traffic

/// The sender of the request that `explain` is asked about.
struct ExplainCaller {
  /// The local workload whose route tables the request uses.
  let sender: LocalWorkload
  /// The identity that policies see.
  let identity: SPIFFEID
  /// Whether the caller is from another site, or from a trust domain that `caCertificates` keeps separate.
  var isForeign: Bool = false
  var peer: PeerIdentity { PeerIdentity(identity, isForeign: isForeign) }

  init(_ sender: LocalWorkload, as identity: SPIFFEID? = nil) {
    self.sender = sender
    self.identity = identity ?? sender.identity
  }

  /// Uses the named workload. Given only an identity, it uses a workload with that identity, or else a close match.
  init(_ request: ExplainRequest, _ snapshot: MeshSnapshot, on settings: NodeSettings, principals: CallerPrincipals)
    async throws
  {
    guard let text = request.caller else {
      self.init(try Self.sender(request, snapshot))
      return
    }
    let identity = try await Self.identity(
      principals.principal(of: text, in: request.namespace), in: request.namespace, snapshot, settings.trustDomain)
    if request.from != nil {
      self.init(try Self.sender(request, snapshot), as: identity)
      return
    }
    let namespace = identity.workload?.namespace
    let local = snapshot.localWorkloads.filter { !$0.isGateway }
    let near =
      local.first { $0.identity == identity } ?? local.first { $0.identity.workload?.namespace == namespace } ?? local.first
    guard let near else {
      throw AdminFailure(
        code: .notFound,
        message: "no workload runs on node \(settings.name), whose routes the request could take: ask another with --node")
    }
    self.init(near, as: identity)
  }

  /// The sender's own address; empty where policies would see another one.
  var address: [UInt8] { identity == sender.identity ? AddressBlock(sender.address)?.address ?? [] : [] }

  func words(_ snapshot: MeshSnapshot) -> String {
    guard identity != sender.identity else { return "\(identity)" }
    let facts = snapshot.workloads[sender.workload]
    return "\(identity), by the routes of \(facts.namespace)/\(facts.name)"
  }

  /// The named workload, or one of the named service, on this node.
  private static func sender(_ request: ExplainRequest, _ snapshot: MeshSnapshot) throws -> LocalWorkload {
    let name = request.from ?? ""
    let local = snapshot.localWorkloads.filter { !$0.isGateway }
    let match = local.first { workload in
      let facts = snapshot.workloads[workload.workload]
      return facts.namespace == request.namespace && (facts.name == name || facts.app == name)
    }
    if let match { return match }
    let names = snapshot.workloads.ofThisSite.filter { $0.namespace == request.namespace }.flatMap { [$0.app, $0.name] }
    throw AdminFailure(
      code: .notFound,
      message: "there is no workload or service '\(name)' in namespace \(request.namespace); "
        + (Spelling.nearest(to: name, among: names.filter { $0 != name }).map { "did you mean '\($0)'?" }
          ?? "for a caller that does not run: --as \(request.namespace)/\(name)"))
  }

  /// Resolves a caller given as a name in the mesh, a namespace and service account, or a SPIFFE ID (scheme optional).
  private static func identity(
    _ text: String, in namespace: String, _ snapshot: MeshSnapshot, _ trustDomain: String
  ) throws -> SPIFFEID {
    if text.contains("/") { return try identity(written: text, trustDomain) }
    let named = snapshot.workloads.ofThisSite.first { $0.namespace == namespace && ($0.name == text || $0.app == text) }
    guard let id = named.flatMap({ try? SPIFFEID(parsing: $0.principal) }) else {
      throw AdminFailure(
        code: .notFound,
        message: "there is no workload or service '\(text)' in namespace \(namespace); "
          + "an identity is written namespace/serviceaccount or spiffe://…")
    }
    return id
  }

  /// `namespace/serviceaccount`, or a SPIFFE id with or without its scheme.
  static func identity(written text: String, _ trustDomain: String) throws(AdminFailure) -> SPIFFEID {
    let parts = text.split(separator: "/", omittingEmptySubsequences: false)
    do throws(NameError) {
      guard parts.count == 2 else { return try SPIFFEID(parsing: text.hasPrefix("spiffe://") ? text : "spiffe://\(text)") }
      return try SPIFFEID.workload(trustDomain: trustDomain, namespace: String(parts[0]), serviceAccount: String(parts[1]))
    } catch {
      throw AdminFailure.invalid("'\(text)' is nobody's identity: \(error)")
    }
  }
}
