import Inspection
import MeshObjects
import Problems
import Traffic
import Transport
import Trials

/// A query for a node's traffic. Parts that are not wanted cost nothing.
public struct TrafficQuestion: Sendable, Codable {
  /// The `namesVersion` that the asker already has of this node.
  public var knownNames: UInt64?
  /// Whether to return the call counts of the last seconds and minutes.
  public var recent = false
  /// Workloads whose received requests are wanted, as `namespace/name`.
  public var workloads: [String] = []
  /// Asks for the last 15 minutes of a service, by its id; an empty id stands for the whole mesh.
  public var history: String?
  /// The rules for calls to a service, by its id.
  public var rules: String?
  /// The number of the node's events that the caller has already.
  public var knownEvents: UInt64?
  public var certificates = false
  public var release: ReleaseQuestion?
  /// Asks for the recent refusals, which also come with `recent`.
  public var refusals: Bool?
  public var trial: TrialQuestion?
  var breakdown: BreakdownQuestion?
  /// Asks for the records of the requests with these ids.
  var requestIDs: [String]?

  public init() {}
}

public struct TrafficReport: Sendable, Codable {
  /// A number that changes whenever `names` do.
  public var namesVersion: UInt64?
  /// The calls that `recent` refers to by index; nil if the asker already knows them.
  public var names: [ServiceCall?]?
  /// `RecentCalls`, packed.
  public var recent: [UInt8]?
  /// Requests that reached workloads of this node.
  public var received: [ReceivedRequests]?
  public var ejected: [MeshHealth.Facts.EjectedEndpoint]?
  public var missing: [MeshHealth.Facts.MissingDestination]?
  public var stranded: [MeshHealth.Facts.StrandedSubset]?
  public var refusals: [RecentRefusal]?
  public var trial: TrialAnswer?
  public var codedProblems: [Problem]?
  /// The ids of the services whose last workload on the reporting node stopped recently.
  public var stoppedServices: [String]?
  public var suspects: Suspects?
  /// `CallBreakdown`, packed.
  public var breakdown: [UInt8]?
  /// Some requests that failed or were slow at the services of `BreakdownQuestion.sampled`.
  public var sample: [SampledRequest]?
  /// The records for `TrafficQuestion.requestIDs`.
  public var requests: [PastRequest]?
  /// The ids of the services whose workloads have no port, and have crashed repeatedly.
  public var crashing: [String]?
  /// The workloads that have failed their health checks repeatedly, as `namespace/name`.
  public var flapping: [String]?
  /// The running nodes whose proxies the reporting node cannot reach.
  public var unreached: [String]?
  /// The nodes that recently became reachable again, each with the milliseconds since then.
  public var returned: [String: UInt64]?
  /// The node's wall clock, in milliseconds since 1970.
  public var time: UInt64?
  /// Two packed series: the calls to a service and from it, or for the whole mesh the gateways' calls and all calls.
  public var history: [[UInt8]]?
  /// When the process that reports `history` began to count, in milliseconds since 1970.
  public var historyBegan: UInt64?
  /// The value that the asker sends as `knownEvents` next time.
  public var eventsVersion: UInt64?
  /// The events that the caller does not have yet.
  public var events: [ClusterEvent]?
  public var certificates: [CertificateSpan]?
  public var release: ReleaseReport?
  /// The rules for calls to the service; nil if no workload of the node calls it.
  public var rules: [ServiceRule]?

  public init() {}
}

/// A query for all that a node has kept of the calls to some services.
struct BreakdownQuestion: Sendable, Codable {
  /// The service ids, in order of priority.
  var services: [String]
  var nodeCount: Int
  /// The services of which a sample of bad requests is wanted too.
  var sampled: [String]?

  /// The most requests that are followed for one evaluation. All nodes get their ids, so a large cluster follows fewer.
  var sampleMax: Int { min(512, max(16, 4_096 / max(1, nodeCount))) }
}

/// Requests that reached a workload in the last seconds.
public struct ReceivedRequests: Sendable, Codable {
  /// The workload, as `namespace/name`.
  public var workload: String
  public var rate: Double
  public var failedShare: Double
  /// The 99th percentile of the durations, in milliseconds; nil without requests.
  public var p99: Double?
}

/// A certificate's validity period, in seconds since 1970.
public struct CertificateSpan: Hashable, Sendable, Codable {
  public var name: String
  public var kind: String
  public var from: Int64
  public var to: Int64

  public init(name: String, kind: String, from: Int64, to: Int64) {
    self.name = name
    self.kind = kind
    self.from = from
    self.to = to
  }
}

/// A query for one node's counts of one release.
public struct ReleaseQuestion: Sendable, Codable {
  var service: ObjectKey
  /// Identifies the release by its `Release.began`.
  var began: UInt64
  /// The last time step that the caller already has.
  var after: UInt64

  package init(service: ObjectKey, began: UInt64, after: UInt64) {
    self.service = service
    self.began = began
    self.after = after
  }
}

extension TrafficReport: CheckedValue {
  package var isWithinLimits: Bool {
    let numbers = (received ?? []).flatMap { one -> [Double] in [one.rate, one.failedShare, one.p99 ?? 0] }
    let records: [PastRequest] = requests ?? []
    let areRequestsSound: Bool = records.count <= PastRequestLimits.outlinesMax && records.allSatisfy(\.isWithinLimits)
    return numbers.allSatisfy { $0.isFinite && $0 >= 0 } && areRequestsSound
      && (events ?? []).allSatisfy { RemoteValueLimits.milliseconds.contains(Int(clamping: $0.time)) }
  }
}
