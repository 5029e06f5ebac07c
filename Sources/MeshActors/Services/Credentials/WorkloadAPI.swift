import Cluster
import Glibc
import HTTPCodec
import HTTPServer
import JOSE
import Networking
import Primitives
import Protobuf

/// SPIFFE's Workload API: gives each application of this host the certificate and tokens of its own workload. The caller is
/// known by its process, which `mesh-node run` has started or shares a systemd service and a user with.
public struct WorkloadAPI: Sendable {
  private let workloads: LocalWorkloads
  private let identities: CertificateManager
  private let snapshots: SnapshotPublisher
  let tokens: TokenIssuer
  private let borrower: JWTSVIDFetcher

  /// - Parameter authority: signs tokens.
  public init(
    workloads: LocalWorkloads, identities: CertificateManager, snapshots: SnapshotPublisher, authority: NodeCA,
    borrower: JWTSVIDFetcher, clock: WallClock
  ) {
    self.borrower = borrower
    self.workloads = workloads
    self.identities = identities
    self.snapshots = snapshots
    tokens = TokenIssuer(authority, clock)
  }

  /// How often a stream looks whether there is something newer to send.
  private static let interval: Duration = .seconds(1)

  /// The identity and the trust bundles that a caller may obtain.
  struct Credentials: Sendable {
    let identity: WorkloadIdentity
    let trusted: TrustedDomains
  }

  /// Why a call fails.
  struct Refusal: Error {
    let code: GRPCCode
    let words: String
    init(_ code: GRPCCode, _ words: String) {
      self.code = code
      self.words = words
    }
  }

  public func answer(_ call: GRPCExchange) async {
    // Requiring this header stops SSRF through browsers and proxies from getting a key (SPIFFE Workload Endpoint, section 6).
    guard call.metadata.contains(where: { $0.name == "workload.spiffe.io" && $0.value == "true" }) else {
      return call.end(.invalidArgument, "the metadata workload.spiffe.io: true is missing")
    }
    do throws(Refusal) {
      switch call.method {
      case "/SpiffeWorkloadAPI/FetchX509SVID": try await stream(call, Self.certificates)
      case "/SpiffeWorkloadAPI/FetchX509Bundles": try await stream(call) { Self.bundles($0.trusted) }
      case "/SpiffeWorkloadAPI/FetchJWTBundles": try await stream(call) { Self.tokenBundles($0.trusted) }
      case "/SpiffeWorkloadAPI/FetchJWTSVID":
        call.send(try await token(for: call))
        call.end()
      case "/SpiffeWorkloadAPI/ValidateJWTSVID":
        call.send(try tokens.validate(call.request, by: try await caller(call).trusted))
        call.end()
      default: throw Refusal(.unimplemented, "this node serves the X.509 and JWT profiles of SPIFFE's Workload API")
      }
    } catch { call.end(error.code, error.words) }
  }

  private func token(for call: GRPCExchange) async throws(Refusal) -> [UInt8] {
    let caller = try await caller(call)
    guard borrower.isNeeded else { return try tokens.issue(for: call.request, to: caller) }
    let identity = caller.identity.id
    let audiences = try TokenIssuer.audiences(in: call.request, of: identity)
    let workload = await workloads.needs.accounts.first {
      (identity.workload ?? ("", "")) == ($0.key.namespace.string, $0.key.serviceAccount.string)
    }
    return TokenIssuer.response(try await borrower.token(of: workload?.value, for: audiences), of: identity)
  }

  private func stream(_ call: GRPCExchange, _ message: (Credentials) -> [UInt8]) async throws(Refusal) {
    var sent: [UInt8]?
    var last: Credentials?
    while call.isOpen {
      let present: Credentials = try await caller(call)
      // A message is built only after a change, since it holds the CAs of all nodes.
      if last.map({ $0.identity.chain != present.identity.chain || !$0.trusted.isSame(as: present.trusted) }) ?? true {
        let next = message(present)
        if next != sent { call.send(next) }
        sent = next
        last = present
      }
      try? await Task.sleep(for: Self.interval)
    }
  }

  private func caller(_ call: GRPCExchange) async throws(Refusal) -> Credentials {
    guard let account = await account(of: call.peer) else {
      snapshots.denied(
        DeniedAction(
          .user(uid: call.peer.user), mayNot: "use the Workload API", needs: "a process of a workload",
          process: call.peer.process))
      throw Refusal(
        .permissionDenied, "process \(call.peer.process) belongs to no workload of this node; start it with: mesh-node run")
    }
    guard let identity = await identities.holdings.workloads[account], identity.leaf != nil,
      let trusted = await snapshots.trustedDomains
    else { throw Refusal(.unavailable, "the workload has no certificate yet") }
    return Credentials(identity: identity, trusted: trusted)
  }

  /// The service account of the workload that a process belongs to.
  private func account(of peer: PeerCredentials) async -> AccountKey? {
    guard let process = CallingProcess(peer) else { return nil }
    let registrars = await workloads.registrars
    if let ancestor = registrars.ancestor(of: process) { return ancestor.account }
    // Every process in a captured cgroup has the workload's identity, whichever user it runs as.
    if let account = await workloads.account(ofCapturedProcess: process.id) { return account }
    let accounts = Set(registrars.owning(peer).map(\.account))
    return accounts.count == 1 ? accounts.first : nil
  }

  // MARK: Messages

  private static func certificates(_ caller: Credentials) -> [UInt8] {
    let identity = caller.identity
    let trusted = caller.trusted
    var response = ProtobufWriter()
    response.write(1) { svid in
      svid.write(1, "\(identity.id)")
      svid.write(2, identity.chain.flatMap(\.der))
      svid.write(3, identity.key.pkcs8)
      svid.write(4, trusted.domains[trusted.own]?.authorities.flatMap(\.der) ?? [])
    }
    // The bundles of the trust domains that the mesh's configuration adds.
    write(3, trusted, to: &response) { $0 == trusted.own ? [] : $1.authorities.flatMap(\.der) }
    return response.bytes
  }

  private static func bundles(_ trusted: TrustedDomains) -> [UInt8] {
    var response = ProtobufWriter()
    write(2, trusted, to: &response) { $1.authorities.flatMap(\.der) }
    return response.bytes
  }

  private static func tokenBundles(_ trusted: TrustedDomains) -> [UInt8] {
    var response = ProtobufWriter()
    write(1, trusted, to: &response) { $1.tokenKeys?.bundle ?? [] }
    return response.bytes
  }

  /// Writes a map keyed by trust domain, without the domains whose value is empty.
  private static func write(
    _ field: Int, _ trusted: TrustedDomains, to response: inout ProtobufWriter,
    _ value: (String, TrustedDomains.Domain) -> [UInt8]
  ) {
    for (name, domain) in trusted.domains.sorted(by: { $0.key < $1.key }) {
      let value = value(name, domain)
      if !value.isEmpty { response.write(field, key: Array(TrustedDomains.issuer(of: name).utf8), value: value) }
    }
  }
}
