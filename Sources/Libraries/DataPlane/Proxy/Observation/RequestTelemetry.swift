import Primitives
import SnapshotModel
import Telemetry

/// A worker's metrics, with the labels of each flow resolved once per state.
struct RequestTelemetry {
  private struct Key: Hashable {
    var reporter: UInt8
    var isSecure: Bool
    /// Indices into the snapshot; −1 for unknown.
    var source: Int32
    var destination: Int32
    var service: Int32

    /// One of 256 cache slots, from the highest bits of a multiplicative hash (Knuth, volume 3, 6.4).
    var place: Int {
      var sum = UInt32(bitPattern: source) &* 0x9E37_79B1
      sum = (sum ^ UInt32(bitPattern: destination)) &* 0x85EB_CA6B
      sum = (sum ^ UInt32(bitPattern: service) ^ UInt32(reporter) << 24) &* 0xC2B2_AE35
      return Int(sum >> 24)
    }
  }

  /// A caller with an identity and no workload here, such as one of another site.
  private struct IdentityKey: Hashable {
    let key: Key
    let identity: SPIFFEID
  }

  /// Bounds the cache, since another site controls its identities. Beyond this, flows are resolved for each call.
  private static let flowsByIdentityMax: Int = 4096

  private(set) var metrics = RequestMetrics()
  var calls: CallRecord
  var ledger = CallLedger()
  var failingPaths = FailingPaths()
  private var flows: [Key: FlowID] = [:]
  private var flowsByIdentity: [IdentityKey: FlowID] = [:]
  /// A direct-mapped cache of recent flows, which spares most requests the dictionary lookup.
  private var recent = [(key: Key, flow: FlowID)?](repeating: nil, count: 256)
  private var generation: UInt64 = 0
  /// The metric overrides of local workloads, by their index and side.
  private var overrides: [OverrideKey: ResolvedOverrides] = [:]
  /// The label expressions to evaluate per request, for the few flows that have custom labels.
  private var tags: [FlowID: [AttributeExpression]] = [:]

  private struct OverrideKey: Hashable {
    var workload: Int
    var reporter: Reporter
  }

  /// - Parameter seed: the seed for the `CallRecord`.
  init(seed: UInt64) { calls = CallRecord(seed: seed) }

  /// Clears the caches keyed by snapshot index, which a new state invalidates. The counters are kept.
  mutating func install(_ state: ServingState) {
    generation = state.generation
    flows.removeAll(keepingCapacity: true)
    flowsByIdentity = [:]
    overrides = [:]
    tags = [:]
    recent = Array(repeating: nil, count: recent.count)
  }

  /// Counts one finished request on one side. Returns the ID of its flow (the source and destination pair).
  ///
  /// - Parameter attributes: supplies the values of custom labels. It is called only if the flow has any.
  @discardableResult
  mutating func record<Attributes: CallAttributes>(
    _ hop: Hop, _ state: ServingState, _ finished: FinishedRequest, _ attributes: () -> Attributes
  ) -> FlowID {
    let flow = flow(hop, state)
    let counted = tags.isEmpty ? flow : tagged(flow, isServer: hop.reporter != .source, attributes)
    let security: ConnectionSecurity = hop.reportedSecurity
    let outcome = RequestOutcome(
      requestProtocol: finished.isGRPC ? .grpc : .http, responseCode: finished.status, grpcStatus: finished.grpcStatus,
      flags: finished.flags, security: security)
    metrics.record(
      counted, outcome, duration: finished.duration, requestBytes: finished.requestBytes, responseBytes: finished.responseBytes)
    if finished.isGRPC {
      metrics.recordMessages(counted, outcome, requests: finished.requestMessages, responses: finished.responseMessages)
    }
    if let trace = finished.traceID {
      metrics.recordTrace(
        trace, counted, outcome, duration: finished.duration, unixMilliseconds: wallClockMilliseconds())
    }
    if hop.reporter == .destination {
      count(received: hop, flow, state, finished.result, nanoseconds: finished.waitNanoseconds, at: finished.ended)
    }
    return flow
  }

  /// Records a call in the `CallLedger`, on the server side.
  mutating func count(received hop: Hop, _ state: ServingState, _ result: CallResult, nanoseconds: UInt64, at now: Instant) {
    count(received: hop, flow(hop, state), state, result, nanoseconds: nanoseconds, at: now)
  }

  @inline(__always) private mutating func count(
    received hop: Hop, _ flow: FlowID, _ state: ServingState, _ result: CallResult, nanoseconds: UInt64, at now: Instant
  ) {
    let source = hop.source
    let destination = hop.destination
    ledger.count(flow, result, nanoseconds: nanoseconds, at: now, wayKey: UInt64(truncatingIfNeeded: source ?? -1)) {
      CallPath(from: source, to: destination, state.snapshot)
    }
  }

