import Networking
import Primitives
import SnapshotModel
import Telemetry
import Traffic

// Records a finished TCP connection: metrics for each side that is on this node, and one access log entry.
extension TCPForwarding {
  var bytesFromClient: UInt64 { relay?.bytesFromClient ?? 0 }
  var bytesFromServer: UInt64 { relay?.bytesFromServer ?? 0 }

  /// The shorter of the reporting intervals configured for the ends on this node.
  var reportInterval: Duration {
    let ends = loggedEnds
    let client = ends.client.map {
      snapshot.localWorkloads[$0].telemetry?.client.reportingInterval ?? ProxyLimits.tcpReportInterval
    }
    let server = ends.server.map {
      snapshot.localWorkloads[$0].telemetry?.server.reportingInterval ?? ProxyLimits.tcpReportInterval
    }
    guard let client, let server else { return client ?? server ?? ProxyLimits.tcpReportInterval }
    return min(client, server)
  }

  /// Adds the bytes transferred since the last report to the metrics.
  func report() {
    let up = bytesFromClient
    let down = bytesFromServer
    count(sent: down &- reportedDown, received: up &- reportedUp)
    reportedUp = up
    reportedDown = down
  }

  /// Adds events to the metrics and the call ledger of each side on this node. An opening or an end is also shown to taps.
  /// An opening is recorded for `mesh-node policy` and the audit log, and an end counts a refusal that is still uncounted.
  func count(opened: UInt64 = 0, closed: UInt64 = 0, sent: UInt64 = 0, received: UInt64 = 0) {
    let events = TCPEvents(flags: flags, opened: opened, closed: closed, sent: sent, received: received)
    if routeInput.sourceLocal != nil {
      worker.telemetry.record(sourceHop(to: endpoint), state, events) { ConnectionAttributes(self) }
    }
    if let workloadHop { worker.telemetry.record(workloadHop, state, events) { ConnectionAttributes(self) } }
    if opened &+ closed > 0, worker.kept.isTapped { ConnectionTap(forwarding: self).tell(isEnd: closed > 0) }
    let kind: CallResult.Kind =
      if opened > 0 { .connectionOpened } else if closed > 0 { .connectionEnded } else { .connectionUsed }
    if kind != .connectionUsed || phase != .closed { ConnectionEntry(forwarding: self).count(kind) }
    if closed > 0 { countRefusal() }
    guard opened > 0 else { return }
    if let workloadHop { noteAtWorkload(workloadHop) }
    guard let pipeline else { return }
    for findings in [pipeline.gateway, pipeline.egress, pipeline.workload] { findings.trace?.record(on: worker) }
  }

  func sourceHop(to endpoint: Endpoint?) -> Hop {
    var hop = Hop(reporter: .source, isSecure: endpoint.map { $0.isLocal || $0.mesh != nil } ?? false)
    hop.localWorkload = routeInput.sourceLocal
    hop.source = routeInput.source
    hop.destination = endpoint?.workload
    switch plan {
    case .passthrough: hop.unregisteredHost = String(decoding: routeInput.request.host, as: UTF8.self)
    case .blackHole:
      hop.unregisteredHost = String(decoding: routeInput.request.host, as: UTF8.self)
      hop.unregisteredName = "BlackHoleCluster"
    case .noCluster(let name): hop.service = worker.clusterManager.intendedServices.service(ofCluster: name, in: state)
    default: hop.service = cluster?.service
    }
    return hop
  }

  func writeLog() {
    guard state.isLogging else { return }
    let duration = UInt64(max(0, (worker.loop.now - began).nanosecondsClamped) / 1_000_000)
    let spoken: LoggedProtocol = if answer == nil { .tcp } else if caller.isHTTP2 { .http2 } else { .http11 }
    let record = AccessLogRecord(
      startMilliseconds: startMilliseconds, loggedProtocol: spoken, responseCode: answer?.status ?? 0, flags: flags,
      bytesReceived: bytesFromClient, bytesSent: bytesFromServer, durationMilliseconds: duration)
    guard let logs = state.scopedLogs else { return worker.accessLogs.log(record, self) }
    worker.accessLogs.log(record, self, ConnectionAttributes(self), by: logs, of: loggedEnds, in: state)
  }

  var loggedEnds: LoggedEnds {
    var target = inboundAdmission?.target
    if case .inbound(let inbound) = routeInput.way { target = target ?? inbound }
    return LoggedEnds(client: routeInput.sourceLocal, server: target.flatMap { $0.isNew ? nil : $0.localWorkload })
  }

  /// An index into the snapshot's services.
  var calledService: Int? {
    if case .inbound(let target) = routeInput.way { target.service } else { cluster?.service }
  }
}

extension TCPForwarding: AccessLogTexts {
  func append(_ field: AccessLogText, to out: inout [UInt8]) {
    switch field {
    case .connectionTerminationDetails: out.append(contentsOf: termination.utf8)
    case .upstreamTransportFailureReason: out.append(contentsOf: transportFailure.utf8)
    case .upstreamHost: out.append(contentsOf: upstreamAddressText.utf8)
    case .upstreamCluster: out.append(contentsOf: clusterName.utf8)
    case .upstreamLocalAddress: out.append(contentsOf: upstreamLocalText.utf8)
    case .downstreamLocalAddress: out.append(contentsOf: caller.localAddressText.utf8)
    case .downstreamRemoteAddress: out.append(contentsOf: caller.addressText.utf8)
    case .requestedServerName: out.append(contentsOf: routeInput.request.serverName ?? caller.peer?.serverName ?? [])
    case .command(let command): TCPValues(forwarding: self).append(command, max: nil, to: &out)
    case .method: if answer != nil { out.append(contentsOf: "CONNECT".utf8) }
    case .authority: out.append(contentsOf: routeInput.authority ?? [])
    case .responseCodeDetails: out.append(contentsOf: (answer?.details ?? "").utf8)
    case .originalPath, .forwardedFor, .userAgent, .requestID, .routeName, .requestHeader: break
    }
  }

  var clusterName: String {
    if case .inbound(let target) = routeInput.way { return "inbound|\(target.port)\(isFlow ? "/udp" : "")||" }
    if case .noCluster(let name) = plan { return name }
    return plan == .blackHole ? "BlackHoleCluster" : cluster?.name ?? ""
  }
}
