/// Bounds of one request to a server outside the mesh, each with its unit and reason.
public enum ClientLimits {
  /// The default total timeout for DNS, connecting, handshakes, redirects and the response (Istio, `remoteTimeout`).
  public static let time: Duration = .seconds(10)
  /// The limit on a response's non-body bytes: heads, including interim ones, and framing. The body limit is added to it, since
  /// small chunks can double a body's size on the wire.
  static let overheadBytesMax = 128 * 1024
  /// How long a request through a proxy waits for the server's addresses, which only the `AddressRule` needs.
  static let lookUpBesideProxy: Duration = .seconds(1)
  /// The maximum length of an error's reason, which may quote text from the server.
  static let reasonBytesMax = 300
  /// Bytes read at a time.
  static let readBytes = 16 * 1024
}