  /// Counts a call made by the mesh itself, which has no attributes.
  @discardableResult
  mutating func record(_ hop: Hop, _ state: ServingState, _ finished: FinishedRequest) -> FlowID {
    record(hop, state, finished) { NoAttributes() }
  }

  /// Counts events of an opaque connection on one side.
  mutating func record<Attributes: CallAttributes>(
    _ hop: Hop, _ state: ServingState, _ events: TCPEvents, _ attributes: () -> Attributes
  ) {
    let security: ConnectionSecurity = hop.reportedSecurity
    let flow = flow(hop, state)
    metrics.recordTCP(
      tags.isEmpty ? flow : tagged(flow, isServer: hop.reporter != .source, attributes), flags: events.flags,
      security: security, opened: events.opened,
      closed: events.closed, sentBytes: events.sent, receivedBytes: events.received)
  }

  /// Evaluates the flow's custom labels for this call, and returns the flow that has those values.
  private mutating func tagged<Attributes: CallAttributes>(_ flow: FlowID, isServer: Bool, _ attributes: () -> Attributes)
    -> FlowID
  {
    guard let tags = tags[flow] else { return flow }
    let attributes = attributes()
    return metrics.flow(flow, tagged: tags.map { ResolvedOverrides.value($0.text(attributes, isServer: isServer)) })
  }

  /// Counts in exponential buckets from now on.
  mutating func countNativeBuckets() { metrics.countNativeBuckets() }

  mutating func flow(_ hop: Hop, _ state: ServingState) -> FlowID {
    // Bypass the index cache for a request that began under an older state, or whose host is not a known service.
    guard state.generation == generation, hop.unregisteredHost == nil else { return resolve(hop, state) }
    let key = Key(
      reporter: hop.reporter.rawValue, isSecure: hop.isSecure, source: Int32(truncatingIfNeeded: hop.source ?? -1),
      destination: Int32(truncatingIfNeeded: hop.destination ?? -1), service: Int32(truncatingIfNeeded: hop.service ?? -1))
    if hop.source == nil, let identity = hop.sourcePrincipal {
      return flow(IdentityKey(key: key, identity: identity), hop, state)
    }
    let place = key.place
    if let last = recent[place], last.key == key { return last.flow }
    let flow = flows[key] ?? resolve(hop, state)
    flows[key] = flow
    recent[place] = (key, flow)
    return flow
  }

  @inline(never) private mutating func flow(_ key: IdentityKey, _ hop: Hop, _ state: ServingState) -> FlowID {
    if let known = flowsByIdentity[key] { return known }
    let flow: FlowID = resolve(hop, state)
    if flowsByIdentity.count < Self.flowsByIdentityMax { flowsByIdentity[key] = flow }
    return flow
  }

  private mutating func resolve(_ hop: Hop, _ state: ServingState) -> FlowID {
    var labels = labels(hop, state)
    guard let overrides = overrides(hop, state) else { return metrics.flow(labels) }
    labels.changes = overrides.changes
    if overrides.isConstant { labels.tagValues = overrides.tags.map { ResolvedOverrides.value($0.constantText) } }
    let flow = metrics.flow(labels)
    if !overrides.isConstant { tags[flow] = overrides.tags }
    return flow
  }

  /// The metric overrides of the workload for which the hop is counted.
  private mutating func overrides(_ hop: Hop, _ state: ServingState) -> ResolvedOverrides? {
    let all = state.snapshot.localWorkloads
    guard let index = hop.localWorkload, all.indices.contains(index), let telemetry = all[index].telemetry else { return nil }
    guard let written = (hop.reporter == .source ? telemetry.client : telemetry.server).metrics else { return nil }
    let key = OverrideKey(workload: index, reporter: hop.reporter)
    if state.generation == generation, let known = overrides[key] { return known }
    let resolved = ResolvedOverrides(written)
    if state.generation == generation { overrides[key] = resolved }
    return resolved
  }

  private func labels(_ hop: Hop, _ state: ServingState) -> FlowLabels {
    let snapshot = state.snapshot
    var service = ServiceLabels.unknown
    if let index = hop.service, snapshot.services.indices.contains(index) {
      let found = snapshot.services[index]
      service = ServiceLabels(host: found.host, name: found.name, namespace: found.namespace)
    } else if let host = hop.unregisteredHost {
      service = ServiceLabels(host: host, name: hop.unregisteredName, namespace: "", isRegistered: false)
    }
    var source: WorkloadLabels = workload(hop.source, hop, snapshot, fallback: hop.sourcePrincipal)
    if let identity = hop.sourcePrincipal, let site = state.foreign?.site(of: identity) { source.cluster = site }
    return FlowLabels(
      reporter: hop.reporter, source: source,
      destination: workload(hop.destination, hop, snapshot, fallback: nil), service: service)
  }

