import Testing

@testable import MeshObjects

/// Slips of people who write or copy objects: the advice has to lead to a file that is accepted.
@Suite struct WrittenByHandTests {
  private static func first(_ text: String) -> Finding? { Fixture.changeSet(text).findings.first }

  @Test func `a duration without a unit is told to have one, not quotes`() {
    let route = Fixture.object(
      "VirtualService", "r", spec: "hosts: [a.example]\nhttp: [{timeout: 5, route: [{destination: {host: a}}]}]")
    let found = Self.first(route)
    #expect(found?.reason == "expected a duration, found the number 5" && found?.hint?.contains("7s") == true)
  }

  @Test func `a mapping where texts belong is not told to be quoted`() {
    let service = Self.first(Fixture.object("Service", "a", spec: "selector: {matchLabels: {app: a}}\nports: [{port: 80}]"))
    #expect(service?.hint == "a Service's labels stand right below selector")
    let map = Self.first("apiVersion: v1\nkind: ConfigMap\nmetadata: {name: a}\ndata:\n  mesh: {connectTimeout: 3s}\n")
    #expect(map?.hint == "values are texts: write '|' after the key")
  }

  @Test func `the two kinds of Gateway are told apart`() {
    let fields = "spec: {gatewayClassName: istio, listeners: [{name: http, port: 80, protocol: HTTP}]}"
    let kubernetes = Self.first("apiVersion: networking.istio.io/v1\nkind: Gateway\nmetadata: {name: g}\n\(fields)\n")
    #expect(kubernetes?.hint == "did you mean apiVersion: gateway.networking.k8s.io/v1?")
    let servers = "spec: {selector: {a: b}, servers: [{port: {number: 80, name: http, protocol: HTTP}, hosts: ['*']}]}"
    let istio = Fixture.changeSet("apiVersion: gateway.networking.k8s.io/v1\nkind: Gateway\nmetadata: {name: g}\n\(servers)\n")
    #expect(istio.findings.contains { $0.hint == "did you mean apiVersion: networking.istio.io/v1?" })
  }

  @Test func `names are as long as Kubernetes allows, but for those that hosts are made of`() {
    func found(_ kind: String, _ count: Int) -> [Finding] {
      let spec = kind == "Service" ? "ports: [{port: 80, name: http}]" : "host: a"
      return Fixture.changeSet(Fixture.object(kind, String(repeating: "a", count: count), spec: spec)).findings
    }
    #expect(found("DestinationRule", 253).isEmpty && found("Service", 63).isEmpty)
    #expect(found("DestinationRule", 254).first?.reason == "a name of 254 bytes: at most 253 are accepted")
    #expect(found("Service", 64).first?.path.description == "metadata.name")
  }

  @Test(arguments: [
    ("default", "mesh", 1), ("istio-system", "meshConfig", 1), ("istio-system", "mesh", 0), ("default", "a", 0),
  ])
  func `settings of the mesh that nobody reads are said`(namespace: String, key: String, count: Int) {
    let text =
      "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: istio, namespace: \(namespace)}\ndata: {\(key): 'connectTimeout: 3s'}\n"
    let found = Fixture.changeSet(text).findings
    #expect(found.count == count && found.allSatisfy { $0.severity == .warning && $0.path.description == "data.\(key)" })
  }

  @Test func `a version that another store counted is not compared`() {
    func version(_ uid: String) -> String? {
      let text = Fixture.object("DestinationRule", "a", spec: "host: a").replacing(
        "metadata:\n", with: "metadata:\n  resourceVersion: '7'\n\(uid)")
      let changes = Fixture.changeSet(text)
      return changes.objects.first.flatMap { changes.resourceVersion(of: $0.key) }
    }
    #expect(version("") == "7" && version("  uid: 0f2f5a2c-7a3b-4c1d-9e8f-112233445566\n") == nil)
  }

  @Test(arguments: [
    ("hosts:\n- *\n", 2, 3, "a value cannot begin with '*': put it in quotes"),
    ("hosts: [*.shop.example]\n", 1, 9, "a value cannot begin with '*': put it in quotes"),
    ("a:\n- *shop.example\n", 2, 3, "a value cannot begin with '*': put it in quotes"),
    ("apiVersion:v1\nkind: Service\n", 1, 11, "a space is missing after this ':'"),
    (
      "a: b\n  c: d\n", 2, 4, "this line does not fit the one above: does that one lack a ':', or is this one indented too far?"
    ),
    ("a: note: b\n", 1, 8, "a value with ': ' in it has to be put in quotes"),
    (
      "apiVersion: v1\nkind: A\napiVersion: v1\n", 3, 1,
      "the key 'apiVersion' stands twice in one mapping: a line with --- is missing between two objects"
    ),
  ])
  func `what breaks YAML is named where it stands`(text: String, line: Int, column: Int, reason: String) {
    let error = YAMLParser.parse(Array(text.utf8)).error
    #expect(error?.reason == reason)
    #expect(error?.position == SourcePosition(line: line, column: column))
  }

  @Test func `an item without its space, and a Service without ports, are said`() {
    let text = "apiVersion: v1\nkind: Service\nmetadata: {name: a}\nspec:\n  ports:\n  -port: 80\n"
    #expect(Fixture.changeSet(text).findings.contains { $0.severity == .error && $0.hint?.hasPrefix("put a space") == true })
    #expect(Self.first(Fixture.object("Service", "a", spec: "selector: {app: a}"))?.path.description == "spec.ports")
    for spec in ["clusterIP: None", "type: ExternalName\nexternalName: a.example"] {
      #expect(Self.first(Fixture.object("Service", "a", spec: spec)) == nil)
    }
  }
}
