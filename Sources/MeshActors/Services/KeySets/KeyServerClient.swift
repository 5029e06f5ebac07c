import HTTPClient
import Networking
import Primitives
import Proxy
import SnapshotModel

/// Fetches key sets from JWT issuers inside the mesh, over mutual TLS and subject to the service's policies.
public struct KeyServerClient: Sendable {
  private let snapshots: SnapshotPublisher
  let servers: KeyServers
  private let proxy: ProxyRuntime

  public init(snapshots: SnapshotPublisher, servers: KeyServers, proxy: ProxyRuntime) {
    self.servers = servers
    self.snapshots = snapshots
    self.proxy = proxy
  }

  /// Fetches a document from a service of the mesh. Returns nil if the URL leads out of the mesh.
  ///
  /// - Parameter addresses: judges endpoints that are no workloads, as it judges the addresses of hosts outside the mesh.
  func document(
    at url: HTTPURL, of source: TokenRule.KeySource, _ addresses: AddressRule, within limit: Duration
  ) async throws(HTTPClientError) -> [UInt8]? {
    guard let first = servers.all[source]?.first else { return nil }
    if !first.url.hasOrigin(of: url), servers.note(url, of: source) { await snapshots.refresh() }
    guard let server = servers.all[source]?.first(where: { $0.url.hasOrigin(of: url) }) else { return nil }
    let deadline = EventLoop.monotonicNow() + limit
    var failure = "no workload of this node verifies its tokens"
    // Try each caller's identity, since the service's policies may allow only some of them.
    for caller in server.callers where !Task.isCancelled && EventLoop.monotonicNow() < deadline {
      let call = KeyServerCall(url, as: caller, within: deadline - EventLoop.monotonicNow()) { text in
        guard let address = IPAddress(text) else { return "its endpoint \(text) has no IP address" }
        return addresses.refusal(of: address, for: url.host).map { "\(address) is \($0), which is not asked" }
      }
      switch await proxy.run(call) {
      case .document(let bytes): return bytes
      case .failure(let reason): failure = reason
      }
    }
    throw HTTPClientError(url, failure)
  }
}
