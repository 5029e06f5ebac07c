import Inspection
import Primitives

/// Calls that a replaced process has counted, on their way to the node's present one.
public struct CountedCalls: Codable, Sendable {
  /// Either `sent` or `receiver` is set.
  private(set) var sent: ServiceCall?
  private(set) var receiver: String?
  private let packed: [UInt8]
  private let flags: UInt32
  private let status: UInt16
  private let grpcStatus: UInt8?

  init(_ numbers: CallNumbers, sent: ServiceCall? = nil, receiver: String? = nil, fault: CallFault? = nil) {
    var writer = ByteWriter()
    numbers.encode(to: &writer)
    self.sent = sent
    self.receiver = receiver
    packed = writer.bytes
    flags = fault?.flags.rawValue ?? 0
    status = fault?.status ?? 0
    grpcStatus = fault?.grpcStatus
  }

  var numbers: CallNumbers? {
    var reader = ByteReader(packed)
    return try? CallNumbers(from: &reader)
  }

  var fault: CallFault { CallFault(flags: ResponseFlags(rawValue: flags), status: status, grpcStatus: grpcStatus) }
}
