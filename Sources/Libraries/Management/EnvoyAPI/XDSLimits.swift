/// Bounds of the xDS server.
enum XDSLimits {
  /// gRPC opens a connection for each target, so that 1,000 workloads have several thousands. One user of the host gets half.
  static let connectionsMax = 8_192
  static let connectionsPerUserMax = 4_096
  /// Discovery streams of one workload: each keeps a list of the resources that it has.
  static let streamsPerWorkloadMax = 2_048
  /// gRPC's own default. Envoy describes itself in 61 KB, and 10,000 resource names have 700 KB.
  static let requestBytesMax = 4 << 20
  /// Bytes that wait for a client which does not read: the clusters and routes of 10,000 services have 20 MB.
  static let outputBytesMax = 64 << 20
  /// Names that a stream subscribes to, of one type: five for each of 10,000 services.
  static let namesMax = 50_000
  /// A host name has 253 bytes, a subset 63.
  static let nameBytesMax = 1_024
  /// Fields of one message: a delta request lists each name twice.
  static let fieldsMax = 3 * namesMax
  /// Characters that are kept of a client's id, and of its reason for a rejection.
  static let textMax = 1_000
  /// Instructions of a regular expression in Envoy, whose default of 100 rejects ordinary ones (Istio's value).
  static let regexProgramMax = 32_768
  /// Client connections of an Envoy, which warns without a limit: the usual hard limit of open files.
  static let envoyConnectionsMax = 1 << 20
  /// Bytes of a direct response in Envoy, whose default is 4 KiB (Istio's value).
  static let directResponseBytesMax = 1 << 20
}