  private func workload(
    _ index: WorkloadIndex?, _ hop: Hop, _ snapshot: MeshSnapshot, fallback principal: SPIFFEID?
  ) -> WorkloadLabels {
    guard let index, snapshot.workloads.indices.contains(index) else {
      guard let principal else { return .unknown }
      return WorkloadLabels(
        workload: "", namespace: principal.workload?.namespace ?? "", principal: principal.description)
    }
    let facts = snapshot.workloads[index]
    return WorkloadLabels(
      workload: facts.name, namespace: facts.namespace, principal: hop.isSecure ? facts.principal : "", app: facts.app,
      version: facts.version, canonicalService: facts.canonicalService, canonicalRevision: facts.canonicalRevision,
      cluster: facts.site?.string ?? snapshot.settings.cluster)
  }
}

private struct NoAttributes: CallAttributes {
  func value(of fact: CallFact) -> AttributeValue { .missing }
  func append(_ command: CommandOperator, to out: inout [UInt8]) {}
}

/// The overrides of a workload's metrics, with each expression once.
private struct ResolvedOverrides {
  private(set) var changes: LabelChanges
  private(set) var tags: [AttributeExpression] = []
  /// Whether all calls have the same values.
  let isConstant: Bool

  init(_ written: MetricOverrides) {
    changes = LabelChanges(disabled: written.disabled)
    var places: [AttributeExpression: Int] = [:]
    for (metric, labels) in written.labels {
      for (name, label) in labels {
        switch label {
        case .removed: changes.labels[metric, default: [:]][name] = .removed
        case .value(let expression):
          let place = places[expression] ?? tags.count
          if place == tags.count { tags.append(expression) }
          places[expression] = place
          changes.labels[metric, default: [:]][name] = .value(place)
        }
      }
    }
    isConstant = tags.allSatisfy { $0.constantText != nil }
  }

  /// A label's value; `unknown` where the call has none, as with Istio's own labels.
  static func value(_ text: String?) -> String {
    guard let text, !text.isEmpty else { return "unknown" }
    return Exposition.shown(text, bytesMax: TelemetryLimits.tagValueBytesMax)
  }
}

/// Source and destination of a call, seen from one side.
struct Hop {
  var reporter: Reporter
  /// The workload that reports this hop, as an index into the snapshot's `localWorkloads`.
  var localWorkload: Int?
  /// Identities of both ends are certain: mTLS, or both on this node.
  var isSecure: Bool
  var source: WorkloadIndex?
  /// The identity in the peer's certificate, where the workload itself is not known.
  var sourcePrincipal: SPIFFEID?
  var destination: WorkloadIndex?
  var service: Int?
  var unregisteredHost: String?
  var unregisteredName = passthrough
  static let passthrough = "PassthroughCluster"
}

/// Events of an opaque connection since its last report.
struct TCPEvents {
  var flags: ResponseFlags
  var opened: UInt64
  var closed: UInt64
  /// Bytes towards the client.
  var sent: UInt64
  /// Bytes from it.
  var received: UInt64
}

/// The numbers of a finished request that metrics count.
struct FinishedRequest {
  var status: UInt16
  var isGRPC: Bool
  var grpcStatus: UInt8?
  var flags: ResponseFlags
  var duration: Duration
  var ended: Instant
  /// On the wire, heads included.
  var requestBytes: UInt64
  var responseBytes: UInt64
  /// Counted for gRPC only.
  var requestMessages: UInt64
  var responseMessages: UInt64
  /// Set for a sampled request.
  var traceID: TraceID? = nil
  var cause: CallCause?
  /// The time to the response head. Set if the rest of the duration does not reflect on the server, as for a stream.
  var headMilliseconds: UInt64?

  var result: CallResult { CallResult(.request, status: status, grpcStatus: grpcStatus, flags: flags, cause: cause) }
  var waitNanoseconds: UInt64 { headMilliseconds.map { $0 &* 1_000_000 } ?? UInt64(max(0, duration.nanosecondsClamped)) }
}

extension Hop {
  /// Only the receiving side knows whether a call came with mutual TLS.
  @inline(__always) fileprivate var reportedSecurity: ConnectionSecurity {
    if reporter == .source { return .unknown }
    return isSecure ? .mutualTLS : .none
  }
}
