import Networking
import Primitives
import SnapshotModel

/// The servers that share one port of this node's gateway.
struct GatewayPort: Sendable {
  /// Indices into the snapshot's gateways.
  var listeners: [Int] = []
  /// The TLS context that selects a terminating server by SNI; nil if no server terminates TLS.
  var context: TLSContext?
  var isTLS = false
  /// Some connections pass through untouched, so every ClientHello is looked at first.
  var hasPassthrough = false
  var expectsProxyProtocol = false
  var admitsWithoutProxyHeader = false
  var keepAlive: TCPKeepAlive?
  /// Whether accepted connections go straight to the HTTP parser.
  var isPlainHTTP = false

  /// The server for a name: the most specific pattern that admits it.
  func listener(for name: [UInt8], in snapshot: MeshSnapshot) -> Int? {
    var best: (index: Int, pattern: ServerNamePattern)?
    for index in listeners where snapshot.gateways.indices.contains(index) {
      for pattern in snapshot.gateways[index].serverNames where pattern.admits(name) {
        if let best, !ServerNamePattern.isMoreSpecific(pattern, best.pattern) { continue }
        best = (index, pattern)
      }
    }
    return best?.index
  }
}

/// The TLS contexts of gateway servers, kept from one state to the next while nothing about it has changed: clients that
/// come back may resume their sessions.
struct GatewayContexts: Sendable {
  private struct Key: Hashable {
    var tls: ServerTLS
    var server: String
    /// Part of the key because several gateways may serve one server, and the context must identify the listener.
    var place: GatewayBinding?
    var protocols: [String]
    var files: [TLSFiles.File?]
    /// The workload's own certificate, if the server presents it. It rotates without any configuration change.
    var own: Own?

    /// Leaves out the certificates. They are long, and comparing them is quick while their storage is the same.
    func hash(into hasher: inout Hasher) { hasher.combine(server) }
  }

  private struct Own: Hashable {
    let context: TLSContext
    static func == (a: Own, b: Own) -> Bool { a.context === b.context }
    func hash(into hasher: inout Hasher) { hasher.combine(ObjectIdentifier(context)) }
  }

  private(set) var ports: [GatewayBinding: GatewayPort] = [:]
  /// Index into the snapshot's gateways.
  private(set) var listenerByContext: [ObjectIdentifier: Int] = [:]
  /// The TLS contexts of Sidecar ingress listeners.
  private(set) var workloads: [ProxyListener.Kind: TLSContext] = [:]
  private var contexts: [Key: Result<TLSContext, TLSError>] = [:]
  private var choosers: [GatewayBinding: Chooser] = [:]
  /// The session ticket keys of each port, whichever servers it has.
  private var ticketKeys: [GatewayBinding: TicketKeys] = [:]

  /// The initial TLS context of a port's connections, which selects the server by SNI.
  private struct Chooser: Sendable {
    var patterns: [ServerNamePattern]
    /// Each server's context. It is nil for a server without a certificate, whose names must not fall back to another.
    var contexts: [TLSContext?]
    var context: TLSContext?

    /// Whether this chooser was made for exactly these patterns and contexts, and so can be kept.
    func isMade(for others: [(pattern: ServerNamePattern, context: TLSContext?)]) -> Bool {
      patterns == others.map(\.pattern) && zip(contexts, others).allSatisfy { $0 === $1.context }
    }
  }

  /// Errors in file-based TLS settings, by `GatewayListener.server`. The compiler reports errors in Secrets.
  private(set) var fileFailures: [String: TLSError] = [:]

  private let files: TLSFiles

  /// The files that the snapshot's servers name.
  static func paths(of snapshot: MeshSnapshot) -> Set<String> {
    var paths: Set<String> = []
    for listener in snapshot.gateways { paths.formUnion(listener.role.terminated?.files ?? []) }
    for local in snapshot.localWorkloads {
      for listener in local.listeners {
        if case .inbound(_, _, let tls?) = listener.role { paths.formUnion(tls.files) }
      }
    }
    return paths
  }

