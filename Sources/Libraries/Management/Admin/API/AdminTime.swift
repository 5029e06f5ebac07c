import Primitives
import Telemetry

/// Times in responses: RFC 3339 in UTC, to the second.
public enum AdminTime {
  public static func text(milliseconds: UInt64) -> String {
    var bytes: [UInt8] = []
    UTCTime.append(milliseconds: milliseconds, to: &bytes)
    return String(decoding: bytes.prefix(19) + [ASCII.upperZ], as: UTF8.self)
  }

  public static func text(seconds: Int64) -> String { text(milliseconds: UInt64(max(0, seconds)) * 1000) }
}
