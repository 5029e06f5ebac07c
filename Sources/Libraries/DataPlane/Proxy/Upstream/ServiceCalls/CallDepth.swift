import HTTPCodec

/// How many calls of the mesh to authorizers and rate-limit services a request lies inside. It travels in a header, since the services
/// that ask each other may be on different nodes. A client that sends the header only shortens its own chain.
struct CallDepth {
  private let count: Int
  private static let name = HeaderName("x-mesh-call-depth")

  /// The depth of a call that is made about this request; nil is an opaque connection.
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

  /// For a server outside the mesh, which has no proxy that would read it.
  static func remove(from head: inout RequestHead) {
    if let name { head.headers.remove(name) }
  }
}
