import Testing

@testable import MeshObjects

@Suite struct DefinitionRuleTests {
  private static func object(_ kind: String, _ spec: String) -> String {
    "{apiVersion: gateway.networking.k8s.io/v1, kind: \(kind), metadata: {name: a}, spec: {\(spec)}}"
  }
  private static func rule(_ fields: String) -> String { object("HTTPRoute", "rules: [{\(fields)}]") }
  private static func filter(_ type: String, _ fields: String) -> String { rule("filters: [{type: \(type), \(fields)}]") }
  private static func gateway(_ fields: String) -> String {
    object("Gateway", "gatewayClassName: istio, listeners: [{name: a, port: 80, protocol: HTTP}], \(fields)")
  }

  private static let broken: [(text: String, path: String)] = [
    (rule("backendRefs: [{group: 'a b', name: a, port: 80}]"), "backendRefs[0].group"),
    (rule("backendRefs: [{kind: '?', name: a, port: 80}]"), "backendRefs[0].kind"),
    (rule("backendRefs: [{namespace: a.b, name: a, port: 80}]"), "backendRefs[0].namespace"),
    (rule("name: 'First rule'"), "rules[0].name"),
    (rule("matches: [{headers: [{name: a, value: b}, {name: a, value: c}]}]"), "headers[1]"),
    (rule("matches: [{queryParams: [{name: a, value: b}, {name: a, value: c}]}]"), "queryParams[1]"),
    (rule("matches: [{path: {value: '/a/{id}'}}]"), "path.value"),
    (rule("matches: [{path: {type: Exact, value: '/a%4'}}]"), "path.value"),
    (filter("RequestHeaderModifier", "requestHeaderModifier: {remove: [a, a]}"), "remove[1]"),
    (filter("RequestHeaderModifier", "requestHeaderModifier: {set: [{name: a, value: b}, {name: a, value: c}]}"), "set[1]"),
    (filter("RequestMirror", "requestMirror: {backendRef: {name: a}}"), "backendRef.port"),
    (filter("CORS", "cors: {allowOrigins: ['https://a.test/']}"), "allowOrigins[0]"),
    (filter("CORS", "cors: {allowMethods: ['*', GET]}"), "allowMethods"),
    (object("GRPCRoute", "parentRefs: [{name: a, sectionName: 'A B'}]"), "sectionName"),
    (object("GatewayClass", "controllerName: 'a b/c'"), "controllerName"),
    (gateway("addresses: [{type: Hostname, value: 'a.test:80'}]"), "addresses[0].value"),
    (gateway("addresses: [{value: 10.0.0.1}, {value: 10.0.0.1}]"), "addresses[1]"),
  ]

  @Test(arguments: broken) func `a broken rule refuses a new object, and spares a stored one`(text: String, path: String) throws
  {
    let changeSet = Fixture.changeSet(text)
    let errors = changeSet.findings.filter { $0.severity == .error }
    #expect(errors.map { $0.path.description.hasSuffix(path) } == [true])
    let stored = try MeshObject.decode(canonical: #require(changeSet.objects.first).canonical)
    func isRefused(over objects: [StoredObject]) -> Bool {
      var index = ConfigurationIndex(objects, domain: "cluster.local")
      return Plan(applying: changeSet, to: &index, settings: ReferenceRules.Settings()).findings.hasErrors
    }
    #expect(isRefused(over: []))
    #expect(!isRefused(over: [StoredObject(stored, created: 1)]))
  }

  @Test(arguments: [
    rule("matches: [{path: {value: '/a%20b/@c;d=1'}, headers: [{name: a, value: b}, {name: A, value: c}]}]"),
    rule("matches: [{path: {type: RegularExpression, value: '/a/[0-9]+'}}]"),
    filter("CORS", "cors: {allowOrigins: ['https://*.a.test:8443', 'http://*'], allowHeaders: ['*']}"),
    gateway("infrastructure: {labels: {kind: a.b, group: A}}"),
  ])
  func `the definitions allow this`(text: String) { #expect(!Fixture.changeSet(text).hasErrors) }

  @Test func `the zero values of Go's clients are unset in a Service`() throws {
    let spec = "{type: '', sessionAffinity: '', ports: [{port: 80, protocol: '', targetPort: 0}]}"
    let (zero, unset) = (
      Fixture.object("Service", "a", spec: spec), Fixture.object("Service", "a", spec: "ports: [{port: 80}]")
    )
    #expect(try #require(Fixture.stored(zero).first).object.spec == Fixture.stored(unset).first?.object.spec)
  }
}
