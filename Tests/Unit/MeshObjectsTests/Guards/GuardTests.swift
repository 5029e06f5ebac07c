import Testing

@testable import MeshObjects

/// What restricts access is enforced or refused.
@Suite struct GuardTests {
  private static func patch(_ value: String, to place: String = "HTTP_FILTER", _ operation: String = "INSERT_FIRST") -> String {
    """
    {apiVersion: networking.istio.io/v1alpha3, kind: EnvoyFilter, metadata: {name: a}, \
    spec: {configPatches: [{applyTo: \(place), patch: {operation: \(operation), value: \(value)}}]}}
    """
  }

  private static func typed(_ type: String, _ settings: String = "") -> String {
    "{'@type': type.googleapis.com/envoy.extensions.\(type), \(settings)}"
  }

  private static func filter(_ type: String, _ settings: String = "") -> String {
    patch("{name: own, typed_config: \(typed("filters.http.\(type)", settings))}")
  }

  private static func perRoute(_ name: String, _ settings: String) -> String {
    patch("{typed_per_filter_config: {envoy.filters.http.\(name): \(settings)}}", to: "HTTP_ROUTE", "MERGE")
  }

  private static func ingress(_ annotations: String, class name: String = "istio") -> String {
    """
    {apiVersion: networking.k8s.io/v1, kind: Ingress, metadata: {name: a, annotations: {\(annotations)}}, \
    spec: {ingressClassName: \(name), defaultBackend: {service: {name: web, port: {number: 80}}}}}
    """
  }

  private static func nginx(_ annotation: String) -> String { ingress("nginx.ingress.kubernetes.io/\(annotation)") }

  private static func object(
    _ version: String, _ kind: String, _ spec: String, name: String = "a", in namespace: String = "default"
  )
    -> String
  {
    "{apiVersion: \(version), kind: \(kind), metadata: {name: \(name), namespace: \(namespace)}, spec: {\(spec)}}"
  }

  private static func gateway(_ name: String, _ spec: String = "", listener: String = "port: 80, protocol: HTTP") -> String {
    object(
      "gateway.networking.k8s.io/v1", "Gateway", "gatewayClassName: istio, listeners: [{name: a, \(listener)}], \(spec)",
      name: name)
  }

  private static func ingressClass(_ controller: String) -> String {
    "{apiVersion: networking.k8s.io/v1, kind: IngressClass, metadata: {name: nginx}, spec: {controller: \(controller)}}"
  }

  private static let target = "targetRefs: [{group: gateway.networking.k8s.io, kind: HTTPRoute, name: a}]"
  private static let authorizer = "grpc_service: {envoy_grpc: {cluster_name: 'outbound|80||auth.test'}}"
  private static let login = nginx("auth-url: 'https://login.test'")

