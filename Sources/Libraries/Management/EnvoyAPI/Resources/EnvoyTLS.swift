import AdminProtocol
import Cluster
import Primitives
import SnapshotModel

/// TLS contexts and secrets for Envoy.
enum EnvoyTLS {
  /// Istio's names of a workload's secrets.
  private static let certificateName = "default"
  private static let authoritiesName = "ROOTCA"
  /// The mesh port's ALPN name for bytes that are not HTTP.
  static let opaqueProtocol = "istio"
  /// Envoy cannot ask the system for its CAs, and needs the path of their bundle. These are Debian's, Fedora's and SUSE's.
  private static let systemBundles: [String] = [
    "/etc/ssl/certs/ca-certificates.crt", "/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem", "/etc/ssl/ca-bundle.pem",
  ]
  private static let systemAuthorities: String = systemBundle(where: fileExists)

  /// The first CA bundle that exists. If none does, it returns the first path, which Envoy's error then names.
  static func systemBundle(where exists: (String) -> Bool) -> String { systemBundles.first(where: exists) ?? systemBundles[0] }

  static func secrets(_ credentials: WorkloadCredentials) -> [V3.Secret] {
    var authorities = V3.Secret()
    authorities.name = authoritiesName
    authorities.validationContext.trustedCa = V3.DataSource(inline: credentials.authorities)
    return [secret(certificateName, .init(inline: credentials.chain), .init(inline: credentials.key)), authorities]
  }

  /// Mutual TLS with the workload's identity.
  static func mesh(peers: [V3.StringMatcher]) -> V3.CommonTlsContext {
    var context = V3.CommonTlsContext()
    context.tlsParams.tlsMinimumProtocolVersion = .tlsv13
    context.tlsParams.tlsMaximumProtocolVersion = .tlsv13
    context.tlsCertificateSdsSecretConfigs = [reference(certificateName)]
    context.combinedValidationContext.validationContextSdsSecretConfig = reference(authoritiesName)
    context.combinedValidationContext.defaultValidationContext.matchTypedSubjectAltNames = peers.map { peer in
      V3.SubjectAltNameMatcher {
        $0.sanType = .uri
        $0.matcher = peer
      }
    }
    return context
  }

  static func meshServer(clients: [V3.StringMatcher], protocols: [String]) -> V3.DownstreamTlsContext {
    V3.DownstreamTlsContext {
      $0.commonTlsContext = mesh(peers: clients)
      $0.commonTlsContext.alpnProtocols = protocols
      $0.requireClientCertificate = true
    }
  }

  /// The TLS context for a DestinationRule's TLS origination to servers outside the mesh.
  static func origination(_ cluster: Cluster, _ defaults: TLSDefaults) -> V3.UpstreamTlsContext? {
    var context = V3.UpstreamTlsContext()
    switch cluster.tls {
    case .automatic, .disabled, .istioMutual: return nil
    case .simple(let serverName, let names, let authorities, let isInsecure, let revocations),
      .mutual(let serverName, let names, let authorities, _, _, let isInsecure, let revocations):
      context.sni = serverName ?? cluster.host
      if isInsecure { break }
      var validation = V3.CertificateValidationContext()
      validation.trustedCa = V3.DataSource(pemOrPath: authorities ?? systemAuthorities)
      validation.matchTypedSubjectAltNames = (names.isEmpty ? [context.sni] : names).map(alternativeName)
      if let revocations { validation.crl = V3.DataSource(pemOrPath: revocations) }
      context.commonTlsContext.validationContext = validation
    }
    if case .mutual(_, _, _, let chain, let key, _, _) = cluster.tls {
      context.commonTlsContext.tlsCertificates = [certificate(.init(pemOrPath: chain), .init(pemOrPath: key))]
    }
    context.commonTlsContext.tlsParams.tlsMinimumProtocolVersion = defaults.needsTLS13 ? .tlsv13 : .tlsv12
    context.commonTlsContext.tlsParams.tlsMaximumProtocolVersion = .tlsv13
    context.commonTlsContext.tlsParams.cipherSuites = defaults.cipherSuites
    context.commonTlsContext.tlsParams.ecdhCurves = defaults.curves
    return context
  }

