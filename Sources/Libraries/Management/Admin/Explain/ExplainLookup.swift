import Cluster
import MeshActors
import Networking
import Proxy
import Traffic

/// Finds the addresses of the host that `explain` is asked about.
struct ExplainLookup {
  /// The DNS timeout. A node that forwarded the `explain` request waits only 5 s for the whole response.
  static let answerTime: Duration = .seconds(2)
  /// Hosts files with ad-blocking lists reach several megabytes.
  private static let hostsFileBytesMax: Int = 16 << 20

  let proxy: ProxyRuntime

  /// Resolves an external name as the proxy would. Returns nil on timeout.
  func addresses(ofOutside name: String) async -> [IPAddress]? {
    await lookUpAddresses(of: name, by: { proxy.lookUp($0, $1) }, within: Self.answerTime)?.map(
      \.unmapped)
  }

  /// Resolves a name as a captured application would: hosts file first, then mesh DNS, then the host's name servers.
  func addresses(of host: String, inZone zone: MeshZone) async -> [IPAddress]? {
    if let address = IPAddress(host) { return [address.unmapped] }
    let name = host.hasSuffix(".") ? String(host.dropLast()) : host
    let file = String(decoding: (try? readFile(HostsFile.path, bytesMax: Self.hostsFileBytesMax)) ?? [], as: UTF8.self)
    let listed = HostsFile.addresses(of: name, in: file).compactMap { IPAddress(bytes: $0)?.unmapped }
    if !listed.isEmpty { return listed }
    for kind in [DNSRecord.Kind.a, .aaaa] {
      switch zone.answer(to: name, kind) {
      case .records(let records):
        let found = records.filter { $0.kind == kind }.compactMap { IPAddress(bytes: $0.data) }
        if !found.isEmpty { return found }
      case .alias(_, let target): return await addresses(ofOutside: target)
      case .elsewhere: return await addresses(ofOutside: host)
      case .unknown, .loop: return []
      }
    }
    return []
  }
}
