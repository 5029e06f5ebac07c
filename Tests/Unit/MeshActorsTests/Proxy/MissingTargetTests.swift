import MeshObjects
import Testing

@testable import MeshActors

/// A safe start that leaves out what a guard is attached to must not serve the same calls by another way.
@Suite struct MissingTargetTests {
  private static func object(_ kind: ObjectKind, _ spec: String) -> String {
    "{apiVersion: \(kind.apiVersion), kind: \(kind.documentKind), metadata: {name: door}, spec: {\(spec)}}"
  }

  private static let listeners = "listeners: [{name: l, port: 80, protocol: HTTP}]"
  private static let gateway = object(.kubernetesGateway, "gatewayClassName: istio, \(listeners)")
  private static let target = "targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: door}]"
  private static let policy = object(.authorizationPolicy, target)
  private static let authorizer =
    "{type: ExternalAuth, externalAuth: {protocol: HTTP, http: {}, backendRef: {name: a, port: 80}}}"
  private static func server(_ mode: String) -> String {
    let port = "{number: 443, name: a, protocol: HTTPS}"
    return object(
      .gateway, "selector: {a: b}, servers: [{port: \(port), hosts: [a.test], tls: {mode: \(mode), credentialName: a}}]")
  }

  private static let cases: [(leftOut: String, served: [String], closes: Bool)] = [
    (gateway, [policy], true), (gateway, [], false), (gateway, [gateway, policy], false),
    (gateway, [object(.authorizationPolicy, "selector: {matchLabels: {gateway.networking.k8s.io/gateway-name: door}}")], true),
    (gateway, [object(.authorizationPolicy, "selector: {matchLabels: {app: web}}")], false),
    (gateway, [object(.requestAuthentication, target)], true),
    (gateway, [object(.httpRoute, "parentRefs: [{name: door}], rules: [{filters: [\(authorizer)]}]")], true),
    (gateway, [object(.httpRoute, "parentRefs: [{name: door}]")], false),
    (object(.listenerSet, "parentRef: {name: door}, \(listeners)"), [gateway, policy], true),
    (
      object(.service, "ports: [{port: 80}]"), [object(.authorizationPolicy, "targetRefs: [{kind: Service, name: door}]")], true
    ),
    (server("MUTUAL"), [], true), (server("SIMPLE"), [], false),
  ]

  @Test(arguments: cases.indices) func `a guard without its target closes the node`(index: Int) throws {
    func read(_ text: String) throws -> MeshObject {
      let changeSet = ChangeSet([ConfigSource(name: "", text: text)])
      return try #require(changeSet.objects.first, "\(changeSet.findings)")
    }
    let (leftOut, served, closes) = Self.cases[index]
    let guards = ClosedGuards(for: [try read(leftOut)], beside: try served.map { StoredObject(try read($0), created: 1) })
    #expect(guards.objects.contains { $0.key.kind == .authorizationPolicy && $0.key.namespace == "istio-system" } == closes)
  }
}
