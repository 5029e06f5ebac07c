extension ObjectKind {
  /// Requests would take another route, which asks no authorizer.
  private static let authorizers: KindDuties.Closure = .everythingWith("type", among: ["ExternalAuth", "ExtensionRef"])

  /// The table of duties. It must never get a `default`.
  package var duties: KindDuties {
    switch self {
    case .virtualService:
      KindDuties(
        versions: ["v1", "v1beta1", "v1alpha3"], legacyVersions: [],
        cost: .product("routes × delegated routes × hosts × ports × Gateways"), team: .confined, uses: [], safeStart: .harmless,
        isGuard: false)
    // Calls would leave without TLS.
    case .destinationRule:
      KindDuties(
        versions: ["v1", "v1beta1", "v1alpha3"], legacyVersions: [],
        cost: .product("subsets and hash tables × hosts × ports × endpoints"), team: .confined, uses: [],
        safeStart: KindDuties.SafeStart(
          closes: .everythingWith("mode", among: ["SIMPLE", "MUTUAL"]), withoutTarget: .nothing, fallsBack: true),
        isGuard: false)
    // Another Gateway's wildcard would serve its hosts without asking for a client certificate.
    case .gateway:
      KindDuties(
        versions: ["v1", "v1beta1", "v1alpha3"], legacyVersions: [], cost: .product("servers × hosts and certificates"),
        team: .confined, uses: [.ports],
        safeStart: KindDuties.SafeStart(
          closes: .everythingWith("mode", among: ["MUTUAL", "OPTIONAL_MUTUAL", "ISTIO_MUTUAL"]), withoutTarget: .nothing,
          fallsBack: false), isGuard: false)
    case .serviceEntry:
      KindDuties(
        versions: ["v1", "v1beta1", "v1alpha3"], legacyVersions: [], cost: .product("hosts × ports × endpoints"),
        team: .confined, uses: [.entryNames], safeStart: .harmless, isGuard: false)
    case .workloadEntry:
      KindDuties(
        versions: ["v1", "v1beta1", "v1alpha3"], legacyVersions: [], cost: .product("endpoints × the ports of services"),
        team: .confined, uses: [.resolvedNames], safeStart: .harmless, isGuard: false)
    case .workloadGroup:
      KindDuties(
        versions: ["v1", "v1beta1", "v1alpha3"], legacyVersions: [], cost: .ownSize, team: .free, uses: [],
        safeStart: .harmless, isGuard: false)
    case .sidecar:
      KindDuties(
        versions: ["v1", "v1beta1", "v1alpha3"], legacyVersions: [], cost: .product("listeners × services"), team: .confined,
        uses: [], safeStart: KindDuties.SafeStart(closes: .receivedAndSent, withoutTarget: .nothing, fallsBack: true),
        isGuard: false)
    case .proxyConfig:
      KindDuties(
        versions: ["v1beta1"], legacyVersions: [], cost: .ownSize, team: .confined, uses: [], safeStart: .harmless,
        isGuard: false)
    case .envoyFilter:
      KindDuties(
        versions: ["v1alpha3"], legacyVersions: [], cost: .product("patches × workloads of a node"), team: .confined,
        uses: [.plugins, .accessLogs], safeStart: .policy(.receivedAndSent), isGuard: true)
    case .peerAuthentication:
      KindDuties(
        versions: ["v1", "v1beta1"], legacyVersions: [], cost: .ownSize, team: .confined, uses: [],
        safeStart: .policy(.received), isGuard: true)
    case .authorizationPolicy:
      KindDuties(
        versions: ["v1", "v1beta1"], legacyVersions: [], cost: .product("values × trust domains and targets"), team: .confined,
        uses: [], safeStart: .policy(.received), isGuard: true)
    case .requestAuthentication:
      KindDuties(
        versions: ["v1", "v1beta1"], legacyVersions: [], cost: .ownSize, team: .confined, uses: [.keySets],
        safeStart: .policy(.received), isGuard: true)
    case .securityPolicy:
      KindDuties(
        versions: ["v1alpha1"], legacyVersions: [],
        cost: .product("users and keys of its Secrets, and the Gateways of its targets"), team: .confined, uses: [.logins],
        safeStart: KindDuties.SafeStart(closes: .routes, withoutTarget: .routes, fallsBack: false), isGuard: true)
    case .telemetry:
      KindDuties(
        versions: ["v1", "v1alpha1"], legacyVersions: [], cost: .product("entries × providers"), team: .confined, uses: [],
        safeStart: .harmless, isGuard: false)
    case .wasmPlugin, .trafficExtension:
      KindDuties(
        versions: ["v1alpha1"], legacyVersions: [], cost: .product("workloads of a node"), team: .confined, uses: [.plugins],
        safeStart: .policy(.receivedAndSent), isGuard: true)
    case .canary:
      KindDuties(
        versions: ["v1beta1"], legacyVersions: [], cost: .ownSize, team: .free, uses: [], safeStart: .harmless, isGuard: false)
    case .gatewayClass:
      KindDuties(
        versions: ["v1", "v1beta1", "v1alpha2"], legacyVersions: [], cost: .ownSize, team: .clusterWide, uses: [],
        safeStart: .harmless, isGuard: false)
    case .kubernetesGateway:
      KindDuties(
        versions: ["v1", "v1beta1", "v1alpha2"], legacyVersions: [],
        cost: .product("listeners × certificates, routes and parameters"), team: .confined,
        uses: [.ports, .addresses, .certificates],
        safeStart: KindDuties.SafeStart(
          closes: .everythingWith("caCertificateRefs", among: []), withoutTarget: .nothing, fallsBack: false), isGuard: false)
    case .listenerSet:
      KindDuties(
        versions: ["v1", "v1alpha1"], legacyVersions: [], cost: .product("listeners × certificates and routes"),
        team: .confined, uses: [.ports, .certificates], safeStart: .absent, isGuard: false)
    case .httpRoute:
      KindDuties(
        versions: ["v1", "v1beta1", "v1alpha2"], legacyVersions: [], cost: .product("rules × hosts × listeners or ports"),
        team: .confined, uses: [],
        safeStart: KindDuties.SafeStart(closes: Self.authorizers, withoutTarget: Self.authorizers, fallsBack: true),
        isGuard: false)
    case .grpcRoute:
      KindDuties(
        versions: ["v1", "v1alpha3", "v1alpha2"], legacyVersions: [], cost: .product("rules × hosts × listeners or ports"),
        team: .confined, uses: [],
        safeStart: KindDuties.SafeStart(closes: Self.authorizers, withoutTarget: Self.authorizers, fallsBack: true),
        isGuard: false)
    case .tlsRoute:
      KindDuties(
        versions: ["v1", "v1alpha3", "v1alpha2"], legacyVersions: [], cost: .product("rules × hosts × listeners or ports"),
        team: .confined, uses: [], safeStart: .harmless, isGuard: false)
    case .tcpRoute, .udpRoute:
      KindDuties(
        versions: ["v1", "v1alpha2"], legacyVersions: [], cost: .product("rules × hosts × listeners or ports"), team: .confined,
        uses: [], safeStart: .harmless, isGuard: false)
    case .referenceGrant:
      KindDuties(
        versions: ["v1", "v1beta1", "v1alpha2"], legacyVersions: [], cost: .ownSize, team: .free, uses: [], safeStart: .absent,
        isGuard: false)
    case .backendTLSPolicy:
      KindDuties(
        versions: ["v1", "v1alpha3", "v1alpha2"], legacyVersions: [],
        cost: .product("CA certificates, and the hosts of its targets"), team: .free, uses: [],
        safeStart: KindDuties.SafeStart(closes: .everything, withoutTarget: .nothing, fallsBack: true), isGuard: false)
    case .backendTrafficPolicy:
      KindDuties(
        versions: ["v1alpha1"], legacyVersions: [], cost: .product("selectors × routes and Gateways"), team: .confined,
        uses: [], safeStart: .harmless, isGuard: false)
    case .ipAddressPool, .l2Advertisement:
      KindDuties(
        versions: ["v1beta1"], legacyVersions: ["v1"], cost: .product("ranges and selectors × the addresses of Gateways"),
        team: .refused(act: "move addresses of the hosts", hint: "an administrator writes it in \(IPAddressPool.namespace)"),
        uses: [], safeStart: .harmless, isGuard: false)
    case .issuer:
      KindDuties(
        versions: ["v1"], legacyVersions: [], cost: .product("solvers × the names of certificates"), team: .free, uses: [],
        safeStart: .harmless, isGuard: false)
    case .clusterIssuer:
      KindDuties(
        versions: ["v1"], legacyVersions: [], cost: .product("solvers × the names of certificates"), team: .clusterWide,
        uses: [], safeStart: .harmless, isGuard: false)
    case .certificate:
      KindDuties(
        versions: ["v1"], legacyVersions: [], cost: .product("names × solvers"), team: .confined, uses: [.certificates],
        safeStart: .harmless, isGuard: false)
    case .service:
      KindDuties(
        versions: ["v1"], legacyVersions: [], cost: .product("hosts × ports × endpoints"), team: .confined,
        uses: [.resolvedNames], safeStart: .harmless, isGuard: false)
    case .serviceExport:
      KindDuties(
        versions: ["v1beta1", "v1alpha1"], legacyVersions: ["v1"], cost: .product("the ports and endpoints of its Service"),
        team: .free, uses: [.exports], safeStart: .harmless, isGuard: false)
    case .serviceAccount:
      KindDuties(
        versions: ["v1"], legacyVersions: [], cost: .ownSize, team: .free, uses: [], safeStart: .harmless, isGuard: false)
    case .namespace:
      KindDuties(
        versions: ["v1"], legacyVersions: [], cost: .ownSize, team: .clusterWide, uses: [], safeStart: .harmless, isGuard: false
      )
    case .secret, .configMap:
      KindDuties(
        versions: ["v1"], legacyVersions: [], cost: .product("values × the objects that read them"), team: .free, uses: [],
        safeStart: .absent, isGuard: false)
    case .endpoints:
      KindDuties(
        versions: ["v1"], legacyVersions: [], cost: .product("endpoints × the ports of its Service"), team: .confined, uses: [],
        safeStart: .harmless, isGuard: false)
    case .endpointSlice:
      KindDuties(
        versions: ["v1", "v1beta1"], legacyVersions: [], cost: .product("endpoints × the ports of its Service"),
        team: .confined, uses: [.resolvedNames], safeStart: .harmless, isGuard: false)
    case .ingress:
      KindDuties(
        versions: ["v1"], legacyVersions: [], cost: .product("paths × TLS hosts"), team: .confined, uses: [.certificates],
        safeStart: .absent, isGuard: false)
    case .ingressClass:
      KindDuties(
        versions: ["v1"], legacyVersions: [], cost: .ownSize, team: .clusterWide, uses: [], safeStart: .harmless, isGuard: false
      )
    }
  }
}
