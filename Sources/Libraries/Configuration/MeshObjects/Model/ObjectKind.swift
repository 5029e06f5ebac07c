import Primitives

/// The kinds of objects that configure this mesh.
public enum ObjectKind: String, Hashable, Sendable, Codable, CaseIterable, Comparable {
  case virtualService = "VirtualService"
  case destinationRule = "DestinationRule"
  case gateway = "Gateway"
  case serviceEntry = "ServiceEntry"
  case workloadEntry = "WorkloadEntry"
  case workloadGroup = "WorkloadGroup"
  case sidecar = "Sidecar"
  case proxyConfig = "ProxyConfig"
  case envoyFilter = "EnvoyFilter"

  case peerAuthentication = "PeerAuthentication"
  case authorizationPolicy = "AuthorizationPolicy"
  case requestAuthentication = "RequestAuthentication"
  case securityPolicy = "SecurityPolicy"
  case telemetry = "Telemetry"
  case wasmPlugin = "WasmPlugin"
  case trafficExtension = "TrafficExtension"
  /// Flagger's Canary, which is handled only if it has `provider: mesh-node`.
  case canary = "Canary"

  case gatewayClass = "GatewayClass"
  /// Shares its kind's name with Istio's Gateway, so here it carries its group as kubectl writes it.
  case kubernetesGateway = "Gateway.gateway.networking.k8s.io"
  case listenerSet = "ListenerSet"
  case httpRoute = "HTTPRoute"
  case grpcRoute = "GRPCRoute"
  case tlsRoute = "TLSRoute"
  case tcpRoute = "TCPRoute"
  case udpRoute = "UDPRoute"
  case referenceGrant = "ReferenceGrant"
  case backendTLSPolicy = "BackendTLSPolicy"
  case backendTrafficPolicy = "BackendTrafficPolicy"

  case ipAddressPool = "IPAddressPool"
  case l2Advertisement = "L2Advertisement"
  case issuer = "Issuer"
  case clusterIssuer = "ClusterIssuer"
  case certificate = "Certificate"

  case service = "Service"
  case serviceExport = "ServiceExport"
  case serviceAccount = "ServiceAccount"
  case namespace = "Namespace"
  case secret = "Secret"
  case configMap = "ConfigMap"
  case endpoints = "Endpoints"
  case endpointSlice = "EndpointSlice"
  case ingress = "Ingress"
  case ingressClass = "IngressClass"

  public static func < (a: ObjectKind, b: ObjectKind) -> Bool { a.rawValue < b.rawValue }

  /// `kind` of a document, which two API groups may share.
  public var documentKind: String { self == .kubernetesGateway ? "Gateway" : rawValue }

  /// Whether objects of this kind live in a namespace.
  public var isNamespaced: Bool { traits.team != .clusterWide }

  /// Looks up a kind by API group and `kind` name; nil if this version does not know it.
  public init?(group: String, documentKind: String) {
    guard let kind = Self.allCases.first(where: { $0.group == group && $0.documentKind == documentKind }) else { return nil }
    self = kind
  }

  /// API group; empty is Kubernetes' core group.
  public var group: String {
    switch self {
    case .virtualService, .destinationRule, .gateway, .serviceEntry, .workloadEntry, .workloadGroup, .sidecar, .proxyConfig,
      .envoyFilter:
      "networking.istio.io"
    case .peerAuthentication, .authorizationPolicy, .requestAuthentication: "security.istio.io"
    case .securityPolicy: LoginPolicy.group
    case .telemetry: "telemetry.istio.io"
    case .canary: "flagger.app"
    case .wasmPlugin, .trafficExtension: "extensions.istio.io"
    case .gatewayClass, .kubernetesGateway, .listenerSet, .httpRoute, .grpcRoute, .tlsRoute, .tcpRoute, .udpRoute,
      .referenceGrant, .backendTLSPolicy:
      "gateway.networking.k8s.io"
    case .ipAddressPool, .l2Advertisement: "metallb.io"
    case .backendTrafficPolicy: "gateway.envoyproxy.io"
    case .serviceExport: ServiceExport.group
    case .endpointSlice: "discovery.k8s.io"
    case .ingress, .ingressClass: "networking.k8s.io"
    case .issuer, .clusterIssuer, .certificate: CertManager.group
    case .service, .serviceAccount, .namespace, .secret, .configMap, .endpoints: ""
    }
  }

  /// API versions accepted, the one that is stored first.
  public var versions: [String] { traits.versions }

  /// `apiVersion` of stored documents.
  public var apiVersion: String {
    let version = versions.first ?? "v1"
    return group.isEmpty ? version : "\(group)/\(version)"
  }

  /// The kind a person named, in any case, singular or plural, by kubectl's short name, or with its API group.
  public init?(named text: String) {
    let name = text.lowercased()
    let parts = name.split(separator: ".", maxSplits: 1).map(String.init)
    guard let word = parts.first else { return nil }
    let group = parts.count == 2 ? parts[1] : nil
    let match = Self.allCases.first { kind in
      if let group, kind.group != group { return false }
      let singular = kind.documentKind.lowercased()
      let isGroupNeeded = kind == .kubernetesGateway && group == nil
      let isNamed = !isGroupNeeded && (word == singular || word == Self.plural(of: singular))
      return isNamed || (group == nil && kind.shortNames.contains(word))
    }
    guard let match else { return nil }
    self = match
  }

  /// A hint for an unknown kind name: the closest valid kind, or the list of all kinds.
  public static func hint(forUnknown text: String) -> String {
    let names = allCases.map { $0.rawValue.lowercased() }
    let near = Spelling.nearest(to: text.lowercased(), among: names + allCases.map { plural(of: $0.documentKind.lowercased()) })
    return near.map { "did you mean '\($0)'?" } ?? "use one of \(names.joined(separator: ", "))"
  }

  public static func plural(of singular: String) -> String {
    if singular.hasSuffix("y"), !singular.hasSuffix("ay") { return singular.dropLast() + "ies" }
    if singular == "endpoints" { return singular }
    return singular.hasSuffix("s") ? singular + "es" : singular + "s"
  }

  public var shortNames: [String] {
    switch self {
    case .virtualService: ["vs"]
    case .destinationRule: ["dr"]
    case .gateway: ["gw"]
    case .serviceEntry: ["se"]
    case .workloadEntry: ["we"]
    case .workloadGroup: ["wg"]
    case .peerAuthentication: ["pa"]
    case .authorizationPolicy: ["ap"]
    case .requestAuthentication: ["ra"]
    case .securityPolicy: ["sp"]
    case .gatewayClass: ["gc"]
    case .kubernetesGateway: ["gtw"]
    case .referenceGrant: ["refgrant"]
    case .backendTLSPolicy: ["btlspolicy"]
    case .backendTrafficPolicy: ["btp"]
    case .listenerSet: ["lset"]
    case .ipAddressPool, .l2Advertisement: []
    case .service: ["svc"]
    case .serviceExport: ["svcex", "svcexport"]
    case .serviceAccount: ["sa"]
    case .namespace: ["ns"]
    case .configMap: ["cm"]
    case .endpoints: ["ep"]
    case .ingress: ["ing"]
    case .issuer: ["iss"]
    case .clusterIssuer: ["ciss"]
    case .certificate: ["cert", "certs"]
    case .canary: []
    case .sidecar, .proxyConfig, .envoyFilter, .telemetry, .wasmPlugin, .trafficExtension, .httpRoute, .grpcRoute, .tlsRoute,
      .tcpRoute, .udpRoute, .secret, .endpointSlice, .ingressClass:
      []
    }
  }
}
