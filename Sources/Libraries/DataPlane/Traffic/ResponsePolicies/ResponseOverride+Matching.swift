import HTTPCodec
import Primitives
import SnapshotModel
import Telemetry

extension GatewayListener {
  /// - Parameter host: the host that the client has asked for, before any rewrite.
  public func responsePolicy(on route: RouteReference?, host: [UInt8], after refuser: Refuser? = nil) -> ResponsePolicy? {
    responses?.policy(on: route.flatMap { table[$0].origin }, of: route.flatMap(gateway(of:)), host: host, after: refuser)
  }
}

extension ResponseOverride {
  /// - Parameter isLocal: the mesh has made the response, not an application.
  public func matches(_ response: ResponseHead, isLocal: Bool) -> Bool {
    guard source == .all || (source == .local) == isLocal,
      statuses.isEmpty || statuses.contains(where: { $0.contains(response.status) })
    else { return false }
    return headers.allSatisfy { condition in
      guard let name = HeaderName(bytes: condition.name), response.headers.value(name) != nil else { return false }
      let value = response.headers.joined(name)
      return condition.match.matches(value.span)
    }
  }
}

extension ErrorPage {
  /// Headers that describe the replaced body. All others stay, such as `www-authenticate`, `retry-after` and CORS headers.
  private static let outdated = [
    "content-type", "content-encoding", "content-language", "content-location", "content-range", "content-disposition",
    "content-md5", "content-digest", "repr-digest", "digest", "etag", "last-modified", "accept-ranges", "trailer",
  ].compactMap { HeaderName($0) }

  /// Rewrites a response's head for a replacement page of this length.
  public func announce(length: Int, in head: inout ResponseHead) {
    for name in Self.outdated { head.headers.remove(name) }
    if let status { head.rewrite(status: Int(status)) }
    guard head.status != 204, head.status != 304 else {
      head.headers.remove(.contentLength)
      return head.removeBody()
    }
    head.reframe(length: UInt64(length))
    if length > 0, let name = HeaderName(.contentType) { head.headers.add(name, contentType ?? "text/plain") }
  }

  /// The body with its operators substituted, capped at the maximum size of a configured page.
  ///
  /// - Parameter type: the `content-type` that is sent; the page's headers may have replaced `contentType`.
  public func text(with values: some CommandValues, sentAs type: String) -> [UInt8] {
    if body.count == 1, case .text(let fixed) = body[0] { return fixed }
    var room: Int = Self.bytesMax
    for case .text(let bytes) in body { room -= bytes.count }
    var filler = BodyValues(BodyValues.Escaping(contentType: type), room: room)
    var text: [UInt8] = []
    filler.append(body, values, missing: [UInt8(ascii: "-")], to: &text)
    return text
  }
}
