import HTTPCodec
import Primitives
import SnapshotModel

/// The rules for the head of a response that may be compressed.
public enum CompressibleResponse {
  private static let contentEncoding = HeaderName("content-encoding")
  private static let contentRange = HeaderName("content-range")
  private static let cacheControl = HeaderName("cache-control")
  private static let entityTag = HeaderName("etag")
  private static let vary = HeaderName("vary")
  /// Headers that describe the uncompressed bytes, and so become invalid.
  private static let outdated = ["accept-ranges", "content-md5", "content-digest", "repr-digest", "digest"].compactMap {
    HeaderName($0)
  }

  /// The compressors that would compress this representation for a client that accepts them.
  public static func compressors(for head: ResponseHead, among offered: [Compressor]) -> [Compressor] {
    let headers = head.headers
    guard head.status >= 200, head.status != 204, head.status != 206, !has(contentEncoding, headers),
      !has(contentRange, headers), !elements(of: cacheControl, headers).contains("no-transform")
    else { return [] }
    let type = headers.value(.contentType).map { AcceptEncoding.token(headers.copy($0).prefix { $0 != UInt8(ascii: ";") }) }
    // Do not compress event streams or gRPC, whose clients read message by message.
    if let type, type == "text/event-stream" || type.hasPrefix("application/grpc") { return [] }
    let length = head.status == 304 ? nil : headers.value(.contentLength).flatMap { UInt64(headers.text($0)) }
    return offered.filter { compressor in
      let suitsType = type.map(compressor.contentTypes.contains) ?? (!compressor.needsContentType || head.status == 304)
      guard suitsType, (length ?? .max) >= compressor.minimumBytes else { return false }
      if compressor.sparedStatuses.contains(head.status) { return false }
      return !(compressor.sparesResponsesWithETag && has(entityTag, headers))
    }
  }

  /// Tells caches that other clients may get another coding.
  public static func addVary(to headers: inout HeaderBlock) {
    let named = elements(of: vary, headers)
    guard let vary, !named.contains("accept-encoding"), !named.contains("*") else { return }
    headers.set(vary, headers.joined(vary) + Array((named.isEmpty ? "Accept-Encoding" : ", Accept-Encoding").utf8))
  }

  /// Weakens the ETag: a strong one promises identical bytes, and a weak one still allows revalidation (RFC 9110 8.8.1).
  public static func weakenETag(in headers: inout HeaderBlock) {
    guard let entityTag, let tag = headers.value(entityTag).map(headers.copy), !tag.starts(with: "W/".utf8) else { return }
    headers.set(entityTag, Array("W/".utf8) + tag)
  }

  public static func announce(_ coding: String, in head: inout ResponseHead) {
    if let contentEncoding { head.headers.add(contentEncoding, coding) }
    for name in outdated { head.headers.remove(name) }
    weakenETag(in: &head.headers)
    head.reframe(length: nil)
  }

  private static func has(_ name: HeaderName?, _ headers: HeaderBlock) -> Bool { name.flatMap { headers.value($0) } != nil }

  private static func elements(of name: HeaderName?, _ headers: HeaderBlock) -> [String] {
    guard let name else { return [] }
    return headers.joined(name).split(separator: UInt8(ascii: ",")).map(AcceptEncoding.token)
  }
}
