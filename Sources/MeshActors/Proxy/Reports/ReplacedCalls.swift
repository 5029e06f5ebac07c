import Inspection
import Primitives
import Telemetry

/// Call counts that a replaced process sends to the node's current process, which may be of another version.
public struct ReplacedCalls: Codable, Sendable {
  private let sent: ServiceCall?
  private let receiver: String?
  /// The encoded `CallNumbers` and, from versions that track them, the source, result and durations.
  private let packed: [UInt8]
  private let flags: UInt32
  private let status: UInt16
  private let grpcStatus: UInt8?

  init?(_ calls: CountedCalls) {
    guard let numbers = calls.numbers() else { return nil }
    var writer = ByteWriter()
    numbers.encode(to: &writer)
    calls.source.encode(to: &writer)
    writer.uint64(calls.result.packed)
    calls.durations.encode(to: &writer)
    sent = calls.receiver == nil || calls.isAnonymous ? calls.call : nil
    receiver = calls.receiver
    packed = writer.bytes
    flags = calls.result.flags.rawValue
    status = calls.result.status
    grpcStatus = calls.result.grpcStatus
  }

  var calls: [CountedCalls] {
    var reader = ByteReader(packed)
    guard let numbers = try? CallNumbers(from: &reader) else { return [] }
    func counted(_ result: CallResult, _ durations: DurationCounts) -> CountedCalls {
      CountedCalls(sent, receiver: receiver, result, durations, microseconds: numbers.microseconds)
    }
    guard let source = try? CallSource(from: &reader), let result = try? CallResult(packed: reader.uint64()),
      let durations = try? DurationCounts(from: &reader)
    else {
      let fault = CallFault(flags: ResponseFlags(rawValue: flags), status: status, grpcStatus: grpcStatus)
      return numbers.results(failingBy: fault).map(counted)
    }
    var calls = counted(result, durations)
    calls.source = source
    calls.isAnonymous = sent != nil && receiver != nil
    return [calls]
  }
}