  init(_ snapshot: MeshSnapshot, workloads: [ProxyIdentities.Workload?], files: TLSFiles, after old: GatewayContexts?) {
    self.files = files
    var terminating: [GatewayBinding: [(index: Int, context: TLSContext?)]] = [:]
    for (index, listener) in snapshot.gateways.enumerated() {
      ports[listener.place, default: GatewayPort()].add(index, listener)
      guard let tls = listener.role.terminated else { continue }
      let own = workloads.indices.contains(listener.localWorkload) ? workloads[listener.localWorkload] : nil
      let protocols = tls.offered(listener.role.isHTTPS ? GatewayProtocol.http : [])
      let context = context(tls, listener.server, at: listener.place, protocols, own, after: old)
      if let context { listenerByContext[ObjectIdentifier(context)] = index }
      terminating[listener.place, default: []].append((index, context))
    }
    addWorkloads(snapshot, own: workloads, after: old)
    for (place, servers) in terminating where servers.contains(where: { $0.context != nil }) {
      let sorted = Self.sorted(servers, snapshot)
      let unchangedChooser = old?.choosers[place].flatMap { $0.isMade(for: sorted) ? $0 : nil }
      let keys = old?.ticketKeys[place] ?? TicketKeys()
      ticketKeys[place] = keys
      choosers[place] = unchangedChooser ?? Self.chooser(sorted, keys)
      ports[place]?.context = choosers[place]?.context
    }
  }

  private mutating func addWorkloads(
    _ snapshot: MeshSnapshot, own: [ProxyIdentities.Workload?], after old: GatewayContexts?
  ) {
    for (index, local) in snapshot.localWorkloads.enumerated() where snapshot.workloads.indices.contains(local.workload) {
      for listener in local.listeners {
        guard case .inbound(let speaks, _, let tls?) = listener.role else { continue }
        let kind = ProxyListener.Kind.sidecar(
          workload: snapshot.workloads[local.workload].key, bind: listener.bind, port: listener.port)
        let protocols = tls.offered(speaks.isHTTP ? GatewayProtocol.http : [])
        let made = context(tls, "\(kind)", protocols, own.indices.contains(index) ? own[index] : nil, after: old)
        workloads[kind] = made
      }
    }
  }

  /// A server's TLS context: the old one if nothing in its key has changed, or else a new one. Nil if it cannot be made.
  ///
  /// - Parameter own: the identity of the workload that runs the server.
  private mutating func context(
    _ tls: ServerTLS, _ server: String, at place: GatewayBinding? = nil, _ protocols: [String],
    _ own: ProxyIdentities.Workload?,
    after old: GatewayContexts?
  ) -> TLSContext? {
    let shown = tls.sources.contains(.workload) ? own.map { Own(context: $0.server) } : nil
    let key = Key(
      tls: tls, server: server, place: place, protocols: protocols, files: tls.files.map { files[$0] }, own: shown)
    let made = old?.contexts[key] ?? Self.make(tls, protocols, own, files)
    contexts[key] = made
    if case .failure(let error) = made, !key.files.isEmpty { fileFailures[server] = error }
    return try? made.get()
  }

  /// The most specific name first.
  private static func sorted(
    _ servers: [(index: Int, context: TLSContext?)], _ snapshot: MeshSnapshot
  ) -> [(pattern: ServerNamePattern, context: TLSContext?)] {
    servers.flatMap { server in snapshot.gateways[server.index].serverNames.map { ($0, server.context) } }
      .sorted { ServerNamePattern.isMoreSpecific($0.pattern, $1.pattern) }
  }

  private static func chooser(
    _ sorted: [(pattern: ServerNamePattern, context: TLSContext?)], _ keys: TicketKeys
  ) -> Chooser {
    var options = TLSOptions()
    options.resumesSessions = true
    options.ticketKeys = keys
    let context: TLSContext? = try? .server(
      identity: nil, trust: .nobody, protocols: [], minimum: .tls12, options: options,
      selectByName: { name in sorted.first { $0.pattern.admits(name) }?.context })
    return Chooser(patterns: sorted.map(\.pattern), contexts: sorted.map(\.context), context: context)
  }

