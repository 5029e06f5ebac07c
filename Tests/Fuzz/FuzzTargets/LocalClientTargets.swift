import Cluster
import FoundationEssentials
import Glibc
import Inspection
import Membership
import Networking
import NodeSetup
import Primitives
import SnapshotModel

@testable import Admin
@testable import AdminProtocol
@testable import EnvoyAPI
@testable import MeshActors

// What Envoys and applications of the host send to the node's sockets.

private final class TwoResources: ResourceSource {
  let revision: UInt64 = 1
  let limitations: Set<String> = []
  func all(_ type: ResourceType) -> [Resource] { ["a", "b"].map { Resource($0, V3.Cluster(), onRejection: .remove) } }
  func resource(_ type: ResourceType, named name: String) -> Resource? { all(type).first { $0.name == name } }
}

/// The requests of one stream, in both forms of the protocol.
func fuzzXDSRequests(_ bytes: [UInt8]) {
  let source = TwoResources()
  for isDelta in [false, true] {
    var session = DiscoverySession(isDelta: isDelta)
    for text in bytes.messages {
      guard let request = try? DiscoveryRequest(parsing: text, isDelta: isDelta) else { continue }
      session.receive(request)
      _ = session.responses(from: source)
      promise(session.responses(from: source).isEmpty, "nothing is sent without a cause")
      _ = session.status
    }
  }
}

func fuzzXDSAccessLogs(_ bytes: [UInt8]) {
  guard let logs = try? V3.StreamAccessLogsMessage(parsing: bytes) else { return }
  var series = CallSeries<String>(step: 1)
  for entry in logs.httpLogs.logEntry {
    let common = entry.commonProperties
    _ = (common.upstreamRemoteAddress.envoyInternalAddress.endpointId, common.responseFlags.faultInjected)
    let call = ReportedCall(
      .received(common.upstreamCluster), status: UInt16(clamping: entry.response.responseCode ?? 0), flags: [],
      duration: common.duration ?? .zero)
    promise(call.counted.durations.percentile(0.5) != nil, "each request has its bucket")
    series.add(call.counted.numbers() ?? CallNumbers(), to: common.upstreamCluster)
  }
  _ = series.recent(elapsed: 1)
}

private let workloadAPI: (issuer: TokenIssuer, trusted: TrustedDomains) = fixture {
  var template = Array("/tmp/mesh-fuzz-XXXXXX".utf8CString)
  let directory = mkdtemp(&template).map { String(cString: $0) } ?? ""
  defer {
    for name in ["ca-key.pem", "ca-cert.pem"] { unlink("\(directory)/\(name)") }
    rmdir(directory)
  }
  let authority = try NodeCA(
    directory: directory, trustDomain: "cluster.local", node: try NodeName("n1"), now: 1_800_000_000, lifetime: .seconds(3_600))
  let trust = try TrustBundle(trustDomain: "cluster.local", authorities: [authority.certificate], version: 1)
  return (
    TokenIssuer(authority, WallClock { 1_800_000_000_000 }),
    TrustedDomains(
      trust, signers: [authority.certificate], SnapshotSettings.WorkloadTLS(), SPIFFEBundleCache.Holdings(), after: nil)
  )
}

func fuzzWorkloadAPI(_ bytes: [UInt8]) {
  promise(
    (try? workloadAPI.issuer.validate(bytes, by: workloadAPI.trusted)) == nil, "no token is valid that the node has not signed")
  if let claims = try? JSONValue(parsing: bytes, limits: JSONValue.Limits(bytes: 1 << 16, depth: 16, values: 4_096)) {
    _ = ClaimsMessage.fields(of: claims)
  }
}

/// Every user of the host can send a registration.
func fuzzRegistration(_ bytes: [UInt8]) {
  guard let request = try? JSONDecoder().decode(WorkloadRequest.self, from: Data(bytes)),
    let workload = try? WorkloadRegistration(request, nodeAddress: "192.0.2.1", from: nil)
  else { return }
  let grant = WorkloadGrant(user: "web", namespace: "shop", accounts: ["web"], services: ["web"])
  let check = GrantCheck(
    of: PeerCredentials(process: 2, user: 61_000, group: 61_000), named: "web",
    LocalUsers(grants: [grant], viewerGroup: nil, firstOutboundPort: 15_100), nodeAddresses: ["192.0.2.1"], nodePorts: [])
  guard check.denial(of: workload, nil, ListeningSockets()) == nil else { return }
  promise(
    workload.namespace.string == "shop" && workload.serviceAccount.string == "web" && !workload.isGateway,
    "a granted workload has the granted identity")
  promise(workload.ports.allSatisfy { $0.port >= 1024 }, "a granted workload has no privileged port")
}
