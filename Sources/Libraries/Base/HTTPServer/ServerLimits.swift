/// Bounds of the servers that a node runs for tools and local programs.
enum ServerLimits {
  /// Open connections of a server at a TCP port.
  static let connectionsMax = 1_024
  /// The admin socket's connection limit. Each of 1,000 workloads holds one, and may open another to deregister.
  static let socketConnectionsMax = 2_048
  /// The per-user connection limit on a world-accessible socket: two for each workload a user may be granted, plus spares.
  static let connectionsPerUserMax = 256
  /// Connections of one address, or one user of a Unix socket, that have sent no whole request yet: a controller that starts opens a
  /// hundred at once.
  static let waitingPerSourceMax = 256
  /// Bytes of a body that are read from a TLS client without a trusted certificate, so that it can be told why it is refused.
  static let unverifiedBodyBytesMax = 64 << 10
  /// The timeout for receiving a whole request, and for the client to read each part of a response.
  static let requestTimeout: Duration = .seconds(30)
  /// Bytes waiting to be read by a client; a slower one is closed.
  static let outputBytesMax = 256 << 20

  /// Connections to the Workload API: two of each workload and some to spare. One user of the host gets at most half.
  static let grpcConnectionsMax = 1_024
  static let grpcConnectionsPerUserMax = 512
  /// Bytes of a request to the Workload API: most are empty, and tokens have a few KiB.
  static let grpcRequestBytesMax = 64 << 10
  /// The most bytes buffered for a gRPC client that is not reading. The CA bundle of 1,000 nodes is 600 KiB.
  static let grpcOutputBytesMax = 8 << 20
}
