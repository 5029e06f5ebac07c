extension ObjectKind {
  /// Without this route, requests would take another one that has no external authorization.
  private static let authorizers: KindTraits.Closure = .everythingWith("type", among: ["ExternalAuth", "ExtensionRef"])

  /// The traits of each kind. Never add a `default` case to this switch.
  package var traits: KindTraits {
    switch self {
    case .virtualService:
      KindTraits(
        versions: ["v1", "v1beta1", "v1alpha3"],
        cost: .product("routes × delegated routes × hosts × ports × Gateways"), team: .confined, uses: [], safeStart: .harmless,
        isGuard: false)
    // Without the DestinationRule, calls would be sent without TLS.
    case .destinationRule:
      KindTraits(
        versions: ["v1", "v1beta1", "v1alpha3"],
        cost: .product("subsets and hash tables × hosts × ports × endpoints"), team: .confined, uses: [],
        safeStart: KindTraits.SafeStart(
          closes: .everythingWith("mode", among: ["SIMPLE", "MUTUAL"]), withoutTarget: .nothing, fallsBack: true),
        isGuard: false)
    // Without this Gateway, another one's wildcard could serve its hosts without requiring a client certificate.
    case .gateway:
      KindTraits(
        versions: ["v1", "v1beta1", "v1alpha3"], cost: .product("servers × hosts and certificates"),
        team: .confined, uses: [.ports],
        safeStart: KindTraits.SafeStart(
          closes: .everythingWith("mode", among: ["MUTUAL", "OPTIONAL_MUTUAL", "ISTIO_MUTUAL"]), withoutTarget: .nothing,
          fallsBack: false), isGuard: false)
    case .serviceEntry:
      KindTraits(
        versions: ["v1", "v1beta1", "v1alpha3"], cost: .product("hosts × ports × endpoints"),
        team: .confined, uses: [.entryNames], safeStart: .harmless, isGuard: false)
    case .workloadEntry:
      KindTraits(
        versions: ["v1", "v1beta1", "v1alpha3"], cost: .product("endpoints × the ports of services"),
        team: .confined, uses: [.resolvedNames], safeStart: .harmless, isGuard: false)
    case .workloadGroup:
      KindTraits(
        versions: ["v1", "v1beta1", "v1alpha3"], cost: .ownSize, team: .free, uses: [],
        safeStart: .harmless, isGuard: false)
    case .sidecar:
      KindTraits(
        versions: ["v1", "v1beta1", "v1alpha3"], cost: .product("listeners × services"), team: .confined,
        uses: [], safeStart: KindTraits.SafeStart(closes: .receivedAndSent, withoutTarget: .nothing, fallsBack: true),
        isGuard: false)
    case .proxyConfig:
      KindTraits(
        versions: ["v1beta1"], cost: .ownSize, team: .confined, uses: [], safeStart: .harmless,
        isGuard: false)
    case .envoyFilter:
      KindTraits(
        versions: ["v1alpha3"], cost: .product("patches × workloads of a node"), team: .confined,
        uses: [.plugins, .accessLogs], safeStart: .policy(.receivedAndSent), isGuard: true)
    case .peerAuthentication:
      KindTraits(
        versions: ["v1", "v1beta1"], cost: .ownSize, team: .confined, uses: [],
        safeStart: .policy(.received), isGuard: true)
    case .authorizationPolicy:
      KindTraits(
        versions: ["v1", "v1beta1"], cost: .product("values × trust domains and targets"), team: .confined,
        uses: [], safeStart: .policy(.received), isGuard: true)
    case .requestAuthentication:
      KindTraits(
        versions: ["v1", "v1beta1"], cost: .ownSize, team: .confined, uses: [.keySets],
        safeStart: .policy(.received), isGuard: true)
    case .securityPolicy:
      KindTraits(
        versions: ["v1alpha1"],
        cost: .product("users and keys of its Secrets, and the Gateways of its targets"), team: .confined, uses: [.logins],
        safeStart: KindTraits.SafeStart(closes: .routes, withoutTarget: .routes, fallsBack: false), isGuard: true)
    case .telemetry:
      KindTraits(
        versions: ["v1", "v1alpha1"], cost: .product("entries × providers"), team: .confined, uses: [],
        safeStart: .harmless, isGuard: false)
    case .wasmPlugin, .trafficExtension:
      KindTraits(
        versions: ["v1alpha1"], cost: .product("workloads of a node"), team: .confined, uses: [.plugins],
        safeStart: .policy(.receivedAndSent), isGuard: true)
    case .canary:
      KindTraits(
        versions: ["v1beta1"], cost: .ownSize, team: .free, uses: [], safeStart: .harmless, isGuard: false)
    case .gatewayClass:
      KindTraits(
        versions: ["v1", "v1beta1", "v1alpha2"], cost: .ownSize, team: .clusterWide, uses: [],
        safeStart: .harmless, isGuard: false)
    case .kubernetesGateway:
      KindTraits(
        versions: ["v1", "v1beta1", "v1alpha2"],
        cost: .product("listeners × certificates, routes and parameters"), team: .confined,
        uses: [.ports, .addresses, .certificates],
        safeStart: KindTraits.SafeStart(
          closes: .everythingWith("caCertificateRefs", among: []), withoutTarget: .nothing, fallsBack: false), isGuard: false)
    case .listenerSet:
      KindTraits(
        versions: ["v1", "v1alpha1"], cost: .product("listeners × certificates and routes"),
        team: .confined, uses: [.ports, .certificates], safeStart: .absent, isGuard: false)
    case .httpRoute:
      KindTraits(
        versions: ["v1", "v1beta1", "v1alpha2"], cost: .product("rules × hosts × listeners or ports"),
        team: .confined, uses: [],
        safeStart: KindTraits.SafeStart(closes: Self.authorizers, withoutTarget: Self.authorizers, fallsBack: true),
        isGuard: false)
    case .grpcRoute:
      KindTraits(
        versions: ["v1", "v1alpha3", "v1alpha2"], cost: .product("rules × hosts × listeners or ports"),
        team: .confined, uses: [],
        safeStart: KindTraits.SafeStart(closes: Self.authorizers, withoutTarget: Self.authorizers, fallsBack: true),
        isGuard: false)
    case .tlsRoute:
      KindTraits(
        versions: ["v1", "v1alpha3", "v1alpha2"], cost: .product("rules × hosts × listeners or ports"),
        team: .confined, uses: [], safeStart: .harmless, isGuard: false)
    case .tcpRoute, .udpRoute:
      KindTraits(
        versions: ["v1", "v1alpha2"], cost: .product("rules × hosts × listeners or ports"), team: .confined,
        uses: [], safeStart: .harmless, isGuard: false)
    case .referenceGrant:
      KindTraits(
        versions: ["v1", "v1beta1", "v1alpha2"], cost: .ownSize, team: .free, uses: [], safeStart: .absent,
        isGuard: false)
    case .backendTLSPolicy:
      KindTraits(
        versions: ["v1", "v1alpha3", "v1alpha2"],
        cost: .product("CA certificates, and the hosts of its targets"), team: .free, uses: [],
        safeStart: KindTraits.SafeStart(closes: .everything, withoutTarget: .nothing, fallsBack: true), isGuard: false)
    case .backendTrafficPolicy:
      KindTraits(
        versions: ["v1alpha1"], cost: .product("selectors × routes and Gateways"), team: .confined,
        uses: [], safeStart: .harmless, isGuard: false)
    case .ipAddressPool, .l2Advertisement:
      KindTraits(
        versions: ["v1beta1"], cost: .product("ranges and selectors × the addresses of Gateways"),
        team: .refused(act: "move addresses of the hosts", hint: "an administrator writes it in \(IPAddressPool.namespace)"),
        uses: [], safeStart: .harmless, isGuard: false)
    case .issuer:
      KindTraits(
        versions: ["v1"], cost: .product("solvers × the names of certificates"), team: .free, uses: [],
        safeStart: .harmless, isGuard: false)
    case .clusterIssuer:
      KindTraits(
        versions: ["v1"], cost: .product("solvers × the names of certificates"), team: .clusterWide,
        uses: [], safeStart: .harmless, isGuard: false)
    case .certificate:
      KindTraits(
        versions: ["v1"], cost: .product("names × solvers"), team: .confined, uses: [.certificates],
        safeStart: .harmless, isGuard: false)
    case .service:
      KindTraits(
        versions: ["v1"], cost: .product("hosts × ports × endpoints"), team: .confined,
        uses: [.resolvedNames], safeStart: .harmless, isGuard: false)
    case .serviceExport:
      KindTraits(
        versions: ["v1beta1", "v1alpha1"], cost: .product("the ports and endpoints of its Service"),
        team: .free, uses: [.exports], safeStart: .harmless, isGuard: false)
    case .serviceAccount:
      KindTraits(
        versions: ["v1"], cost: .ownSize, team: .free, uses: [], safeStart: .harmless, isGuard: false)
    case .namespace:
      KindTraits(
        versions: ["v1"], cost: .ownSize, team: .clusterWide, uses: [], safeStart: .harmless, isGuard: false
      )
    case .secret, .configMap:
      KindTraits(
        versions: ["v1"], cost: .product("values × the objects that read them"), team: .free, uses: [],
        safeStart: .absent, isGuard: false)
    case .endpoints:
      KindTraits(
        versions: ["v1"], cost: .product("endpoints × the ports of its Service"), team: .confined, uses: [],
        safeStart: .harmless, isGuard: false)
    case .endpointSlice:
      KindTraits(
        versions: ["v1", "v1beta1"], cost: .product("endpoints × the ports of its Service"),
        team: .confined, uses: [.resolvedNames], safeStart: .harmless, isGuard: false)
    case .ingress:
      KindTraits(
        versions: ["v1"], cost: .product("paths × TLS hosts"), team: .confined, uses: [.certificates],
        safeStart: .absent, isGuard: false)
    case .ingressClass:
      KindTraits(
        versions: ["v1"], cost: .ownSize, team: .clusterWide, uses: [], safeStart: .harmless, isGuard: false
      )
    }
  }
}
