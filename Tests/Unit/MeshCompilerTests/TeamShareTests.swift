import Primitives
import Testing

@testable import MeshCompiler
@testable import MeshObjects
@testable import SnapshotModel

/// No team uses up what the cluster or a node has for all.
@Suite struct TeamShareTests {
  private static func object(_ kind: ObjectKind, _ name: String, in namespace: String = "team", _ spec: String) -> String {
    "{apiVersion: \(kind.apiVersion), kind: \(kind.documentKind), metadata: {name: \(name), namespace: \(namespace)}, "
      + "spec: {\(spec)}}\n---\n"
  }

  private static func many(_ count: Int, _ item: (Int) -> String) -> String { (0..<count).map(item).joined() }

  private static func certificate(_ name: String, in namespace: String) -> String {
    object(.certificate, name, in: namespace, "secretName: \(name), dnsNames: [\(name).test], issuerRef: {name: ca}")
  }

  private static func gateway(_ name: String, in namespace: String, at address: String) -> String {
    object(
      .kubernetesGateway, name, in: namespace,
      "gatewayClassName: istio, addresses: [{value: \(address)}], listeners: [{name: l, port: 80, protocol: HTTP}]")
  }

  /// An object that takes one place of a limit.
  private static func claim(_ limit: SharedLimit, _ number: Int) -> String {
    let name = "n\(number)"
    return switch limit {
    case .entryNames: object(.serviceEntry, name, "hosts: [\(name).test], ports: [{number: 80, name: http, protocol: HTTP}]")
    case .resolvedNames: object(.service, name, "type: ExternalName, externalName: \(name).test")
    case .ports:
      object(
        .gateway, name, "selector: {a: b}, servers: [{port: {number: \(1 + number), name: a, protocol: HTTP}, hosts: [a.test]}]"
      )
    case .logins: object(.securityPolicy, name, "targetRef: {kind: HTTPRoute, name: \(name)}, basicAuth: {users: {name: s}}")
    case .keySets: object(.requestAuthentication, name, "jwtRules: [{issuer: a, jwksUri: 'https://\(name).test/'}]")
    case .plugins: object(.wasmPlugin, name, "url: 'https://\(name).test/a.wasm'")
    case .accessLogs:
      object(
        .envoyFilter, name,
        """
        configPatches: [{applyTo: NETWORK_FILTER,
         match: {listener: {filterChain: {filter: {name: envoy.filters.network.http_connection_manager}}}},
         patch: {operation: MERGE, value: {typed_config: {
          "@type": type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager,
          access_log: [{name: envoy.access_loggers.file, typed_config: {
           "@type": type.googleapis.com/envoy.extensions.access_loggers.file.v3.FileAccessLog, path: /var/log/\(name).log}}]}}}}]
        """)
    case .exports: object(.serviceExport, name, "")
    case .certificates: certificate(name, in: "team")
    case .addresses: gateway(name, in: "team", at: "192.0.2.\(1 + number)")
    }
  }

  private func excess(applying text: String, to stored: String) -> [Finding.Severity] {
    var settings = ReferenceRules.Settings()
    settings.teams = ["team"]
    let changeSet = Fixture.changeSet(text)
    #expect(!changeSet.hasErrors, "\(changeSet.findings)")
    return Plan(applying: changeSet, to: Fixture.stored(stored), settings: settings).findings
      .filter { $0.hint == TeamQuota.hint(for: "team") }.map(\.severity)
  }

  @Test(arguments: SharedLimit.allCases) func `a team has a share of each limit, and keeps what it has`(_ limit: SharedLimit) {
    let (most, last, next) = (
      Self.many(limit.share - 1) { Self.claim(limit, $0) }, Self.claim(limit, limit.share - 1), Self.claim(limit, limit.share)
    )
    let raised = "{apiVersion: v1, kind: Namespace, metadata: {name: team, annotations: {\(TeamQuota.annotation): '2'}}}"
    #expect(excess(applying: last, to: most) == [])
    #expect(excess(applying: next, to: most + last) == [limit.lendsRoom ? .warning : .error])
    #expect(excess(applying: next, to: most + last + raised) == [])
    #expect(excess(applying: next, to: most + last + next) == [])
  }

  @Test func `a team pays for the products of its objects with those of others`() {
    let subsets = Self.many(2_000) { "{name: v\($0)}, " }
    let rule = Self.object(
      .destinationRule, "all", in: "istio-system", "host: '*.team.svc.cluster.local', subsets: [\(subsets)]")
    let service = Self.object(.service, "web", "ports: [\(Self.many(50) { "{port: \(1 + $0), name: http-\($0)}, " })]")
    #expect(excess(applying: service, to: "") == [])
    #expect(excess(applying: service, to: rule) == [.error])
  }

  @Test func `older exports come first, and those beyond a team's share last, also in a new process`() throws {
    let text =
      Self.object(.serviceExport, "db", in: "zoo", "") + Self.many(52) { Self.claim(.exports, $0) }
      + Self.object(.serviceExport, "late", in: "bank", "")
    var compiler = SnapshotCompiler(settings: try Fixture.settings())
    compiler.use(teams: ["team"])
    compiler.replace(objects: Fixture.stored(text))
    _ = compiler.compile(revision: 1, registryVersion: 1)
    #expect(compiler.exportsInTurn.map(\.name) == ["db"] + (0..<50).map { "n\($0)" } + ["late", "n50", "n51"])
  }

  @Test func `a team that has all certificates gives up its youngest`() {
    let issuers = ["team", "bank"].map {
      Self.object(
        .issuer, "ca", in: $0,
        "acme: {server: 'https://ca.test/', privateKeySecretRef: {name: key}, solvers: [{http01: {ingress: {}}}]}")
    }
    let text = issuers.joined() + Self.many(1_000) { Self.claim(.certificates, $0) } + Self.certificate("late", in: "bank")
    let plan = CertificatePlan(Fixture.stored(text), teams: ["team"])
    #expect(plan.certificates.filter { $0.value.obstacle != nil }.map(\.key.name) == ["n999"])
  }

  @Test func `the gateway VIPs beyond a team's share come last`() {
    let pool = Self.object(
      .ipAddressPool, "all", in: IPAddressPool.namespace,
      "addresses: [192.0.2.0/24], serviceAllocation: {namespaces: [team, bank]}")
    let text = pool + Self.many(9) { Self.claim(.addresses, $0) } + Self.gateway("late", in: "bank", at: "192.0.2.100")
    let topology = GatewayAPI.Topology(objects: Fixture.stored(text), services: [], domain: "cluster.local", teams: ["team"])
    #expect(topology.gatewayVIPs.map(\.address).suffix(3) == ["192.0.2.8", "192.0.2.100", "192.0.2.9"])
  }
}
