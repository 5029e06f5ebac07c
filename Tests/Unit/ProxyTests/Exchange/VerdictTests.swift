import HTTPCodec
import Inspection
import MeshCompiler
import MeshObjects
import Networking
import Primitives
import Proxy
import SnapshotModel
import Testing
import Traffic

/// Small configurations, drawn, and requests to them: what `explain` says becomes of a request is what a real proxy does with it, and
/// `apply` warned of every route that leads nowhere.
@Suite("Verdicts", .serialized) struct VerdictTests {
  private static let versions = ["v1", "v2"]

  private struct Answer: Sendable {
    var status: UInt16
    var body: String
  }

  private struct Drawn {
    var random: SeededGenerator
    mutating func one(of texts: [String]) -> String { texts[Int(random.below(UInt64(texts.count)))] }
    mutating func isRare(_ odds: UInt64) -> Bool { random.below(odds) == 0 }

    mutating func services() -> String {
      (0..<3).map { index in
        let more = isRare(3) ? ", {name: http-more, port: 81}" : ""
        return VerdictTests.object(
          "v1", "Service", "s\(index)", "selector: {app: s\(index)}\n  ports: [{name: http, port: 80}\(more)]")
          + VerdictTests.object(
            "networking.istio.io/v1", "DestinationRule", "s\(index)",
            "host: s\(index)\n  subsets: [{name: v1, labels: {version: v1}}, {name: \(one(of: ["v2", "other"])), labels: {version: v2}}]"
          )
      }.joined()
    }

    private mutating func match() -> String {
      var parts = [
        one(of: [
          "uri: {prefix: /a}", "uri: {exact: /a/b}", "uri: {regex: '/[ab]/.*'}", "uri: {prefix: /A}, ignoreUriCase: true",
          "method: {exact: POST}", "headers: {x-user: {exact: ann}}", "withoutHeaders: {x-user: {}}",
          "queryParams: {q: {exact: '1'}}", "authority: {prefix: s1}", "port: 80", "sourceLabels: {app: client}",
        ])
      ]
      if isRare(3) { parts.append(one(of: ["scheme: {exact: http}", "scheme: {exact: https}"])) }
      return "{\(parts.joined(separator: ", "))}"
    }

    private mutating func destination() -> String {
      let host = isRare(12) ? "nobody" : "s\(random.below(3))"
      let port = isRare(3) ? "" : ", port: {number: \(isRare(10) ? 82 : 80)}"
      let subset = isRare(2) ? ", subset: \(isRare(10) ? "v9" : one(of: VerdictTests.versions))" : ""
      return "{host: \(host)\(port)\(subset)}"
    }

    private mutating func action() -> String {
      switch random.below(8) {
      case 0: "redirect: {uri: /elsewhere}"
      case 1: "directResponse: {status: 418, body: {string: tea}}"
      case 2: "route: [{destination: \(destination()), weight: 50}, {destination: \(destination()), weight: 50}]"
      case 3: "rewrite: {uri: /b}\n    route: [{destination: \(destination())}]"
      default: "route: [{destination: \(destination())}]"
      }
    }

    mutating func rules(_ index: Int, gateway: Bool) -> String {
      var text =
        gateway
        ? "hosts: ['\(one(of: ["*", "s1", "*.example.com"]))']\n  gateways: [g]\n  http:" : "hosts: [s\(index)]\n  http:"
      for _ in 0...random.below(3) { text += "\n  - match: [\(match())\(isRare(3) ? ", \(match())" : "")]\n    \(action())" }
      if !isRare(3) { text += "\n  - \(action())" }
      return VerdictTests.object("networking.istio.io/v1", "VirtualService", gateway ? "g\(index)" : "s\(index)", text)
    }

    mutating func kubernetesRules(_ index: Int) -> String {
      let match = one(of: ["path: {type: PathPrefix, value: /a}", "path: {type: Exact, value: /a/b}", "method: POST"])
      return VerdictTests.object(
        "gateway.networking.k8s.io/v1", "HTTPRoute", "h\(index)",
        "parentRefs: [{group: '', kind: Service, name: s\(index)}]\n"
          + "  rules: [{matches: [{\(match)}], backendRefs: [{name: s\(random.below(3)), port: \(isRare(6) ? 82 : 80)}]}]")
    }

    mutating func request() -> String {
      let path = one(of: ["/", "/a", "/a/b", "/ab", "/A/b", "/b/x", "/a/b?q=1", "/c?q=2"])
      let host = one(of: ["s0", "s1", "s2", "s0.default", "s1:80", "S2", "a.example.com", "nobody"])
      let fields = one(of: ["", "x-user: ann\r\n", "x-user: bob\r\n", "x-kind: ab\r\n"])
      return "\(one(of: ["GET", "GET", "POST"])) \(path) HTTP/1.1\r\nhost: \(host)\r\n\(fields)content-length: 0\r\n\r\n"
    }
  }

  static func object(_ version: String, _ kind: String, _ name: String, _ spec: String) -> String {
    "apiVersion: \(version)\nkind: \(kind)\nmetadata: {name: \(name), namespace: default}\nspec:\n  \(spec)\n---\n"
  }

  private static func workload(
    _ service: String?, _ version: String, port: UInt16, labels: [String: String], isGateway: Bool = false
  ) -> WorkloadRecord {
    WorkloadRecord(
      node: TestMesh.label("n1"), name: service.map { "\($0)-\(version)" } ?? version, namespace: "default", service: service,
      serviceAccount: "default", labels: labels, address: "127.0.0.1", meshAddress: "127.0.0.1", meshPort: 15008,
      ports: [WorkloadRecord.Port(name: "http", servicePort: nil, port: port, protocol: .http)],
      locality: Locality(parsing: ""),
      health: .healthy, isGateway: isGateway)
  }

