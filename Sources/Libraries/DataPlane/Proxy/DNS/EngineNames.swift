import Networking
import Primitives
import SnapshotModel
import Traffic

/// Decides whether Docker's DNS record wins when a container looks up a name that is also the name of a mesh service.
///
/// Docker's record wins in two cases:
/// - The name belongs to another container that is not an endpoint of the service. Such clashes are common: nearly every
///   Compose project has a `db`.
/// - The name belongs to the container that asks. A server binds to its own name, and a health check calls that name before the
///   service has an endpoint.
struct EngineNames {
  /// The query timeout. Docker answers at once for its containers, but may wait for upstream servers for other names.
  private static let timeout: Duration = .seconds(1)

  private let network: PrivateNetwork
  private let server: SocketAddress
  private let worker: Worker

  /// Nil if the mesh's record applies without querying the engine.
  init?(about name: String, in network: PrivateNetwork?, _ worker: Worker, askedOf server: () -> SocketAddress?) {
    guard let network, !name.contains("."), let server = server(), server.ip?.isLoopback == true,
      server.port == NameForwarder.port
    else { return nil }
    self.network = network
    self.server = server
    self.worker = worker
  }

  /// - Parameters:
  ///   - service: the mesh's name for what was asked for.
  ///   - workload: the `WorkloadFacts.key` of the container that asks.
  ///   - then: gets the engine's name server if Docker's record wins, or nil if the mesh's record does.
  func decide(_ question: DNSQuestion, meaning service: String, for workload: String, then: @escaping (SocketAddress?) -> Void)
  {
    // Ignore the query's type: the mesh's IPv6 address must not be returned beside another container's IPv4 address.
    let kind: DNSRecord.Kind = network.application.isV6 ? .aaaa : .a
    let query = question.query(for: question.name, kind)
    worker.dns.forwarder.forward(query, isDatagram: true, to: server, from: network, within: Self.timeout, worker) {
      response, _ in
      let addresses = (DNSResponse(response, to: kind)?.records ?? []).filter { $0.kind == kind }.compactMap {
        IPAddress(bytes: $0.data)
      }
      let neighbours = addresses.filter { network.container?.isOnLink($0) == true }
      let isOwn = neighbours.contains { network.container?.own.contains($0) == true }
      // A container alias exists only on some Docker networks. On others, the name may resolve through ordinary DNS.
      let meant = question.name == service ? neighbours : addresses
      let isOther = !meant.isEmpty && !meant.contains { isEndpoint($0, of: service, seenBy: workload) }
      then(isOwn || isOther ? server : nil)
    }
  }

  private func isEndpoint(_ address: IPAddress, of name: String, seenBy workload: String) -> Bool {
    let state = worker.state
    guard let table = state.localWorkload(key: workload).map({ state.snapshot.localWorkloads[$0].outbound }),
      state.snapshot.tcp.indices.contains(table)
    else { return false }
    return state.workloadAddresses.value.isContainer(at: address.description, endpointOf: name, in: state.snapshot.tcp[table])
  }
}