  private static func make(
    _ tls: ServerTLS, _ protocols: [String], _ own: ProxyIdentities.Workload?, _ files: TLSFiles
  ) -> Result<TLSContext, TLSError> {
    do {
      if tls.sources == [.workload] {
        guard let own else { throw TLSError.configuration("the gateway workload has no certificate yet") }
        var options = TLSOptions()
        options.resumesSessions = true
        return .success(
          try .server(
            identity: own.server.identity, trust: own.server.trust, protocols: protocols, minimum: .tls12, options: options))
      }
      let identities = try tls.sources.map { try identity($0, files) }
      var options = TLSOptions(maximum: tls.maximum == .tls12 ? .tls12 : .tls13, cipherSuites: tls.cipherSuites)
      options.otherIdentities = Array(identities.dropFirst())
      options.curves = tls.curves
      let authorities: [UInt8]? = tls.clientCertificate == .notAsked ? nil : try tls.authorities.map { try text(of: $0, files) }
      options.revocations = try RevocationList.among(authorities: authorities ?? [])
      if let separate = tls.revocations { options.revocations += try RevocationList.parse(pem: text(of: separate, files)) }
      // Disable resumption if unverified clients are accepted, as sessions do not record verification. Changed rules, CAs or CRLs
      // create a new context, which resumes no earlier session.
      options.resumesSessions = !tls.acceptsUnverified
      return .success(
        try .server(
          identity: identities.first, trust: trust(tls, authorities), protocols: protocols,
          minimum: tls.minimum == .tls13 ? .tls13 : .tls12, options: options))
    } catch {
      return .failure(error as? TLSError ?? .configuration("\(error)"))
    }
  }

  private static func identity(_ source: ServerTLS.Source, _ files: TLSFiles) throws -> TLSIdentity {
    switch source {
    case .files(let certificate, let key):
      try TLSIdentity(
        chain: Certificate.parse(pem: files.pem(certificate)), key: PrivateKey(pem: files.pem(key)))
    case .material(let certificate, let key):
      try TLSIdentity(chain: Certificate.parse(pem: certificate), key: PrivateKey(pem: key))
    case .workload: throw TLSError.configuration("the workload's certificate stands alone")
    case .missing(let reason): throw TLSError.configuration(reason)
    }
  }

  private static func text(of source: ServerTLS.Authorities, _ files: TLSFiles) throws -> [UInt8] {
    switch source {
    case .file(let path): try files.pem(path)
    case .material(let pem): pem
    }
  }

  private static func trust(_ tls: ServerTLS, _ pem: [UInt8]?) throws -> TLSTrust {
    guard tls.clientCertificate != .notAsked else { return .nobody }
    guard pem != nil || tls.acceptsUnverified else { throw TLSError.configuration("no authorities to verify clients with") }
    let authorities: [Certificate] = try pem.map { try Certificate.parse(pem: $0) } ?? []
    return .clients(
      ClientRules(
        authorities: authorities, isRequired: tls.clientCertificate == .required, names: tls.subjectAltNames,
        publicKeyHashes: tls.publicKeyHashes, certificateHashes: tls.certificateHashes,
        acceptsUnverified: tls.acceptsUnverified))
  }
}

/// The protocols of gateways over TLS (ALPN), in order of preference.
enum GatewayProtocol {
  static let http = ["h2", "http/1.1"]
}

extension GatewayPort {
  fileprivate mutating func add(_ index: Int, _ listener: GatewayListener) {
    listeners.append(index)
    if listener.role.isTLS { isTLS = true }
    if listener.role.isTLS, listener.role.terminated == nil { hasPassthrough = true }
    if listener.expectsProxyProtocol { expectsProxyProtocol = true }
    for setting in listener.settings {
      if case .proxyProtocol(let isOptional) = setting {
        expectsProxyProtocol = true
        admitsWithoutProxyHeader = isOptional
      }
      if case .keepAlive(let probes) = setting { keepAlive = probes }
    }
    if case .http = listener.role { isPlainHTTP = !expectsProxyProtocol }
  }
}

extension ServerTLS {
  /// The certificate, key and CA files that must be watched for changes.
  fileprivate var files: [String] {
    var paths = sources.flatMap { source -> [String] in
      if case .files(let certificate, let key) = source { [certificate, key] } else { [] }
    }
    if case .file(let path) = authorities { paths.append(path) }
    if case .file(let path) = revocations { paths.append(path) }
    return paths
  }
}
