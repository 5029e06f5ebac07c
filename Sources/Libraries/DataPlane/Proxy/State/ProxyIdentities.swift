import Networking
import Primitives
import SnapshotModel

/// The TLS material of the data plane: one pair of contexts for each local workload, by `WorkloadFacts.key`.
public struct ProxyIdentities: Sendable {
  /// A workload's TLS contexts: as a server on the mesh port, and as a client of other nodes.
  public struct Workload: Sendable {
    public var server: TLSContext
    public var client: TLSContext

    /// - Parameters:
    ///   - identity: the workload's certificate chain and key.
    ///   - bundle: the authorities that it trusts, in both directions.
    ///   - curves: OpenSSL's names of groups for key exchange; empty: the default.
    package init(identity: TLSIdentity, bundle: TrustBundle, curves: [String] = []) throws(TLSError) {
      try self.init(identity: identity, trust: AppendOnlyTrustBundle(bundle), curves: curves)
    }

    /// - Parameter shared: the trust bundle that this workload shares with the node's other workloads.
    public init(identity: TLSIdentity, trust shared: AppendOnlyTrustBundle, curves: [String]) throws(TLSError) {
      var options = TLSOptions()
      options.curves = curves
      options.resumesSessions = true
      let trust = TLSTrust.members(shared)
      server = try .server(identity: identity, trust: trust, protocols: MeshProtocol.accepted, options: options)
      client = try .client(identity: identity, trust: trust, protocols: MeshProtocol.names, options: options)
      self.trust = shared
      self.curves = curves
    }

    private let trust: AppendOnlyTrustBundle
    private let curves: [String]

    /// Whether the contexts were built from these inputs. If so they are reused, which keeps TLS sessions resumable.
    public func isMade(of chain: [Certificate], trust: AppendOnlyTrustBundle, curves: [String]) -> Bool {
      server.identity?.chain == chain && self.trust === trust && self.curves == curves
    }
  }

  public var workloads: [String: Workload]
  /// Connections with workloads on nodes outside this set are ended; nil keeps all.
  public var nodes: KnownNodes?
  /// Nil where no other site or trust domain is known.
  public var foreign: ForeignDomains?

  public init(_ workloads: [String: Workload] = [:], nodes: KnownNodes? = nil, foreign: ForeignDomains? = nil) {
    self.foreign = foreign
    self.workloads = workloads
    self.nodes = nodes
  }
}

/// The protocols of the mesh port (ALPN).
enum MeshProtocol {
  static let names = ["h2"]
  /// Istio's ALPN name for opaque TCP.
  static let tcp = "istio"
  /// The protocols that the mesh port accepts.
  static let accepted = names + [tcp]
}

/// The protocol inside TLS with a server outside the mesh.
enum TLSContent: CaseIterable {
  case http1, http2
  /// Unparsed bytes of an unknown protocol, for which no ALPN is offered.
  case opaque

  /// The ALPN protocols offered to the server.
  var protocols: [String] {
    switch self {
    case .http1: ["http/1.1"]
    case .http2: ["h2"]
    case .opaque: []
    }
  }
}

/// The contexts a state needs, made once when it is built.
struct TLSMaterial: Sendable {
  /// The mesh port's context: the certificate follows the server name; nil while no local workload has one.
  let inbound: TLSContext?
  private let inboundServers: [(key: [UInt8], value: TLSContext)]
  private let inboundTickets: TicketKeys
  /// The context for clients of the mesh port that send no server name.
  private let unnamed: [(address: IPAddress?, context: TLSContext)]
  /// By index of the local workload.
  let clients: [TLSContext?]
  /// The TLS origination contexts, by the DestinationRule's `tls`. A failure is cached until the next state.
  private let originations: [Origination: Result<TLSContext, TLSError>]
  /// The files from which the TLS contexts were built.
  let files: TLSFiles
  private let defaults: TLSDefaults

  private struct Origination: Hashable {
    var tls: UpstreamTLS
    var content: TLSContent
  }

  /// The TLS contexts of this node's gateway ports.
  let gatewayContexts: GatewayContexts
  var gateways: [GatewayBinding: GatewayPort] { gatewayContexts.ports }
  var listenerByContext: [ObjectIdentifier: Int] { gatewayContexts.listenerByContext }

  /// - Parameter old: what was made for the state before, to be kept where nothing has changed.
  init(
    _ snapshot: MeshSnapshot, _ identities: ProxyIdentities, inboundNames: [(key: [UInt8], value: Int)],
    upstream: Set<UpstreamTLS>, files: TLSFiles, after old: TLSMaterial?
  ) {
    let own = snapshot.localWorkloads.map { local in
      snapshot.workloads.indices.contains(local.workload)
        ? identities.workloads[snapshot.workloads[local.workload].key] : nil
    }
    clients = own.map { $0?.client }
    let servers: [(key: [UInt8], value: TLSContext)] = inboundNames.compactMap { name in
      own[name.value].map { (name.key, $0.server) }
    }
    unnamed = snapshot.localWorkloads.enumerated().compactMap { index, local in
      own[index].map { (key: snapshot.workloads[local.workload].key, IPAddress(local.address), $0.server) }
    }.sorted { $0.key < $1.key }.map { (address: $0.1, context: $0.2) }
    inboundTickets = old?.inboundTickets ?? TicketKeys()
    // The mesh port's context is the costliest to build, so reuse it while its servers are unchanged.
    let isSame = old?.inboundServers.elementsEqual(servers) { $0.key == $1.key && $0.value === $1.value } ?? false
    inbound = isSame ? old?.inbound : Self.inboundContext(servers, inboundTickets)
    inboundServers = servers
    gatewayContexts = GatewayContexts(snapshot, workloads: own, files: files, after: old?.gatewayContexts)
    var originations: [Origination: Result<TLSContext, TLSError>] = [:]
    let defaults = snapshot.settings.tlsDefaults
    for tls in upstream {
      let isUnchanged: Bool = old?.defaults == defaults && tls.files.allSatisfy { old?.files[$0] == files[$0] }
      for content in TLSContent.allCases {
        let key = Origination(tls: tls, content: content)
        originations[key] =
          (isUnchanged ? old?.originations[key] : nil) ?? Self.origination(tls, protocols: content.protocols, defaults, files)
      }
    }
    self.originations = originations
    self.files = files
    self.defaults = defaults
  }