  private static let guards: [(text: String, replacement: String)] = [
    (filter("ext_authz.v3.ExtAuthz"), "action: CUSTOM"), (patch("{name: envoy.ext_authz}"), "action: CUSTOM"),
    (filter("rbac.v3.RBAC", "rules: {}"), "ALLOW or DENY"), (filter("jwt_authn.v3.JwtAuthentication"), "RequestAuthentication"),
    (filter("oauth2.v3.OAuth2"), "login service"), (filter("basic_auth.v3.BasicAuth"), "action: CUSTOM"),
    (filter("api_key_auth.v3.ApiKeyAuth"), "action: CUSTOM"), (filter("csrf.v3.CsrfPolicy"), "AuthorizationPolicy"),
    (
      patch("{typedConfig: {'@type': a/udpa.type.v1.TypedStruct, typeUrl: a/envoy.extensions.filters.http.oauth2.v3.OAuth2}}"),
      "login"
    ),
    (patch("{typed_config: \(typed("filters.network.rbac.v3.RBAC", "matcher: {}"))}", to: "NETWORK_FILTER"), "ALLOW or DENY"),
    (patch("{name: a, typed_config: \(typed("filters.http.ext_authz.v3.ExtAuthz"))}", to: "EXTENSION_CONFIG", "ADD"), "CUSTOM"),
    (
      patch("{typed_config: {http_filters: [{name: envoy.filters.http.jwt_authn}]}}", to: "NETWORK_FILTER", "MERGE"),
      "RequestAuthentication"
    ),
    (perRoute("rbac", "{rbac: {rules: {action: DENY}}}"), "ALLOW or DENY"),
    (filter("lua.v3.Lua", "default_source_code: {filename: /auth.lua}"), "TrafficExtension"),
    (filter("ext_authz.v3.ExtAuthz", "grpc_service: {google_grpc: {target_uri: '127.0.0.1:9191'}}"), "action: CUSTOM"),
    (filter("ext_authz.v3.ExtAuthz", "\(authorizer), allowed_headers: {patterns: [{safe_regex: {regex: 'a|b'}}]}"), "CUSTOM"),
    (patch("{name: envoy.ext_authz, config: {\(authorizer)}}", "MERGE"), "action: CUSTOM"),
    (patch("{name: envoy.ext_authz, config: {\(authorizer)}}", "REPLACE"), "action: CUSTOM"),
    (
      filter("ext_authz.v3.ExtAuthz", authorizer).replacing(
        "patch: ", with: "match: {proxy: {proxyVersion: '^1\\.8'}}, patch: "),
      "without match.proxy"
    ),
    (
      filter("lua.v3.Lua", "inline_code: 'h:respond({}, nil)'").replacing(
        "patch: ", with: "match: {proxy: {proxyVersion: '^1\\.8'}}, patch: "),
      "without match.proxy"
    ),
    (perRoute("lua", "{disabled: true}, envoy.filters.http.rbac: {rbac: {rules: {}}}"), "ALLOW or DENY"),
    (filter("fault.v3.HTTPFault", "abort: {http_status: 403, percentage: {numerator: 100}}"), "directResponse"),
    (patch("{require_tls: ALL}", to: "VIRTUAL_HOST", "MERGE"), "httpsRedirect"),
    (ingress("kubernetes.io/ingress.allow-http: 'false'"), "httpsRedirect"),
    (ingress("alb.ingress.kubernetes.io/security-groups: sg-1"), "ipBlocks"),
    (patch("{match: {prefix: /, grpc: {}}, direct_response: {status: 403}}", to: "HTTP_ROUTE"), "directResponse"),
    (patch("{match: {prefix: /}, direct_response: {status: 403}}", to: "HTTP_ROUTE", "ADD"), "directResponse"),
    (
      patch("{match: {prefix: /}, direct_response: {status: 403}}", to: "HTTP_ROUTE").replacing(
        "patch: ", with: "match: {proxy: {proxyVersion: '^1\\.8'}}, patch: "),
      "without match.proxy"
    ),
    (patch("{transport_socket: {typed_config: {require_client_certificate: true}}}", to: "FILTER_CHAIN", "MERGE"), "MUTUAL"),
    (
      patch("{filter_chain_match: {source_prefix_ranges: [{address_prefix: 10.0.0.0}]}}", to: "FILTER_CHAIN", "MERGE"),
      "ipBlocks"
    ),
    (filter("ext_proc.v3.ExternalProcessor", "grpc_service: {google_grpc: {target_uri: a}}"), "envoy_grpc"),
    (filter("wasm.v3.Wasm", "config: {vm_config: {code: {local: {filename: coraza.wasm}}}}"), "WasmPlugin"),
    (login, "action: CUSTOM"), (nginx("auth-type: basic"), "action: CUSTOM"), (nginx("auth-tls-secret: a/b"), "MUTUAL"),
    (nginx("whitelist-source-range: 10.0.0.0/8"), "ipBlocks"), (nginx("denylist-source-range: 0.0.0.0/0"), "ipBlocks"),
    (nginx("server-snippet: 'location /admin { deny all; }'"), "AuthorizationPolicy"),
    (nginx("enable-modsecurity: 'true'"), "WasmPlugin"),
    (ingress("haproxy.org/allow-list: 10.0.0.0/8"), "ipBlocks"),
    (ingress("alb.ingress.kubernetes.io/auth-type: oidc"), "CUSTOM"),
    (ingress("traefik.ingress.kubernetes.io/router.middlewares: a@b"), "AuthorizationPolicy"),
    (object("v1", "Service", "type: LoadBalancer, ports: [{port: 80}], loadBalancerSourceRanges: [10.0.0.0/8]"), "ipBlocks"),
    (
      gateway("a", "infrastructure: {annotations: {service.beta.kubernetes.io/load-balancer-source-ranges: 10.0.0.0/8}}"),
      "ipBlocks"
    ),
    (
      gateway("a", listener: "port: 443, protocol: HTTPS, tls: {options: {example.com/verify-client: required}}"),
      "tls.frontend"
    ),
    (object("gateway.envoyproxy.io/v1alpha1", "SecurityPolicy", "\(target), extAuth: {}"), "AuthorizationPolicy"),
    (object("gateway.envoyproxy.io/v1alpha1", "SecurityPolicy", "\(target), cors: {}"), "corsPolicy"),
    (
      object("gateway.envoyproxy.io/v1alpha1", "ClientTrafficPolicy", "\(target), tls: {clientValidation: {}}"),
      "AuthorizationPolicy"
    ),
    (object("a.test/v1", "TrafficPolicy", "\(target), extAuth: {}"), "AuthorizationPolicy"),
    (object("kuadrant.io/v1", "AuthPolicy", ""), "AuthorizationPolicy"),
    (object("rbac.istio.io/v1alpha1", "ServiceRole", ""), "AuthorizationPolicy"),
    (object("policy.linkerd.io/v1beta3", "Server", ""), "AuthorizationPolicy"),
  ]

