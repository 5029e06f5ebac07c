import HTTPCodec
import Primitives
import SnapshotModel
import Traffic

/// A patched connection manager's checks and changes of a parsed request head. They run before any policy sees the request.
struct HeadRules {
  let manager: ConnectionManager
  /// Whether another listener has already accepted the request, so that only explicitly patched limits apply.
  let isSecondHop: Bool

  /// Returns the response for a request that is refused.
  func apply(to head: inout RequestHead, isGRPC: Bool) -> ProxyReply? {
    if let error = excess(of: head) ?? dropUnderscores(in: &head) { return ProxyReply(error) }
    if let via = manager.patches.via { head.headers.append(element: via, to: Names.via) }
    return normalisePath(of: &head, isGRPC: isGRPC)
  }

  private func excess(of head: RequestHead) -> MessageError? {
    let usual = isSecondHop ? nil : MessageLimits()
    if let limit = manager.patches.headBytes ?? usual?.headBytes, head.headers.decodedBytes + head.target.count > limit {
      return MessageError(.headTooLarge, status: 431)
    }
    if let limit = manager.patches.headerCount ?? usual?.fields, head.headers.fields.count(where: { !$0.isRemoved }) > limit {
      return MessageError(.tooManyFields, status: 431)
    }
    return nil
  }

  private func dropUnderscores(in head: inout RequestHead) -> MessageError? {
    guard let action = manager.patches.underscores, action != .allow else { return nil }
    var hasSome = false
    head.headers.removeAll { _, name in
      let isFound = name.indices.contains { name[$0] == UInt8(ascii: "_") }
      hasSome = hasSome || isFound
      return isFound
    }
    return hasSome && action == .reject ? MessageError(.underscoreInName) : nil
  }

  /// Applies the patched rules for escaped slashes, dot segments and repeated slashes. Returns a refusal or a redirect if the
  /// request cannot go on.
  private func normalisePath(of head: inout RequestHead, isGRPC: Bool) -> ProxyReply? {
    let action = manager.patches.escapedSlashes
    guard action != .keep || manager.patches.normalizesPath || manager.patches.mergesSlashes,
      case let written = head.headers.copy(head.path), written.first == UInt8(ascii: "/")
    else { return nil }
    let refusal = ProxyReply(LocalReply(status: 400, body: "", flags: [], details: "path_normalization_failed"))
    var path = action == .keep ? written : PathNormalization.unescapingSlashes(written)
    let hasEscapedSlash = path != written
    if hasEscapedSlash, action == .reject || (action == .redirect && isGRPC) { return refusal }
    do throws(MessageError) {
      // Slashes that were escaped may have made new dot segments.
      let mode: PathNormalization = manager.patches.mergesSlashes ? .mergeSlashes : .base
      path = try mode.canonical(path.span) ?? path
    } catch { return refusal }
    if path != written, !head.setTarget(path: path, query: head.query.map(head.headers.copy)) { return refusal }
    guard hasEscapedSlash, action == .redirect else { return nil }
    var redirect = ProxyReply(LocalReply(status: 307, body: "", flags: [], details: "path_normalization_failed"))
    // Collapse leading slashes, because redirecting to `//host` would be an open redirect.
    let location = [UInt8(ascii: "/")] + head.headers.copy(head.target).drop { $0 == UInt8(ascii: "/") }
    redirect.fields.append((Names.location, location))
    return redirect
  }

  /// Removes the port from the authority, if a patch asks for that.
  ///
  /// - Parameter port: the listener's port. Unless the patch strips any port, only this one is removed.
  func stripPort(from head: inout RequestHead, at port: UInt16?) {
    guard let mode = manager.patches.strippedPort, head.port != nil, mode == .any || head.port == port else { return }
    head.setAuthority(head.headers.copy(head.host))
  }
}

extension HeaderBlock {
  /// Adds one element to a list.
  mutating func append(element: [UInt8], to name: HeaderName) {
    let said = joined(name.known)
    set(name, said.isEmpty ? element : said + Array(", ".utf8) + element)
  }
}