  private static func head(_ text: String) throws -> RequestHead {
    var parser = RequestParser()
    var head = RequestHead()
    let bytes = Array(text.utf8)
    _ = try parser.parse(bytes.span, from: 0, into: &head)
    return head
  }

  @Test(arguments: 1...8) func `what explain says is what happens, and apply warned of it`(seed: UInt64) async throws {
    var drawn = Drawn(random: SeededGenerator(seed: seed))
    var text = drawn.services()
    for index in 0..<3 { text += drawn.isRare(4) ? drawn.kubernetesRules(index) : drawn.rules(index, gateway: false) }
    text += Self.object(
      "networking.istio.io/v1", "Gateway", "g",
      "selector: {istio: ingressgateway}\n  servers: [{port: {number: 8080, name: http, protocol: HTTP}, hosts: ['*']}]")
    text += drawn.rules(0, gateway: true)
    let changeSet = ChangeSet([ConfigSource(name: "drawn.yaml", bytes: Array(text.utf8))])
    try #require(!changeSet.hasErrors, "\(changeSet.findings)\n\(text)")
    let plan = Plan(applying: changeSet, to: [], settings: ReferenceRules.Settings())

    var origins: [Origin] = []
    // What is answered at an address.
    var texts: [String: String] = [:]
    var workloads = [
      Self.workload("client", "v1", port: 9, labels: ["app": "client", "version": "v1"]),
      Self.workload(nil, "gateway", port: 8080, labels: ["istio": "ingressgateway"], isGateway: true),
    ]
    for index in 0..<3 {
      for version in Self.versions {
        let origin = Origin.text("s\(index)-\(version)")
        origins.append(origin)
        texts["127.0.0.1:\(origin.port)"] = "s\(index)-\(version)"
        workloads.append(
          Self.workload("s\(index)", version, port: origin.port, labels: ["app": "s\(index)", "version": version]))
      }
    }
    var settings = MeshSettings(
      cluster: "test", trustDomain: "cluster.local", localNode: TestMesh.label("n1"), localAddress: "127.0.0.1",
      localLocality: Locality(parsing: ""))
    settings.outboundPolicy = .registryOnly
    let (snapshot, _) = MeshSnapshot.compile(
      revision: 1, registryVersion: 1, objects: changeSet.objects.map { StoredObject($0, created: 1) }, workloads: workloads,
      settings: settings)
    let gateway = try #require(snapshot.gateways.first)
    let client = try #require(snapshot.localWorkloads.first { snapshot.workloads[$0.workload].name == "client-v1" })

    let requests = (0..<40).map { _ in drawn.request() }
    let kinds = [ProxyListener.Kind.outbound(workload: "default/client-v1@n1"), .gateway(port: gateway.port)]
    let state = ProxyState(snapshot: snapshot, listeners: kinds.map { ProxyListener($0, on: .ip(.loopback, port: 0)) })
    let runtime = try ProxyRuntime(workers: 1, serving: state, seed: seed)
    let published = await runtime.publish(state)
    for (position, kind) in kinds.enumerated() {
      let port = try #require(published.listeners.first { $0.listener.kind == kind }?.address?.port)
      let answers = await blocking {
        requests.map { request -> Answer? in
          TestClient(port: port).request(request).map {
            Answer(status: UInt16($0.status), body: String(decoding: $0.body, as: UTF8.self))
          }
        }
      }
      let table = position == 0 ? snapshot.outbound[client.outbound] : gateway.table
      for (request, answer) in zip(requests, answers) {
        let head = try Self.head(request)
        let context = RequestContext(port: position == 0 ? head.port ?? 80 : gateway.port)
        let explanation = Explanation(head, context, in: table, snapshot)
        let problem = Self.contradiction(explanation, answer, texts) ?? Self.silence(explanation, plan)
        if let problem {
          Issue.record("seed \(seed), \(kind): \(problem)\n\(request)\(explanation.text)\n\(plan.findings)\n\(text)")
          await runtime.stop()
          return
        }
      }
    }
    await runtime.stop()
    withExtendedLifetime(origins) {}
  }

  /// Where the answer is not what was said.
  private static func contradiction(_ said: Explanation, _ answer: Answer?, _ texts: [String: String]) -> String? {
    guard let answer else { return "no answer" }
    if let status = said.verdict.status {
      return answer.status == status ? nil : "status \(answer.status) where \(status) was said"
    }
    // Of several destinations one is drawn, and it may be the one that does not exist.
    if said.split.contains(where: { !$0.exists && $0.percent > 0 }), [500, 503].contains(answer.status) { return nil }
    let told = said.clusters.flatMap(\.endpoints).filter(\.isEligible).compactMap { texts[$0.address] }
    return answer.status == 200 && told.contains(answer.body)
      ? nil : "status \(answer.status) of '\(answer.body)', not of \(told)"
  }

  /// Where a route leads nowhere and `apply` did not say so.
  private static func silence(_ said: Explanation, _ plan: Plan) -> String? {
    guard said.split.contains(where: { !$0.exists }), let origin = said.rules.first(where: \.isDeciding)?.origin else {
      return nil
    }
    let object = origin.split(separator: " ").prefix(2).joined(separator: " ")
    let isSaid = plan.findings.contains { $0.object == object && ($0.code == "IST0101" || $0.code == "IST0112") }
    return isSaid ? nil : "apply did not say that \(object) leads nowhere"
  }
}
