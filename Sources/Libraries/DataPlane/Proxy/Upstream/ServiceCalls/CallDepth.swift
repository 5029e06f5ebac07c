import HTTPCodec

/// The nesting depth of the proxy's calls to authorizers and rate limit services. It travels in a header, because those services
/// may be on different nodes. A client that forges the header only lowers its own limit.
struct CallDepth {
  private let count: Int
  private static let name = HeaderName("x-mesh-call-depth")

  /// The depth for a call made on behalf of this request. `head` is nil for a TCP connection.
  init(about head: RequestHead?) {
    guard let head, let name = Self.name, let value = head.headers.value(name) else {
      count = 1
      return
    }
    count = Int(UInt8(head.headers.text(value)) ?? 0) + 1
  }

  var isExceeded: Bool { count > ProxyLimits.serviceCallDepthMax }

  func write(to head: inout RequestHead) {
    if let name = Self.name { head.headers.set(name, Array(String(count).utf8)) }
  }

  /// Removes the depth header for a server outside the mesh, which has no proxy to read it.
  static func remove(from head: inout RequestHead) {
    if let name { head.headers.remove(name) }
  }
}
