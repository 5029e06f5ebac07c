/// Bounds of one request to a server outside the mesh, each with its unit and reason.
public enum ClientLimits {
  /// For name, connections, handshakes, redirects and answer together, where the caller names no other (Istio, `remoteTimeout`).
  public static let time: Duration = .seconds(10)
  /// Bytes of an answer besides its body: heads, interim ones included, and framing. As many again as the body may have are let
  /// pass, since a body in small chunks takes twice its length.
  static let overheadBytesMax = 128 * 1024
  /// How long a request through a proxy waits for the server's addresses, which only the `AddressRule` needs.
  static let lookUpBesideProxy: Duration = .seconds(1)
  /// Characters of an error's reason, which may hold words of the server.
  static let reasonBytesMax = 300
  /// Bytes read at a time.
  static let readBytes = 16 * 1024
}
