import Glibc
import MeshActors
import Networking
import Primitives
import SnapshotModel
import Testing

@testable import Admin
@testable import AdminProtocol
@testable import NodeSetup
@testable import Nodes

/// A user with a grant registers the workloads of the grant, and nothing that harms others.
@Suite struct WorkloadGrantTests {
  private static let peer = PeerCredentials(process: 4711, user: 61_000, group: 61_000)
  private static let reviews = #""user": "reviews", "namespace": "shop", "accounts": ["reviews"], "services": ["reviews"]"#

  private func text(_ keys: String) -> [UInt8] {
    Array(#"{ "cluster": "c", \#(keys) "nodes": [{ "name": "n1", "address": "192.0.2.1" }] }"#.utf8)
  }

  private func file(_ keys: String) throws -> ClusterFile { try ClusterFile(parsing: text(keys), path: "cluster.json") }

  /// - Parameter listener: the user that listens at 127.0.0.1:9080.
  private func denial(
    grant: String = reviews, capture: GrantCheck.CaptureMode? = nil, listener: uid_t? = nil,
    _ change: (inout WorkloadRequest) -> Void = { _ in }
  ) throws -> String? {
    var request = WorkloadRequest(service: "reviews", version: "v1", port: 9080, namespace: "shop", protocol: "http")
    (request.serviceAccount, request.address) = ("reviews", "127.0.0.1")
    change(&request)
    var sockets = ListeningSockets()
    if let listener { sockets.add(Array("head\n0: 0100007F:2378 00000000:0000 0A 0:0 0:0 0 \(listener) 0 7 1\n".utf8)) }
    let check = GrantCheck(
      of: Self.peer, named: "reviews", try file(#""workloadUsers": [{\#(grant)}],"#).localUsers, nodeAddresses: ["192.0.2.1"],
      nodePorts: [15_008])
    let workload = try WorkloadRegistration(request, nodeAddress: "192.0.2.1", from: nil)
    return check.denial(of: workload, capture, sockets)?.description
  }

  @Test func `a grant admits its workloads`() throws {
    #expect(try denial() == nil)
    #expect(try denial(listener: Self.peer.user) { $0.version = "v2" } == nil)
    #expect(try denial { $0.labels = XDSRole.grpcClient.labels.merging([ClientAddress.label: "caller"]) { $1 } } == nil)
    let wide = #""user": "61000", "namespace": "shop", "accounts": ["*"], "services": ["*"], "labels": {"tier": "*"}"#
    #expect(try denial(grant: wide) { ($0.service, $0.serviceAccount, $0.labels) = ("web", "web", ["tier": "front"]) } == nil)
    #expect(try denial(grant: Self.reviews + #", "ports": [9080]"#, listener: 0) == nil)
    let exec = try denial(grant: Self.reviews + #", "capture": true"#, capture: .ownNetwork) {
      ($0.service, $0.port, $0.name) = ("exec", 0, "exec-1")
    }
    #expect(exec == nil)
  }

  @Test func `each part beyond the grant is named`() throws {
    let cases: [(words: String, change: (inout WorkloadRequest) -> Void)] = [
      ("the namespace bank", { $0.namespace = "bank" }), ("the account default", { $0.serviceAccount = nil }),
      ("the service ratings", { $0.service = "ratings" }), ("the label app=ratings", { $0.labels["app"] = "ratings" }),
      ("the label istio=ingressgateway", { $0.labels["istio"] = "ingressgateway" }),
      ("the label mesh-node/published-80=80", { $0.labels[PublishedPorts.label(ofHostPort: 80)] = "80" }),
      ("for a gateway", { $0.labels = XDSRole.envoyGateway.labels }), ("port 22,", { $0.port = 22 }),
      ("port 15008,", { $0.otherPorts = ["admin": 15_008] }), ("port 15101,", { $0.metrics = "15101/metrics" }),
      ("port 443,", { $0.forwards = [.init(port: 443, host: "db", target: 1)] }),
      ("port 15008,", { $0.labels = XDSRole.envoySidecar(meshPort: 15_008, outboundPort: 40_000).labels }),
      ("the address 192.0.2.9", { $0.address = "192.0.2.9" }), ("the address 127.115.0.1", { $0.address = "127.115.0.1" }),
      ("a name that another service may need", { $0.name = "ratings-v1" }),
      ("a command that the node runs", { $0.healthCommand = ["/bin/true"] }),
      ("so many health checks", { $0.healthPeriodSeconds = 0.01 }), ("that weight", { $0.weight = .max }),
      ("so many ports", { $0.forwards = (0..<16).map { .init(port: 3000 + $0, host: "db", target: 1) } }),
    ]
    for (words, change) in cases {
      let said = try denial(grant: Self.reviews, change)
      #expect(said?.contains(words) == true, "\(words): \(said ?? "admitted")")
    }
    #expect(try denial(listener: 5)?.contains("port 9080,") == true)
    #expect(try denial(capture: .host)?.contains("for capture") == true)
    #expect(try denial(grant: Self.reviews + #", "labels": {"version": "v2"}"#)?.contains("the label version=v1") == true)
  }

  @Test func `the grant of another user gives nothing, and the refusal has the command that adds one`() throws {
    let said = try denial(grant: Self.reviews.replacing(#""user": "reviews""#, with: #""user": "web""#)) { $0.port = 80 }
    let command =
      "sudo mesh-node workload grant-user reviews --namespace shop --service-account reviews --service reviews --port 80"
    #expect(said?.hasSuffix(command) == true, "\(said ?? "admitted")")
  }

  @Test func `a mistake in a grant is named with its key`() {
    let mistakes = [
      (#""user": "a", "namespace": "shop""#, "accounts: name at least one"), (Self.reviews + #", "ports": [0]"#, "ports: must"),
      (Self.reviews + #", "service": "b""#, "did you mean 'services'"),
      (Self.reviews + #", "labels": {"a b": "c"}"#, "labels:"),
    ]
    for (grant, words) in mistakes {
      let error = #expect(throws: ClusterFileError.self) { try file(#""workloadUsers": [{\#(grant)}],"#) }
      #expect(error?.description.contains(words) == true, "\(words)")
    }
  }

  @Test(arguments: ["", #""workloadUsers": [],"#, #""workloadUsers" : [{\#(reviews)}],"#])
  func `a grant is added to the text of a file`(keys: String) throws {
    var grant = WorkloadGrant(user: "a\"b", namespace: "shop", accounts: ["*"], services: ["web", "db"])
    (grant.labels, grant.ports, grant.capture, grant.gateway) = (["tier": "*"], [80, 443], true, true)
    let changed = try ClusterFile.adding(grant, to: text(keys), path: "cluster.json")
    #expect(try ClusterFile(parsing: changed, path: "").workloadUsers == [grant] + file(keys).workloadUsers)
  }

  @Test func `only the viewer group reads, and nobody administers, at the registration socket`() {
    let users = LocalUsers(grants: [], viewerGroup: 7, firstOutboundPort: 15_100)
    #expect(users.permissions(of: Self.peer, in: [8]) == [.register])
    #expect(users.permissions(of: Self.peer, in: [8, 7]) == [.register, .read])
    #expect(users.permissions(of: PeerCredentials(process: 1, user: 0, group: 0), in: []) == [.register, .read])
  }

  @Test func `a grant captures the control group of its own service, and not that of cron`() {
    #expect(HostCaptureRequest.isService(of: 7, [10: (parent: 1, user: 7), 11: (parent: 10, user: 0)]))
    #expect(!HostCaptureRequest.isService(of: 7, [10: (parent: 1, user: 0), 11: (parent: 10, user: 7)]))
    #expect(!HostCaptureRequest.isService(of: 7, [10: (parent: 1, user: 0), 11: (parent: 1, user: 7)]))
    #expect(!HostCaptureRequest.isService(of: 7, [:]))
  }

  @Test func `a flood of registrations slows its own user alone`() {
    let (rate, now) = (RegistrationRate(), Instant.zero + .seconds(1))
    #expect((0..<1000).count { _ in rate.admits(1, at: now) } == GrantLimits.registrationsAtOnce)
    #expect(rate.admits(2, at: now))
    #expect((0..<1000).count { _ in rate.admits(1, at: now + .seconds(1)) } == GrantLimits.registrationsPerSecond)
  }
}
