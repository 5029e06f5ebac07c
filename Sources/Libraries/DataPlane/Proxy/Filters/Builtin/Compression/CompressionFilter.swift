import HTTPCodec
import SnapshotModel
import Traffic

/// Compresses the body of one response. Each part is flushed, so a stream reaches its client without delay.
final class CompressionFilter: BuiltinFilter {
  private let budget: ByteBudget
  private let reserved: Int
  /// Nil once the response has ended or failed.
  private var encoder: (any StreamEncoder)?
  private(set) var hasFailed = false

  /// Negotiates a coding, and changes the head accordingly. Nil where the body goes out as it is.
  init?(
    for head: inout ResponseHead, among offered: [Compressor], accepted: AcceptEncoding, answering method: HTTPMethod,
    budget: ByteBudget, counts: inout ResponseCounts
  ) {
    let fitting = CompressibleResponse.compressors(for: head, among: offered)
    if fitting.isEmpty { return nil }
    CompressibleResponse.addVary(to: &head.headers)
    guard let library = accepted.choose(among: fitting.filter(\.library.isInstalled))?.library else {
      // Count the responses that would have been compressed if every library were installed.
      if fitting.contains(where: { !$0.library.isInstalled }), accepted.choose(among: fitting) != nil {
        counts.lackingLibrary += 1
      }
      return nil
    }
    // Weaken the ETag of a 304 too, to match the compressed response that the client has cached.
    if head.status == 304 { CompressibleResponse.weakenETag(in: &head.headers) }
    guard method != .head, head.framing != .none else { return nil }
    guard budget.reserve(library.encoderBytes) else {
      counts.uncompressed += 1
      return nil
    }
    let length: UInt64? = if case .length(let length) = head.framing { length } else { nil }
    guard let encoder = library.makeEncoder(length: length) else {
      budget.release(library.encoderBytes)
      counts.uncompressed += 1
      return nil
    }
    self.budget = budget
    reserved = library.encoderBytes
    self.encoder = encoder
    counts.compressed[library.coding, default: 0] += 1
    CompressibleResponse.announce(library.coding, in: &head)
  }

  deinit { close() }

  func encode(_ body: inout [UInt8]) { if !body.isEmpty { body = compress(body, isLast: false) } }

  func endResponse(trailers: inout HeaderBlock?) -> [UInt8] { compress([], isLast: true) }

  /// Frees the encoder at once, since the client's connection may lie idle for long.
  func close() {
    if encoder.take() != nil { budget.release(reserved) }
  }

  private func compress(_ bytes: [UInt8], isLast: Bool) -> [UInt8] {
    guard let encoder else { return [] }
    var output: [UInt8] = []
    hasFailed = !bytes.withUnsafeBytes { encoder.encode($0, isLast: isLast, to: &output) }
    if hasFailed || isLast { close() }
    return output
  }
}
