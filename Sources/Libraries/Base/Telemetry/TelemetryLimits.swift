import Primitives

/// Limits of telemetry. Beyond a limit detail is lost, never a request.
public enum TelemetryLimits {
  /// Label combinations of source, destination and service one worker tells apart; later ones count as `other`.
  /// 20,000 flows × about 0.6 kB of cells bound a worker's request metrics to some 12 MB.
  public static let flowsMax = 20_000
  /// Series (flow × response code × flags × protocol) one worker tells apart; later ones count as `other`.
  public static let requestSeriesMax = 40_000
  /// The most combinations of flow, endpoint, route, path and result that a worker tracks per 10 s, at 200 bytes each.
  static let ledgerWaysMax: Int = 8_192
  /// The most failing paths counted separately per service. If more fail, the fault is not specific to a path.
  static let failingPathsMax: Int = 8
  /// The paths that a proxy thread remembers as successful, at 8 bytes each. It keeps up to as many older ones.
  static let succeededPathsMax: Int = 1_024
  static let failingPathMemory: Duration = .seconds(300)
  /// Values of a flow's labels that depend on the request (Telemetry API, `tagOverrides`), which one worker tells apart; later ones
  /// count as `other`. Methods and codes are few; paths and hosts are chosen by clients.
  public static let tagValuesMax = 500
  /// The most bytes in a label value from `tagOverrides`. Longer values are truncated.
  public static let tagValueBytesMax = 256
  /// Series of HTTP with exponential buckets on one worker: each takes about 1 kB.
  static let nativeSeriesMax = 10_000
  /// The most exemplars per worker: the latest traced request of each histogram bucket, at about 64 bytes each.
  static let exemplarsMax = 10_000
  /// Distinct service names taken from a client's Host header (passthrough traffic) one worker tells apart.
  public static let unregisteredServicesMax = 100
  /// The most dry-run policies, and workloads and ports with such policies, that one worker counts separately, at about 200 bytes
  /// each. This exceeds what a host needs while policies are being tested.
  public static let dryRunPoliciesMax = 10_000
  /// Bytes of one label value in the exposition; the rest is cut off. A SPIFFE id has at most 2,048.
  public static let labelValueBytesMax = 2_048
  /// The most labels on a sample scraped from an application. About a dozen is typical.
  static let applicationLabelsMax = 64
  /// The most series of one application. Each gets four more labels, so a page of short lines would grow tenfold.
  static let applicationSeriesMax: Int = 200_000
  /// Bytes of one client-supplied value in an access-log line before escaping; the rest is cut off.
  public static let accessLogFieldBytesMax = 4_096
  /// Bytes of an access-log format string.
  public static let accessLogFormatBytesMax = 8_192
  /// The most invalid or unsupported operators that are reported for one format.
  static let formatProblemsMax = 32
  /// Bytes of a field's name in an operator.
  public static let fieldNameBytesMax = 256
  /// Operators that one `COALESCE` tries in turn.
  public static let coalescedOperatorsMax = 16
  /// Limits on a command operator's JSON argument. `COALESCE` nests three levels deep and has few values.
  static let argument = JSONValue.Limits(bytes: 4_096, depth: 4, values: 256)

  /// Limits on an expression's bytes, operators and values, and nesting depth. A readable filter needs a tenth of each, and it is
  /// evaluated for every request.
  public static let expressionBytesMax = 4_096
  static let expressionTermsMax = 256
  static let expressionDepthMax = 32

  // Limits of `CallRecord`, which uses about 2 MB on a worker with very diverse calls, and almost nothing otherwise. Calls beyond
  // a limit are recorded more coarsely, so policies generated from the record become broader, never too narrow.

  /// The most distinct calls that one worker records: more than the combined APIs of all applications on a host.
  static let callsMax = 4_096
  /// The most pairs of caller and destination port. Each pair also has a catch-all entry for overflow.
  static let callEntrancesMax = 4_096
  /// The most unauthenticated source addresses tracked per port: one bit each in a 32-bit mask, plus one for the rest.
  static let plainSourcesOfEntranceMax = 31
  /// The most unauthenticated source addresses that one worker tracks across all ports.
  static let plainSourcesMax = 4_096
  /// The most unauthenticated source addresses in a node's report, at up to 64 bytes each.
  public static let reportedSourcesMax = 8_192
  /// The most distinct segments under one path prefix. More than this indicates variables, such as users or ids.
  static let callSiblingsMax = 64
  /// The most combinations of method and host recorded per path, since scanners send arbitrary values for both.
  static let callsOfPathMax = 32
  /// The most path segments that are recorded. Paths that differ only after that are counted together.
  static let callSegmentsMax = 8
  /// The most bytes in a literal path segment, and in a host.
  static let callSegmentBytesMax = 40
  static let callHostBytesMax = 100
  /// The most calls in a node's report, at up to 700 bytes each. One remote call carries 4 MB.
  public static let reportedCallsMax = 4_096

  /// Combinations of caller, service and reason whose refusals a node tells apart; later ones count as `other`. Each is a series.
  static let refusedCallsMax = 1_000
  /// From this count on, external addresses and hosts become `other`, so that a scanner cannot crowd out workloads.
  static let refusedOutsidersMax = 200
  /// Bytes of a refusal's detail, and of a host that a client has asked for.
  public static let refusalTextBytesMax = 160

  // Limits of exports to receivers of spans and log records.

  /// Bytes of one text that a client may have sent, such as `user-agent`; the rest is cut off.
  static let exportedTextBytesMax = 4_096
  /// The batch size that triggers an immediate export: about 150 spans. Collectors accept 4 MiB (gRPC's default).
  public static let exportBatchBytes = 128 * 1024
  /// Bytes at which a node's metrics are split into another request: some 1,000 series of Istio's.
  public static let metricsRequestBytes = 1 << 20
  /// Bytes that wait on one worker for all receivers together; beyond it the oldest are dropped. With every request traced, a busy
  /// worker fills it in half a second, an ordinary one in minutes.
  public static let exportBytesMax = 16 << 20
  /// The most batches in flight to one receiver, so that high latency does not hold up the rest.
  static let exportsAtOnce = 4
  /// The delay between two attempts while a receiver accepts nothing.
  static let exportBackoff = Backoff(from: .seconds(1), upTo: .seconds(30))
}