  /// The TLS context of a gateway server with its own certificates; nil if it has none, or cannot verify clients.
  static func server(_ tls: ServerTLS, named name: String, secrets: inout [V3.Secret]) -> V3.DownstreamTlsContext? {
    let certificates = tls.sources.enumerated().compactMap { index, source -> V3.Secret? in
      switch source {
      case .files(let chain, let key): secret("\(name)/\(index)", .init(path: chain), .init(path: key))
      case .material(let chain, let key): secret("\(name)/\(index)", .init(pem: chain), .init(pem: key))
      case .workload, .missing: nil
      }
    }
    let lacksClientAuthorities: Bool = tls.clientCertificate != .notAsked && tls.authorities == nil
    guard !certificates.isEmpty, !lacksClientAuthorities else { return nil }
    secrets += certificates
    var common = V3.CommonTlsContext()
    common.tlsCertificateSdsSecretConfigs = certificates.map { reference($0.name) }
    common.tlsParams.tlsMinimumProtocolVersion = tls.minimum == .tls13 ? .tlsv13 : .tlsv12
    common.tlsParams.tlsMaximumProtocolVersion = tls.maximum == .tls13 ? .tlsv13 : .tlsv12
    common.tlsParams.cipherSuites = tls.cipherSuites
    common.tlsParams.ecdhCurves = tls.curves
    if tls.clientCertificate != .notAsked { common.validationContext = clientValidation(tls) }
    return V3.DownstreamTlsContext {
      $0.commonTlsContext = common
      $0.requireClientCertificate = tls.clientCertificate == .required && !tls.acceptsUnverified
    }
  }

  private static func clientValidation(_ tls: ServerTLS) -> V3.CertificateValidationContext {
    var validation = V3.CertificateValidationContext()
    if let authorities = tls.authorities { validation.trustedCa = source(authorities) }
    if let revocations = tls.revocations { validation.crl = source(revocations) }
    validation.matchTypedSubjectAltNames = tls.subjectAltNames.map(alternativeName)
    validation.verifyCertificateSpki = tls.publicKeyHashes
    validation.verifyCertificateHash = tls.certificateHashes
    if tls.acceptsUnverified { validation.trustChainVerification = .acceptUntrusted }
    return validation
  }

  private static func source(_ authorities: ServerTLS.Authorities) -> V3.DataSource {
    switch authorities {
    case .file(let path): V3.DataSource(path: path)
    case .material(let pem): V3.DataSource(pem: pem)
    }
  }

  private static func alternativeName(_ name: String) -> V3.SubjectAltNameMatcher {
    V3.SubjectAltNameMatcher {
      $0.sanType = if AddressForm.isAddress(name) { .ipAddress } else if name.contains(":") { .uri } else { .dns }
      $0.matcher.exact = name
    }
  }

  private static func certificate(_ chain: V3.DataSource, _ key: V3.DataSource) -> V3.TlsCertificate {
    V3.TlsCertificate {
      $0.certificateChain = chain
      $0.privateKey = key
    }
  }

  private static func secret(_ name: String, _ chain: V3.DataSource, _ key: V3.DataSource) -> V3.Secret {
    V3.Secret {
      $0.name = name
      $0.tlsCertificate = certificate(chain, key)
    }
  }

  private static func reference(_ name: String) -> V3.SdsSecretConfig {
    V3.SdsSecretConfig {
      $0.name = name
      $0.sdsConfig = .aggregated
    }
  }
}

extension V3.TransportSocket {
  init(tls context: V3.AnyMessage) { self.init("envoy.transport_sockets.tls", context) }
}
