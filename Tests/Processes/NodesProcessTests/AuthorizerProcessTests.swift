import FoundationEssentials
import Glibc
import TestSupport
import Testing

extension ProcessTests {
  /// Policies whose decision a real service makes: grpcio's server with protobuf's own library, and Python's for HTTP.
  @Suite(.enabled(if: PythonPeer.withGRPC != nil, "scripts/install/find-python grpc finds no Python with grpcio"))
  struct Authorizers {
    private static let objects = """
      apiVersion: v1
      kind: ConfigMap
      metadata: { name: istio, namespace: istio-system }
      data:
        mesh: |
          extensionProviders:
          - name: calls
            envoyExtAuthzGrpc: { service: authorizer.default.svc.cluster.local, port: 9000, timeout: 30s }
          - name: web
            envoyExtAuthzHttp:
              service: web-authorizer.default.svc.cluster.local
              port: 9000
              timeout: 30s
              includeRequestHeadersInCheck: [x-ext-authz]
              headersToDownstreamOnAllow: [x-ext-authz-check-result]
      ---
      apiVersion: v1
      kind: Service
      metadata: { name: authorizer }
      spec: { selector: { app: authorizer }, ports: [{ name: grpc, port: 9000 }] }
      ---
      apiVersion: v1
      kind: Service
      metadata: { name: web-authorizer }
      spec: { selector: { app: web-authorizer }, ports: [{ name: http, port: 9000 }] }
      ---
      apiVersion: security.istio.io/v1
      kind: AuthorizationPolicy
      metadata: { name: calls }
      spec:
        selector: { matchLabels: { app: details } }
        action: CUSTOM
        provider: { name: calls }
        rules: [{ to: [{ operation: { paths: [/details/0] } }] }]
      ---
      apiVersion: security.istio.io/v1
      kind: AuthorizationPolicy
      metadata: { name: web }
      spec:
        selector: { matchLabels: { app: details } }
        action: CUSTOM
        provider: { name: web }
        rules: [{ to: [{ operation: { paths: [/details/1] } }] }]
      ---
      # For all workloads, the authorizer among them: about calls to itself it is not asked.
      apiVersion: security.istio.io/v1
      kind: AuthorizationPolicy
      metadata: { name: all }
      spec:
        action: CUSTOM
        provider: { name: calls }
        rules: [{ to: [{ operation: { paths: [/details/0, /envoy.service.auth.v3.Authorization/Check] } }] }]
      """

    @Test func `a service on another node decides about requests`() throws {
      let python = try #require(PythonPeer.withGRPC)
      let cluster = try TestCluster(nodes: 2)
      try cluster.initialize()
      try cluster.startAll()
      try cluster.run("details", on: "n1", port: 9301)
      for (name, kind, port) in [("authorizer", "grpc", "9302"), ("web-authorizer", "http", "9303")] {
        try cluster.run(
          as: name, on: "n2",
          ["--service", name, "--port", port, "--service-port", "9000", "--protocol", kind, "--stop-timeout", "3s"],
          command: [python, PythonPeer.script("authorizers"), kind, cluster.address("n2"), port])
      }
      try cluster.waitUntilServed("/details/0", through: "n1")
      let file = "\(cluster.directory)/authorizers.yaml"
      try write(Self.objects, to: file)
      for service in ["authorizer", "web-authorizer"] {
        try eventually("\(service) to be healthy") { try cluster.healthy(service, at: "n1").count == 1 }
      }
      let applied = try cluster.command(["apply", "-f", file, "--wait"], node: "n1")
      #expect(applied.status == 0, "\(applied.errors)")
      #expect(!applied.errors.contains("authorizer"), "\(applied.errors)")

      func get(_ path: String, _ headers: [String]) throws -> Answer {
        try RawClient(cluster.address("n1"), TestCluster.gatewayPort).request(
          "GET", path, headers: ["connection: close"] + headers)
      }
      for (path, header) in [("/details/0", "x-asked-for"), ("/details/1", "x-ext-authz-check-result")] {
        let denied = try get(path, [])
        #expect(denied.status == 403)
        #expect(denied.body == "\(path) takes x-ext-authz: allow")
        #expect(denied.headers["x-ext-authz-check-result"] == "denied")
        let allowed = try get(path, ["x-ext-authz: allow"])
        #expect(allowed.status == 200, "\(allowed.body)")
        #expect(allowed.headers[header] != nil, "\(allowed.headers)")
      }
      #expect(try get("/details/2", []).status == 200)

      // Without its authorizer nobody gets in.
      try cluster.end("authorizer", with: SIGTERM)
      try eventually("the authorizer to be gone") { try cluster.healthy("authorizer", at: "n1").isEmpty }
      #expect(try get("/details/0", ["x-ext-authz: allow"]).status == 403)
    }
  }
}