  private func plan(_ texts: String..., over stored: [String] = [], _ settings: ReferenceRules.Settings = .init()) -> Plan {
    Plan(
      applying: Fixture.changeSet(texts.joined(separator: "\n---\n")), to: Fixture.stored(stored.joined(separator: "\n---\n")),
      settings: settings)
  }

  @Test(arguments: guards) func `a guard that is not enforced is refused with what to write instead`(
    text: String, replacement: String
  ) {
    let errors = plan(text).findings.filter { $0.severity == .error }
    #expect(
      errors.map(\.code) == [Finding.Code.unenforcedGuard] && errors.first?.hint?.contains(replacement) == true, "\(errors)")
  }

  @Test(arguments: [
    filter("tap.v3.Tap"), filter("rbac.v3.RBAC", "shadow_rules: {}"), perRoute("ext_authz", "{disabled: true}"),
    filter("lua.v3.Lua", "inline_code: 'h:respond({}, nil)'"), filter("wasm.v3.Wasm", "config: {root_id: stats_inbound}"),
    filter("ext_authz.v3.ExtAuthz", authorizer), perRoute("ext_authz", "{check_settings: {context_extensions: {a: b}}}"),
    perRoute("lua", "{source_code: {inline_string: 'h:respond({}, nil)'}}"),
    nginx("rewrite-target: /"), nginx("enable-global-auth: 'false'"), nginx("limit-whitelist: 10.0.0.0/8"),
    nginx("whitelist-source-range: 0.0.0.0/0"), nginx("cors-allow-origin: a"), ingress("a.test/auth: b"),
    object("gateway.envoyproxy.io/v1alpha1", "BackendTrafficPolicy", "\(target), retry: {}"),
    object("policy/v1beta1", "PodSecurityPolicy", ""),
    ingress("haproxy.org/allow-list: 10.0.0.0/8, mesh-node.io/enforced-elsewhere: 'true'"),
  ])
  func `what restricts nothing, or is enforced, is accepted`(text: String) {
    #expect(!plan(text).hasErrors, "\(plan(text).findings)")
  }

  @Test func `no number of warnings hides a guard`() {
    let fillers = String(
      repeating: "{applyTo: CLUSTER, patch: {operation: REMOVE, value: {}}}, ", count: ConfigLimits.findingsMax)
    #expect(plan(Self.filter("oauth2.v3.OAuth2").replacing("configPatches: [", with: "configPatches: [" + fillers)).hasErrors)
  }

  @Test func `a stored guard stays, and keeps nothing from being applied but a change of itself`() throws {
    let stored = try MeshObject.decode(canonical: try #require(Fixture.stored(Self.login).first).object.canonical)
    #expect(stored.unenforcedGuards.count == 1 && !stored.isEnforced)
    let again = plan(stored.yaml, Self.gateway("a"), over: [Self.login])
    #expect(!again.hasErrors && again.findings.contains { $0.code == Finding.Code.unenforcedGuard }, "\(again.findings)")
    #expect(plan(Self.nginx("auth-url: 'https://other.test'"), over: [Self.login]).hasErrors)
  }

  @Test func `the guards of another controller's Ingress are its own, until the mesh takes over its class`() {
    let ingress = Self.ingress("nginx.ingress.kubernetes.io/auth-type: basic", class: "nginx")
    let others = Self.ingressClass("k8s.io/ingress-nginx")
    #expect(!plan(ingress, over: [others]).hasErrors && !plan(ingress, others).hasErrors)
    #expect(plan(ingress).hasErrors)
    #expect(plan(Self.ingressClass(Ingress.istioController), over: [others, ingress]).hasErrors)
    var adopted = AdoptedClasses(nil)
    adopted.names = ["nginx"]
    #expect(plan(adopted.yaml, over: [others, ingress]).hasErrors && plan(ingress, over: [others, adopted.yaml]).hasErrors)
  }

  @Test(arguments: [
    object("networking.k8s.io/v1", "NetworkPolicy", "podSelector: {}"), object("cilium.io/v2", "CiliumNetworkPolicy", ""),
    object("projectcalico.org/v3", "GlobalNetworkPolicy", ""), ingress("alb.ingress.kubernetes.io/scheme: internal"),
    object(
      "networking.istio.io/v1", "Gateway",
      "servers: [{port: {number: 443, name: a, protocol: HTTPS}, hosts: [a.test], "
        + "tls: {mode: SIMPLE, credentialName: a, subjectAltNames: [b.test]}}]"),
    gateway(
      "a", "tls: {frontend: {default: {validation: {caCertificateRefs: [{name: a}]}}}}",
      listener: "port: 443, protocol: TLS, tls: {certificateRefs: [{name: a}]}"),
  ])
  func `a restriction of the network, or one that never runs, is refused`(text: String) {
    #expect(plan(text).findings.filter { $0.code == Finding.Code.droppedGuard }.map(\.severity) == [.error])
  }

  @Test func `a Namespace waives its own network policies`() {
    let waiving =
      "{apiVersion: v1, kind: Namespace, metadata: {name: default, annotations: {\(UnenforcedGuard.waiver): 'true'}}}"
    let own = Self.object("networking.k8s.io/v1", "NetworkPolicy", "podSelector: {}")
    #expect(!plan(own, waiving).hasErrors && !plan(own, over: [waiving]).hasErrors)
    #expect(plan(Self.object("networking.k8s.io/v1", "NetworkPolicy", "", in: "shop"), waiving).hasErrors)
    #expect(plan(Self.object("projectcalico.org/v3", "GlobalNetworkPolicy", ""), waiving).hasErrors)
    #expect(Fixture.changeSet(own).findings(over: []).hasErrors)
    #expect(!Fixture.changeSet(own).findings(over: Fixture.changeSet(waiving).objects).hasErrors)
  }

  @Test(arguments: [
    ("DENY", "methods", true), ("DENY", "notMethods", false), ("ALLOW", "methods", false), ("ALLOW", "notMethods", true),
    ("AUDIT", "methods", false),
  ])
  func `a value that never matches is refused if it should keep calls out, unless it is stored`(
    action: String, field: String, isRefused: Bool
  ) {
    let text = Self.object(
      "security.istio.io/v1", "AuthorizationPolicy", "action: \(action), rules: [{to: [{operation: {\(field): [delete]}}]}]")
    #expect(plan(text).hasErrors == isRefused)
    #expect(plan(text.replacing("[delete]", with: "[delete, PUT]"), over: [text]).hasErrors == isRefused)
    #expect(!plan(text, over: [text]).hasErrors)
    #expect(!plan(text.replacing("name: a,", with: "name: a, labels: {chart: next},"), over: [text]).hasErrors)
  }

  // MARK: Policies that select nothing

  private static var mesh: ReferenceRules.Settings {
    var settings = ReferenceRules.Settings()
    settings.workloads = [.init(namespace: "shop", labels: ["app": "web"])]
    settings.gateways = [.init(namespace: "istio-system", labels: ["istio": "ingressgateway"])]
    return settings
  }

  private func reach(
    _ kind: String, _ spec: String, in namespace: String, over stored: [String] = [], _ settings: ReferenceRules.Settings = mesh
  )
    -> [Finding]
  {
    plan(Self.object("security.istio.io/v1", kind, spec, in: namespace), over: stored, settings).findings
      .filter { $0.reason.hasPrefix("it selects nothing") }
  }

  @Test(arguments: ["AuthorizationPolicy", "RequestAuthentication", "PeerAuthentication"])
  func `a policy that selects nothing is named`(kind: String) {
    let web = "selector: {matchLabels: {app: web}}"
    #expect(
      reach(kind, web, in: "shop").isEmpty && reach(kind, "", in: "shop").isEmpty && reach(kind, "", in: "istio-system").isEmpty
    )
    #expect(reach(kind, "selector: {matchLabels: {app: wbe}}", in: "shop").map(\.severity) == [.warning])
    #expect(reach(kind, web, in: "default").map(\.hint) == ["such workloads are in the namespace shop"])
    #expect(reach(kind, "", in: "empty").map(\.severity) == [.warning])
    #expect(reach(kind, web, in: "istio-system").isEmpty == (kind != "PeerAuthentication"))
    let service = Self.object("v1", "Service", "selector: {app: web}, ports: [{port: 80}]")
    #expect(reach(kind, web, in: "default", over: [service]).map(\.severity) == [.info], "its workloads are still to start")
  }

  @Test func `so is one for a gateway that is not there`() {
    let kind = "AuthorizationPolicy"
    let reference = "targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: door}]"
    #expect(reach(kind, reference, in: "default").count == 1)
    #expect(reach(kind, reference, in: "default", over: [Self.gateway("door")]).isEmpty)
    #expect(reach(kind, "selector: {matchLabels: {istio: ingress}}", in: "istio-ingress").count == 1)
    let selector = "selector: {matchLabels: {istio: ingressgateway}}"
    #expect(reach(kind, selector, in: "default", over: [Self.gateway("door")]).isEmpty)
    #expect(reach(kind, selector, in: "istio-ingress", over: [Self.gateway("door")]).count == 1)
  }

  // MARK: Exposure

  @Test func `gateways that share a port and an address are named`() {
    func shared(_ new: String, _ old: String) -> Int {
      plan(new, over: [old]).findings.count { $0.code == Finding.Code.sharedGatewayPort && $0.severity == .warning }
    }
    let (first, second) = ("addresses: [{value: 192.0.2.1}]", "addresses: [{value: 192.0.2.2}]")
    #expect(shared(Self.gateway("internal"), Self.gateway("external")) == 1)
    #expect(shared(Self.gateway("internal"), Self.gateway("external", first)) == 1)
    #expect(shared(Self.gateway("internal", second), Self.gateway("external", first)) == 0)
    #expect(shared(Self.gateway("internal", listener: "port: 81, protocol: HTTP"), Self.gateway("external")) == 0)
  }

  @Test func `exposed hosts share their ports without a warning, except with other Gateways or under one name`() {
    func exposed(_ host: String, in namespace: String = "default") -> String {
      let issuer = ObjectKey(kind: .clusterIssuer, namespace: "", name: "any")
      return Exposure(namespace: namespace, service: "web", port: 80, issuer: issuer).documents(for: host)[1]
    }
    func isNamed(_ new: String, _ old: String...) -> Bool {
      plan(new, over: old).findings.contains { $0.code == Finding.Code.sharedGatewayPort }
    }
    #expect(!isNamed(exposed("b.test"), exposed("a.test")))
    #expect(isNamed(exposed("a.test", in: "other"), exposed("a.test")))
    let inner = Self.gateway("inner", listener: "port: 80, protocol: HTTP, hostname: inner.test")
    #expect(isNamed(exposed("b.test"), exposed("a.test"), inner) && isNamed(inner, exposed("a.test")))
  }

  @Test func `an alias with an authority of its own is named`() {
    func named(_ mesh: String) -> Bool {
      plan("{apiVersion: v1, kind: ConfigMap, metadata: {name: istio, namespace: istio-system}, data: {mesh: '{\(mesh)}'}}")
        .findings.contains { $0.code == Finding.Code.foreignAlias }
    }
    let authority = "caCertificates: [{spiffeBundleUrl: partner.test/bundle, trustDomains: [partner.test]}]"
    #expect(named("trustDomainAliases: [partner.test], \(authority)"))
    #expect(!named("trustDomainAliases: [old.test], \(authority)") && !named(authority))
  }
}
