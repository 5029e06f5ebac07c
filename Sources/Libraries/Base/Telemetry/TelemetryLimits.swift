import Primitives

/// Limits of telemetry. Beyond a limit detail is lost, never a request.
public enum TelemetryLimits {
  /// Label combinations of source, destination and service one worker tells apart; later ones count as `other`.
  /// 20,000 flows × about 0.6 kB of cells bound a worker's request metrics to some 12 MB.
  public static let flowsMax = 20_000
  /// Series (flow × response code × flags × protocol) one worker tells apart; later ones count as `other`.
  public static let requestSeriesMax = 40_000
  /// Combinations of flow, endpoint, route, path and result that one worker tells apart within 10 s, at 200 bytes each.
  static let ledgerWaysMax: Int = 8_192
  /// Failing paths of one service that are counted apart. With more, the fault is not one of a path.
  static let failingPathsMax: Int = 8
  static let failingPathMemory: Duration = .seconds(300)
  /// Values of a flow's labels that depend on the request (Telemetry API, `tagOverrides`), which one worker tells apart; later ones
  /// count as `other`. Methods and codes are few; paths and hosts are chosen by clients.
  public static let tagValuesMax = 500
  /// Bytes of such a value; the rest is cut off.
  public static let tagValueBytesMax = 256
  /// Series of HTTP with exponential buckets on one worker: each takes about 1 kB.
  static let nativeSeriesMax = 10_000
  /// Traced requests that one worker remembers, the last of each bucket, in about 64 bytes each.
  static let exemplarsMax = 10_000
  /// Distinct service names taken from a client's Host header (passthrough traffic) one worker tells apart.
  public static let unregisteredServicesMax = 100
  /// Dry-run policies, and workloads and ports that have some, of which one worker counts decisions apart; each takes about 200 bytes.
  /// More than a host's workloads have while somebody tries them out.
  public static let dryRunPoliciesMax = 10_000
  /// Bytes of one label value in the exposition; the rest is cut off. A SPIFFE id has at most 2,048.
  public static let labelValueBytesMax = 2_048
  /// Labels of a sample that an application shows; Prometheus' users have a dozen.
  static let applicationLabelsMax = 64
  /// Bytes of one client-supplied value in an access-log line before escaping; the rest is cut off.
  public static let accessLogFieldBytesMax = 4_096
  /// Bytes of an access-log format string.
  public static let accessLogFormatBytesMax = 8_192
  /// Wrong operators of one format, and those without a value, that are named.
  static let formatProblemsMax = 32
  /// Bytes of a field's name in an operator.
  public static let fieldNameBytesMax = 256
  /// Operators that one `COALESCE` tries in turn.
  public static let coalescedOperatorsMax = 16
  /// An operator's argument in JSON: `COALESCE` nests 3 deep, and lists few.
  static let argument = JSONValue.Limits(bytes: 4_096, depth: 4, values: 256)

  /// Bytes of an expression over attributes, operators and values in it, and how deep they may nest: a filter that somebody can still
  /// read has a tenth of each, and every request is asked by it.
  public static let expressionBytesMax = 4_096
  static let expressionTermsMax = 256
  static let expressionDepthMax = 32

  // Limits of the record of calls. In all it takes some 2 MB of a worker that sees calls of all kinds, and next to nothing of
  // others. Calls beyond a limit are counted less finely, so that policies made of the record are wider, never too narrow.

  /// Calls that one worker tells apart: more than the whole interface of all applications of a host.
  static let callsMax = 4_096
  /// Pairs of a caller and a port that it calls, with a call each for whatever has no room.
  static let callEntrancesMax = 4_096
  /// Addresses of callers without an identity that are told apart at one port: the bits of a word, but one for all others.
  static let plainSourcesOfEntranceMax = 31
  /// The same for all ports of one worker.
  static let plainSourcesMax = 4_096
  /// Such addresses in a node's answer, at 64 bytes at most, beside its calls.
  public static let reportedSourcesMax = 8_192
  /// Segments below one part of a path: applications have fewer words in one place; users, articles and ids are more.
  static let callSiblingsMax = 64
  /// Methods and hosts of one path: scanners make up both.
  static let callsOfPathMax = 32
  /// Segments of a path; what follows is not told apart.
  static let callSegmentsMax = 8
  /// Bytes of a segment that is no value, and of a host.
  static let callSegmentBytesMax = 40
  static let callHostBytesMax = 100
  /// Calls in a node's answer, at 700 bytes at most: one remote call carries 4 MB.
  public static let reportedCallsMax = 4_096

  /// Combinations of caller, service and reason whose refusals a node tells apart; later ones count as `other`. Each is a series.
  static let refusedCallsMax = 1_000
  /// From so many on, addresses and hosts outside the mesh count as `other`: a scanner must not take the room of workloads.
  static let refusedOutsidersMax = 200
  /// Bytes of a refusal's detail, and of a host that a client has asked for.
  public static let refusalTextBytesMax = 160

  // Limits of exports to receivers of spans and log records.

  /// Bytes of one text that a client may have sent, such as `user-agent`; the rest is cut off.
  static let exportedTextBytesMax = 4_096
  /// Bytes of a batch that is sent without waiting for more: some 150 spans. Receivers take 4 MiB (gRPC's default).
  public static let exportBatchBytes = 128 * 1024
  /// Bytes at which a node's metrics are split into another request: some 1,000 series of Istio's.
  public static let metricsRequestBytes = 1 << 20
  /// Bytes that wait on one worker for all receivers together; beyond it the oldest are dropped. With every request traced, a busy
  /// worker fills it in half a second, an ordinary one in minutes.
  public static let exportBytesMax = 16 << 20
  /// Batches under way to one receiver, so that a far one does not hold up the rest.
  static let exportsAtOnce = 4
  /// The delay between two attempts while a receiver accepts nothing.
  static let exportBackoff = Backoff(from: .seconds(1), upTo: .seconds(30))
}
