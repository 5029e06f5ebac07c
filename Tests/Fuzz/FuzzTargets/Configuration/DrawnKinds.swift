import MeshObjects

/// Objects of every kind, and crowds of them that are joined with each other.
extension DrawnObjects {
  mutating func nextOfAnyKind() -> String {
    choices.room = 500
    if choices.oneIn(3) { return product() }
    return document(ObjectKind.allCases[choices.below(ObjectKind.allCases.count)], choices.pick("a", "b"))
  }

  /// A crowd of equal objects, and what each of them is joined with.
  private mutating func product() -> String {
    let pairs: [(crowd: ObjectKind, joined: [ObjectKind])] = [
      (.httpRoute, [.backendTrafficPolicy, .kubernetesGateway]), (.backendTrafficPolicy, [.configMap, .httpRoute]),
      (.securityPolicy, [.secret, .virtualService]), (.kubernetesGateway, [.secret, .configMap, .ipAddressPool]),
      (.listenerSet, [.kubernetesGateway, .secret]), (.l2Advertisement, [.ipAddressPool, .kubernetesGateway]),
      (.certificate, [.issuer]), (.backendTLSPolicy, [.serviceEntry, .secret]), (.gateway, [.secret, .securityPolicy]),
      (.virtualService, [.securityPolicy, .backendTrafficPolicy]), (.workloadEntry, [.service, .serviceExport]),
    ]
    let (kind, joined) = pairs[choices.below(pairs.count)]
    var documents = joined.map { kind in
      choices.room = 500
      return document(kind, "a")
    }
    for kind in [kind] + (choices.oneIn(3) ? [joined[0]] : []) {
      choices.room = 20
      let model = document(kind, "crowd")
      let count = min(choices.pick(2, 16, 60, 300), 200_000 / model.utf8.count)
      documents += (0..<count).map { model.replacing("name: crowd", with: "name: crowd-\($0)") }
    }
    return documents.joined(separator: "\n---\n")
  }

  private mutating func document(_ kind: ObjectKind, _ name: String) -> String {
    let namespace = kind == .ipAddressPool || kind == .l2Advertisement ? IPAddressPool.namespace : "default"
    let name = [.service, .serviceExport, .endpoints].contains(kind) ? "web" : name
    let labels = "{a: v0, kubernetes.io/service-name: web}"
    let metadata = "{name: \(name), namespace: \(namespace), labels: \(labels)}"
    return "{apiVersion: \(kind.apiVersion), kind: \(kind.documentKind), metadata: \(metadata), \(content(of: kind))}"
  }

