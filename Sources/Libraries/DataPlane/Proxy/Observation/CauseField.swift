import HTTPCodec
import Primitives
import Telemetry

/// The response header that tells the calling node why the destination node sent a local reply.
///
/// The field is `x-mesh-source`, which nodes of all versions remove from responses. So no application can forge it, and no client sees it.
enum CauseField {
  static func write(_ cause: CallCause, to headers: inout HeaderBlock) {
    headers.set(Names.meshSource, number: UInt64(cause.rawValue))
  }

  static func read(_ headers: borrowing HeaderBlock) -> CallCause? {
    guard let value = headers.value(.meshSource), let number = parseDecimal(headers.copy(value), max: 255) else { return nil }
    return CallCause(rawValue: UInt8(clamping: number))
  }
}
