/// Bounds of the admin socket, and of the small servers beside it.
enum AdminLimits {
  /// Open connections of a server at a TCP port.
  static let connectionsMax = 1_024
  /// Open connections of the admin socket: each of 1,000 workloads keeps one, and may open another to withdraw.
  static let socketConnectionsMax = 2_048
  /// Connections of one address, or one user of a Unix socket, that have sent no whole request yet: a controller that starts opens a
  /// hundred at once.
  static let waitingPerSourceMax = 256
  /// Bytes of a request body on the admin socket: what `apply` accepts in one change, as JSON.
  static let bodyBytesMax = 24 << 20
  /// Bytes of a body that are read from a TLS client without a trusted certificate, so that it can be told why it is refused.
  static let unverifiedBodyBytesMax = 64 << 10
  /// A request that has not arrived whole by then is closed, and so is a client that takes as long for one part of a page.
  static let requestTimeout: Duration = .seconds(30)
  /// Bytes waiting to be read by a client; a slower one is closed.
  static let outputBytesMax = 256 << 20
  /// A longer page of metrics, from some 130 series on, is written while it is sent.
  static let wholePageBytesMax = 8 << 20
  /// Of such a page: a part stays in the processor's cache until the kernel has it.
  static let pagePartBytes = 512 << 10
  /// Objects that one task writes of an export.
  static let exportedAtOnce = 1_000
  /// Endpoints of a service that `describe` names; of the others it says how many there are.
  static let endpointsShownMax = 40
  /// Authorities of one Gateway for its clients that `certificates` lists: an operator has a few, a bundle of a system some 150.
  static let clientAuthoritiesShownMax = 20
  /// Bytes of the kernel's list of listening sockets that are read: some 100,000 of them, with 150 bytes each.
  static let socketListBytesMax = 16 << 20
}
