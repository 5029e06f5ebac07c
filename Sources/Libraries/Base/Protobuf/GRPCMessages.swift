/// The messages in the body of a gRPC call: a flag, four bytes of length, the message (gRPC over HTTP/2, "Requests").
public struct GRPCMessages: Sendable {
  public enum Failure: Error, Hashable, Sendable {
    /// The message is compressed, although we advertised no support for compression.
    case compressed
    case tooLong(Int)
  }

  private let limit: Int
  private var buffer: [UInt8] = []

  /// - Parameter limit: the maximum size of one message in bytes.
  public init(limit: Int) { self.limit = limit }

  public static func framed(_ message: [UInt8]) -> [UInt8] {
    let count = UInt32(message.count)
    return [0] + [24, 16, 8, 0].map { UInt8(truncatingIfNeeded: count >> $0) } + message
  }

  public mutating func append(_ bytes: some Sequence<UInt8>) { buffer += bytes }

  /// The next message that is whole; nil while there is none.
  public mutating func next() throws(Failure) -> [UInt8]? {
    guard buffer.count >= 5 else { return nil }
    if buffer[0] != 0 { throw .compressed }
    let count = buffer[1..<5].reduce(0) { $0 << 8 | Int($1) }
    if count > limit { throw .tooLong(count) }
    guard buffer.count >= 5 + count else { return nil }
    defer { buffer.removeFirst(5 + count) }
    return Array(buffer[5..<5 + count])
  }
}
