import Networking
import Primitives
import SnapshotModel
import Telemetry

/// Records which client called which workload or gateway. `mesh-node policy` makes policies of the record.
struct CallRecorder {
  let worker: Worker

  /// Writes down a request to a workload of this node, or to a gateway.
  ///
  /// - Parameters:
  ///   - source: the caller's address, if it calls a workload and has no identity.
  ///   - bytes: the request's head. `method`, `path` and `host` are ranges in it.
  func note(
    _ entrance: CallRecord.Entrance, from source: PlainSources.Address = .zero, isRefused: Bool, _ bytes: [UInt8],
    method: Range<Int>, path: Range<Int>, host: Range<Int>
  ) {
    guard worker.state.options.recordsCalls else { return }
    worker.telemetry.calls.note(
      entrance, from: source, isRefused: isRefused, at: worker.loop.now, method: bytes.span.extracting(method),
      path: bytes.span.extracting(path),
      host: bytes.span.extracting(host))
  }

  /// Records an opaque connection.
  func note(connection entrance: CallRecord.Entrance, from source: PlainSources.Address = .zero, isRefused: Bool) {
    note(entrance, from: source, isRefused: isRefused, [], method: 0..<0, path: 0..<0, host: 0..<0)
  }

  /// A copy of the call record, in which each open TCP connection from a caller without an identity is dated now. A connection
  /// is recorded only once, so a long-lived one would otherwise look like a call of the past.
  var withOpenConnections: CallRecord {
    var record = worker.telemetry.calls
    guard worker.state.options.recordsCalls else { return record }
    let noBytes: [UInt8] = []
    for case let forwarding as TCPForwarding in worker.connections.all where !forwarding.carriesHTTP {
      guard forwarding.phase == .relaying, let inbound = forwarding.inboundAdmission, let hop = forwarding.workloadHop,
        !hop.isSecure
      else { continue }
      let entrance = CallRecord.Entrance(worker.telemetry.flow(hop, forwarding.state), port: inbound.target.port, .tcp)
      record.note(
        entrance, from: forwarding.caller.plainSource, isRefused: false, isNew: false, at: worker.loop.now,
        method: noBytes.span, path: noBytes.span, host: noBytes.span)
    }
    return record
  }

  /// Builds the call record key for a gateway's client, which has no mesh identity.
  func entrance(
    at gateway: Int, from caller: DownstreamConnectionInfo, _ requestProtocol: RequestProtocol, _ state: ServingState
  ) -> CallRecord.Entrance {
    var hop = Hop(reporter: .destination, isSecure: false)
    hop.destination = state.snapshot.localWorkloads[state.snapshot.gateways[gateway].localWorkload].workload
    let port = caller.localAddress.port ?? state.snapshot.gateways[gateway].port
    return CallRecord.Entrance(worker.telemetry.flow(hop, state), port: port, requestProtocol, isGateway: true)
  }
}

extension MeshSnapshot {
  /// The Gateways whose listener a client has called.
  fileprivate func gateways(called call: RecordedCall) -> [String] {
    let listeners = gateways.filter { gateway in
      guard gateway.port == call.port, localWorkloads.indices.contains(gateway.localWorkload) else { return false }
      let facts = workloads[localWorkloads[gateway.localWorkload].workload]
      return facts.name == call.workload && facts.namespace == call.namespace
    }
    return Set(listeners.flatMap(\.gateways)).sorted()
  }
}

extension CallReport {
  /// Merges the records of all workers, and that of the node's previous process. The report is bounded: calls beyond the limit
  /// count as missed, and once the limit on source addresses is reached, further calls are listed without theirs.
  init(
    of workers: [(calls: CallRecord, flows: [FlowLabels])], after earlier: CallReport, now: Instant, milliseconds: UInt64,
    _ serving: ServingState?
  ) {
    let reports = workers.map { worker in
      worker.calls.report(worker.flows, now: now, milliseconds: milliseconds) { sourceAddress in
        "\(IPAddress.v6(high: sourceAddress.x, low: sourceAddress.y).unmapped)"
      }
    }
    var all = RecordedCall.merged(reports.flatMap(\.calls))
    if let snapshot = serving?.snapshot {
      for index in all.indices where all[index].isGateway { all[index].gateways = snapshot.gateways(called: all[index]) }
    }
    let isOff = serving?.options.recordsCalls == false
    if !isOff, !earlier.calls.isEmpty { all = RecordedCall.merged(all + earlier.calls) }
    var shown = Array(all.prefix(TelemetryLimits.reportedCallsMax))
    var sourcesLeft = TelemetryLimits.reportedSourcesMax
    for index in shown.indices {
      sourcesLeft -= shown[index].sources?.count ?? 0
      if sourcesLeft < 0 { shown[index].sources = nil }
    }
    let unlistedCalls = all.dropFirst(shown.count).reduce(0) { $0 &+ $1.count }
    let missedCalls = reports.reduce(unlistedCalls &+ earlier.missed) { $0 &+ $1.missed }
    self.init(since: earlier.since, calls: shown, missed: missedCalls, isOff: isOff)
  }
}