  /// Without a `default`, so that a new kind is drawn.
  private mutating func content(of kind: ObjectKind) -> String {
    let backend = backend
    let spec: String
    switch kind {
    case .virtualService: spec = choices.oneIn(4) ? wideRoot() : virtualService()
    case .destinationRule: spec = destinationRule()
    case .gateway: spec = choices.oneIn(2) ? gateway() : secureGateway()
    case .serviceEntry: spec = serviceEntry()
    case .workloadEntry: spec = "address: 127.0.0.1, labels: {app: web}, weight: \(choices.number())"
    case .workloadGroup: spec = "template: {labels: \(choices.map(upTo: 60) { "k\($1): v" })}"
    case .sidecar: spec = sidecar()
    case .proxyConfig: spec = "environmentVariables: \(choices.map { "V\($1): \($0.text())" })"
    case .envoyFilter: spec = localRateLimit()
    case .peerAuthentication: spec = "mtls: {mode: \(choices.pick("STRICT", "PERMISSIVE"))}"
    case .authorizationPolicy: spec = policy()
    case .requestAuthentication:
      spec = "jwtRules: \(choices.list { "{issuer: i\($1), jwksUri: 'http://127.0.0.1:\(backend)/'}" })"
    case .securityPolicy:
      let method = choices.pick(
        "basicAuth: {users: {name: a}}", "apiKeyAuth: {credentialRefs: [{name: a}], extractFrom: [{headers: [x-long]}]}")
      spec = "targetRefs: [\(target())], \(method)"
    case .telemetry: spec = "accessLogging: \(choices.list { _, _ in "{providers: [{name: envoy}], disabled: true}" })"
    case .wasmPlugin: spec = "selector: {matchLabels: {app: nobody}}, url: 'http://127.0.0.1:\(backend)/\(choices.text())'"
    case .trafficExtension: spec = "lua: {inlineCode: '\(script())'}"
    case .canary:
      spec = "provider: mesh-node, targetRef: {kind: Service, name: web}, analysis: {stepWeight: \(choices.pick(1, 50))}"
    case .gatewayClass: spec = "controllerName: istio.io/gateway-controller"
    case .kubernetesGateway: spec = choices.oneIn(2) ? listeners() : "gatewayClassName: istio, \(gatewaySettings())"
    case .listenerSet: spec = "parentRef: {name: a}, listeners: \(secureListeners(from: 2_000))"
    case .httpRoute: spec = httpRoute()
    case .grpcRoute, .tcpRoute, .udpRoute, .tlsRoute:
      let backends = choices.list(upTo: 16) { choices, _ in "{name: web, port: 80, weight: \(choices.number(upTo: 1_000_000))}"
      }
      spec =
        "\(kind == .tlsRoute ? "hostnames: [h0.example.com], " : "")parentRefs: [{name: a}], rules: [{backendRefs: \(backends)}]"
    case .referenceGrant:
      let from = choices.list(upTo: 16) { "{group: gateway.networking.k8s.io, kind: HTTPRoute, namespace: n\($1)}" }
      spec = "from: \(from), to: [{group: '', kind: Service}]"
    case .backendTLSPolicy:
      mayDelay = true
      spec = """
        targetRefs: [{group: networking.istio.io, kind: ServiceEntry, name: a}],
        validation: {hostname: a.test, caCertificateRefs: [{group: '', kind: Secret, name: a}]}
        """
    case .backendTrafficPolicy: spec = responsePolicy()
    case .ipAddressPool: spec = "addresses: [192.0.2.0/24], serviceAllocation: {serviceSelectors: \(selectors(""))}"
    case .l2Advertisement: spec = "nodeSelectors: \(selectors(""))"
    case .issuer, .clusterIssuer:
      let solvers = choices.list { "{selector: {dnsZones: [z\($1).test, example.com]}, http01: {ingress: {}}}" }
      spec = "acme: {server: 'https://127.0.0.1:\(backend)/', privateKeySecretRef: {name: key}, solvers: \(solvers)}"
    case .certificate:
      spec = "secretName: tls, issuerRef: {name: a}, dnsNames: \(choices.list(upTo: 100) { "h\($1).example.com" })"
    case .service: spec = service()
    case .serviceExport, .serviceAccount, .namespace: spec = ""
    case .secret:
      let lines = choices.pick(1, 1, 100, 10_000)
      let users = (0..<lines).map { #"u\#($0):{SHA}5en6G6MezRroT3XKqkdPOmY/BfQ=\n"# }.joined()
      func armoured(_ label: String, _ bytes: Int) -> String {
        #""-----BEGIN \#(label)-----\n\#(String(repeating: "A", count: bytes))\n-----END \#(label)-----""#
      }
      let (chain, key) = (armoured("CERTIFICATE", choices.pick(4, 4, 200_000)), armoured("PRIVATE KEY", 4))
      return #"stringData: {.htpasswd: "\#(users)", tls.crt: \#(chain), tls.key: \#(key), ca.crt: \#(chain)}"#
    case .configMap: return "data: {\(choices.pick("response.body", "deployment")): '{a: \(choices.text())}'}"
    case .endpoints:
      return "subsets: \(choices.list { "{addresses: [{ip: 127.0.0.1}], ports: [{name: http-\($1), port: \(backend)}]}" })"
    case .endpointSlice:
      let endpoints = choices.list { _, _ in "{addresses: [127.0.0.1]}" }
      return "addressType: IPv4, endpoints: \(endpoints), ports: [{name: http-0, port: \(backend)}]"
    case .ingress:
      let paths = choices.list { "{path: /p\($1), pathType: Prefix, backend: {service: {name: web, port: {number: 80}}}}" }
      let secure = choices.list { "{hosts: [h\($1).example.com], secretName: a}" }
      spec = "ingressClassName: istio, tls: \(secure), rules: [{http: {paths: \(paths)}}]"
    case .ingressClass: spec = "controller: istio.io/ingress-controller"
    }
    return "spec: {\(spec)}"
  }

  private mutating func target() -> String {
    choices.pick(
      "{kind: HTTPRoute, name: a}", "{kind: Gateway, name: a}", "{group: networking.istio.io, kind: Gateway, name: a}",
      "{group: networking.istio.io, kind: VirtualService, name: a}")
  }

  /// Equal ones, or as many different ones that all match.
  private mutating func selectors(_ head: String) -> String {
    let count = choices.room < 100 ? 1 : choices.pick(1, 1, 60, 4_000)
    let isDistinct = choices.oneIn(2)
    let items = (0..<count).map {
      "{\(head)" + (isDistinct ? "matchExpressions: [{key: k\($0), operator: DoesNotExist}]}" : "matchLabels: {}}")
    }
    return "[\(items.joined(separator: ", "))]"
  }

  private mutating func responsePolicy() -> String {
    let head = choices.pick("kind: HTTPRoute, ", "kind: HTTPRoute, ", "group: networking.istio.io, kind: VirtualService, ")
    let overrides = choices.list(upTo: 64) { choices, index in
      let body = choices.pick("type: ValueRef, valueRef: {kind: ConfigMap, name: a}", "type: Inline, inline: '%REQ(x-long)%'")
      return "{match: {statusCodes: [{value: \(404 + index)}]}, response: {body: {\(body)}}}"
    }
    return "targetRefs: [\(target())], targetSelectors: \(selectors(head)), responseOverride: \(overrides)"
  }

  private mutating func wideRoot() -> String {
    let count = choices.room < 100 ? 2 : choices.pick(2, 60, 2_000)
    let gateways = (0..<count).map { "g\($0)" }.joined(separator: ", ")
    let routes = (0..<count).map { "{match: [{uri: {prefix: /p\($0)/}}], delegate: {name: d\($0)}}" }.joined(separator: ", ")
    return "hosts: [h0.example.com], gateways: [a, \(gateways)], http: [\(routes)]"
  }

  private mutating func secureGateway() -> String {
    let servers = choices.list { choices, index in
      let tls = "{mode: \(choices.pick("SIMPLE", "MUTUAL")), credentialName: a}"
      return "{port: {number: 443, name: https-\(index), protocol: HTTPS}, hosts: [h\(index).example.com], tls: \(tls)}"
    }
    return "selector: {app: gateway}, servers: \(servers)"
  }

  private mutating func secureListeners(from port: Int) -> String {
    choices.list(upTo: 64) { "{name: s\($1), port: \(port + $1), protocol: HTTPS, tls: {certificateRefs: [{name: a}]}}" }
  }

  private mutating func gatewaySettings() -> String {
    let addresses = choices.maybe("addresses", oneIn: 2) { $0.list(upTo: 16) { "{value: 192.0.2.\(1 + $1)}" } }
    let parameters = choices.maybe("infrastructure", oneIn: 2) { _ in "{parametersRef: {group: '', kind: ConfigMap, name: a}}" }
    return """
      \(addresses)\(parameters)allowedListeners: {namespaces: {from: All}}, listeners: \(secureListeners(from: 1_000)),
      tls: {backend: {clientCertificateRef: {name: a}},
       frontend: {default: {validation: {caCertificateRefs: [{group: '', kind: Secret, name: a}]}}}}
      """
  }
}
