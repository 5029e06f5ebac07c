import HTTPCodec
import Networking
import Primitives
import SnapshotModel
import Telemetry
import Traffic

/// Values cached across a connection's requests. They are separate from `DownstreamConnectionInfo` so that idle connections can
/// free them.
final class DownstreamCache {
  private let address: SocketAddress
  private let localAddress: SocketAddress

  /// The source that the last request named, and its index, valid for one state generation.
  var lastSource: (generation: UInt64, key: [UInt8], index: WorkloadIndex)?
  /// Whether the last request's host belonged to another server, valid for one state generation.
  var lastHost: (generation: UInt64, host: [UInt8], isMisdirected: Bool)?
  /// The policy attributes of the last call.
  var lastFacts: (place: PolicyAttributes.Place, facts: PolicyAttributes)?
  /// A gateway's element of `x-forwarded-client-cert` for the client's certificate.
  var certificateElement: (details: ProxyDefaults.CertificateDetails, text: [UInt8])?
  /// The client's `x-forwarded-client-cert` element for a local workload, valid for one state generation.
  var forwardedCertificate: (generation: UInt64, localWorkload: Int, line: HeaderLine?)?
  /// What a gateway has told the application about the client of the last request.
  var forwardedHeaders: ForwardedHeaders?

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

  /// The cached index of the source workload; nil unless the previous request named the same source.
  func source(named key: Range<Int>, in bytes: [UInt8], of generation: UInt64) -> WorkloadIndex? {
    let isSame = lend(ifSet: &lastSource) { $0.generation == generation && Bytes.equal(bytes.span.extracting(key), $0.key) }
    return isSame == true ? lastSource?.index : nil
  }
}
