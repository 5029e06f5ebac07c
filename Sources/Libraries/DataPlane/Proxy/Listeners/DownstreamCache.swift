import HTTPCodec
import Networking
import Primitives
import SnapshotModel
import Telemetry
import Traffic

/// Values that are worked out once for many requests of a client. Apart from the `DownstreamConnectionInfo`, so that an idle connection has none.
final class DownstreamCache {
  private let address: SocketAddress
  private let localAddress: SocketAddress

  /// The source that the last request named, and its index in the state of this number.
  var lastSource: (generation: UInt64, key: [UInt8], index: WorkloadIndex)?
  /// Whether the last request's host was another server's, in the state of this number.
  var lastHost: (generation: UInt64, host: [UInt8], isMisdirected: Bool)?
  /// The policy attributes of the last call.
  var lastFacts: (place: PolicyAttributes.Place, facts: PolicyAttributes)?
  /// A gateway's element of `x-forwarded-client-cert` for the client's certificate.
  var certificateElement: (details: ProxyDefaults.CertificateDetails, text: [UInt8])?
  /// Its element of `x-forwarded-client-cert` for a workload of this node, in the state of this number.
  var forwardedCertificate: (generation: UInt64, localWorkload: Int, line: HeaderLine?)?

  /// Its IP address in network order.
  private(set) lazy var ipBytes: [UInt8] = address.ip?.unmapped.bytes ?? []
  private(set) lazy var localIPBytes: [UInt8] = localAddress.ip?.unmapped.bytes ?? []
  /// Its address without the port.
  private(set) lazy var hostText: [UInt8] = {
    var text: [UInt8] = []
    address.append(.address(bits: nil), to: &text)
    return text
  }()
  private(set) lazy var addressText = address.description
  private(set) lazy var localAddressText = localAddress.description

  init(_ caller: DownstreamConnectionInfo) {
    address = caller.address
    localAddress = caller.localAddress
  }

  /// Nil unless the last request has named the same source.
  func source(named key: Range<Int>, in bytes: [UInt8], of generation: UInt64) -> WorkloadIndex? {
    let isSame = lend(ifSet: &lastSource) { $0.generation == generation && Bytes.equal(bytes.span.extracting(key), $0.key) }
    return isSame == true ? lastSource?.index : nil
  }
}
