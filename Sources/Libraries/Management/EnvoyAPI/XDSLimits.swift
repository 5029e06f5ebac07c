/// Bounds of the xDS server.
enum XDSLimits {
  /// gRPC opens a connection per target, so 1,000 workloads need several thousand. One local user may take half.
  static let connectionsMax = 8_192
  static let connectionsPerUserMax = 4_096
  /// The most xDS streams per workload. Each keeps a list of the resources sent on it.
  static let streamsPerWorkloadMax = 2_048
  /// gRPC's default limit. Envoy's node description takes 61 KB, and 10,000 resource names take 700 KB.
  static let requestBytesMax = 4 << 20
  /// The most bytes buffered for a slow client. The clusters and routes of 10,000 services take 20 MB.
  static let outputBytesMax = 64 << 20
  /// The most resource names per type that a stream may subscribe to: five for each of 10,000 services.
  static let namesMax = 50_000
  /// The longest resource name. It may contain a host name (253 bytes) and a subset name (63).
  static let nameBytesMax = 1_024
  /// Fields of one message: a delta request lists each name twice.
  static let fieldsMax = 3 * namesMax
  /// Characters that are kept of a client's id, and of its reason for a rejection.
  static let textMax = 1_000
  /// The RE2 program size limit for Envoy, as in Istio. Envoy's default of 100 rejects ordinary expressions.
  static let regexProgramMax = 32_768
  /// Envoy's downstream connection limit, without which it warns. The value is the usual hard limit of open files.
  static let envoyConnectionsMax = 1 << 20
  /// Bytes of a direct response in Envoy, whose default is 4 KiB (Istio's value).
  static let directResponseBytesMax = 1 << 20
}