  /// The context for mesh port clients without SNI: that of a workload at the called address, or else the first one.
  func unnamedInbound(at address: IPAddress?) -> TLSContext? {
    (unnamed.first { $0.address == address?.unmapped } ?? unnamed.first)?.context
  }

  /// The TLS context of the workload with this mesh server name, regardless of the SNI that the client sends.
  func inbound(named name: [UInt8]) -> TLSContext? { inboundServers.first { $0.key == name }?.value }

  /// Why the files that Gateways, Sidecars and DestinationRules name cannot be used.
  func problems(hasSecret: (Substring) -> Bool) -> [String] {
    let upstream = originations.compactMap { origination, made -> String? in
      guard case .failure(let error) = made, !origination.tls.files.isEmpty else { return nil }
      // A DestinationRule's Secret is usually meant for a gateway, so other workloads lack it and never call that server.
      let credential = origination.tls.files.first { $0.hasPrefix(UpstreamTLS.missingCredential) }
      if let credential, hasSecret(credential.dropFirst(UpstreamTLS.missingCredential.count)) { return nil }
      return "calls by the TLS of a DestinationRule fail: \(error)"
    }
    return gatewayContexts.fileFailures.map { "TLS handshakes at \($0.key) fail: \($0.value)" }.sorted()
      + Set(upstream).sorted()
  }

  /// The TLS origination context for an external server and application protocol.
  func origination(_ tls: UpstreamTLS, for content: TLSContent) -> Result<TLSContext, TLSError>? {
    originations[Origination(tls: tls, content: content)]
  }

  private static func inboundContext(_ servers: [(key: [UInt8], value: TLSContext)], _ tickets: TicketKeys) -> TLSContext? {
    guard let first = servers.first else { return nil }
    var options = TLSOptions()
    options.resumesSessions = true
    options.ticketKeys = tickets
    let byName = ByteTable(servers)
    return try? .server(
      identity: nil, trust: first.value.trust, protocols: MeshProtocol.accepted, options: options,
      selectByName: { name in byName[name] ?? OtherPorts.split(serverName: name).flatMap { byName[$0.name] } })
  }

  private static func origination(
    _ tls: UpstreamTLS, protocols: [String], _ defaults: TLSDefaults, _ files: TLSFiles
  ) -> Result<TLSContext, TLSError>? {
    switch tls {
    case .automatic, .disabled, .istioMutual: nil
    case .simple(_, _, let authorities, let insecure, let revocations):
      client(nil, authorities, insecure: insecure, revocations, protocols, defaults, files)
    case .mutual(_, _, let authorities, let certificate, let key, let insecure, let revocations):
      client(
        Result { try clientIdentity(certificate, key, files) }, authorities, insecure: insecure, revocations, protocols,
        defaults, files)
    }
  }

  private static func clientIdentity(_ certificate: String, _ key: String, _ files: TLSFiles) throws -> TLSIdentity {
    guard PEMText.isInline(certificate) else {
      return try TLSIdentity(
        chain: Certificate.parse(pem: files.pem(certificate)), key: PrivateKey(pem: files.pem(key)))
    }
    return try TLSIdentity(chain: Certificate.parse(pem: Array(certificate.utf8)), key: PrivateKey(pem: Array(key.utf8)))
  }

  /// - Parameter authorities: a file's path, or the PEM of a Secret or a ConfigMap; nil for the system's CAs.
  private static func client(
    _ identity: Result<TLSIdentity, any Error>?, _ authorities: String?, insecure: Bool, _ revocations: String?,
    _ protocols: [String], _ defaults: TLSDefaults, _ files: TLSFiles
  ) -> Result<TLSContext, TLSError> {
    do {
      var options = TLSOptions(cipherSuites: defaults.cipherSuites)
      options.curves = defaults.curves
      options.revocations = try revocations.map { try RevocationList.parse(pem: files.pem($0)) } ?? []
      var trust: TLSTrust = insecure ? .nobody : .system
      if let authorities, !insecure {
        let pem: [UInt8] = PEMText.isInline(authorities) ? Array(authorities.utf8) : try files.pem(authorities)
        trust = .authorities(try Certificate.parse(pem: pem))
        options.revocations += try RevocationList.among(authorities: pem)
      }
      options.resumesSessions = true
      return .success(
        try .client(
          identity: identity?.get(), trust: trust, protocols: protocols, minimum: defaults.needsTLS13 ? .tls13 : .tls12,
          options: options))
    } catch {
      return .failure(error as? TLSError ?? .configuration("\(error)"))
    }
  }
}
