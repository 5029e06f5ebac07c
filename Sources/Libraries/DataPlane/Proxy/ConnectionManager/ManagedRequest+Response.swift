import HTTPCodec
import Primitives
import SnapshotModel
import Telemetry
import Traffic

// The response and the log lines of a request at patched listeners.
extension ManagedRequest {
  /// The last changes of a final response's head.
  func prepareResponse(_ response: inout ResponseHead) {
    for (manager, target) in passed {
      nameServer(in: &response.headers, by: manager, isCallee: target != nil && exchange.peers.inbound == nil)
      if let via = manager.patches.via { response.headers.append(element: via, to: Names.via) }
      if manager.patches.returnsRequestID { exchange.tellRequestID(&response.headers) }
    }
    gatewayResponse?.replace(&response)
    let offered = (callee?.filters.compressors ?? []) + ownFilters.compressors + (gatewayResponse?.compressors ?? [])
    if !offered.isEmpty {
      compression = CompressionFilter(
        for: &response, among: offered, accepted: accepted, answering: exchange.head.method,
        budget: exchange.worker.overload.encoders, counts: &exchange.worker.responseCounts)
    }
    if let compression { BuiltinFilterChain.add(nextToClient: compression, to: &exchange.routing.builtins) }
    if exchange.manager.patches.capitalisesResponses, !exchange.caller.isHTTP2 { response.headers.capitaliseNames() }
    exchange.info.notes?.response = response.headers
  }

  private func nameServer(in headers: inout HeaderBlock, by manager: ConnectionManager, isCallee: Bool) {
    let name = Array((manager.defaults.headers.server ?? "istio-envoy").utf8)
    // The next node names itself, which is just what the patch is written against.
    if manager.patches.serverHeader != nil, exchange.attempt.isMesh, headers.text(.server) == "istio-envoy" {
      headers.remove(.server)
    }
    switch manager.patches.serverHeader {
    case .passThrough: break
    case .appendIfAbsent: if !headers.contains(.server) { headers.set(Names.server, name) }
    case nil:
      guard isCallee, manager.patches.serverName != nil, exchange.manager.defaults.headers.keepsServer else { return }
      headers.set(Names.server, name)
    }
  }

  // MARK: Local replies

  /// Applies `local_reply_config`. A refusal by the callee is no local reply of the caller's manager.
  func map(_ reply: inout ProxyReply) {
    let admission = exchange.inboundAdmission
    let isCallees = isRefusedByCallee || exchange.peers.inbound == nil && admission?.isDenied == true
    let candidates = isCallees ? [callee?.manager] : [exchange.manager, callee?.manager]
    guard reply.answer.details != "cors_preflight",
      let manager = candidates.compactMap({ $0 }).first(where: {
        !$0.patches.replyMappers.isEmpty || $0.patches.replyFormat != nil
      })
    else { return }
    let call = ExchangeAttributes(exchange)
    let mapper = manager.patches.replyMappers.first { $0.condition.holds(for: exchange.head, call) }
    let original = reply.body ?? Array(reply.answer.body.utf8)
    var body = mapper?.body ?? original
    mapper?.headers.filled(in: exchange).apply(to: &reply)
    if let status = mapper?.status {
      reply.answer.status = status
      exchange.info.status = status
    }
    let format = mapper?.format ?? manager.patches.replyFormat
    if let format { body = format.render(body: body, sentAs: sentType(of: format, in: reply), call) }
    // It becomes a header.
    if exchange.isGRPC, body.last == ASCII.newline { body.removeLast() }
    reply.body = body
    guard !body.isEmpty, format != nil || body != original else { return }
    reply.removeHeader(named: Names.contentType.bytes)
    reply.fields.append((Names.contentType, format.map { Array($0.contentType.utf8) } ?? Names.plainText))
  }

  private func sentType(of format: ReplyFormat, in reply: ProxyReply) -> String {
    var headers = HeaderBlock()
    headers.add(Names.contentType, Array(format.contentType.utf8))
    if reply.takesRouteChanges { exchange.applyResponseChanges(&headers) }
    return headers.contains(.contentType) ? String(decoding: headers.joined(.contentType), as: UTF8.self) : "text/plain"
  }

  // MARK: Logs

  /// Writes to the logs of `access_log`, to each of them once.
  func log(_ record: AccessLogRecord, by logs: ScopedLogs) {
    let call = ExchangeAttributes(exchange)
    var done: [Int] = []
    // The logs of a workload that came after the request belong to a newer state.
    for (manager, target) in passed where target?.isNew != true {
      for (index, entry) in zip(manager.firstLog..., manager.patches.logs) where logs.added.indices.contains(index) {
        let output = logs.added[index].output
        guard !done.contains(output), entry.condition?.holds(for: exchange.head, call) ?? true else { continue }
        done.append(output)
        let local = exchange.peers.sourceLocal ?? exchange.peers.inbound?.localWorkload ?? exchange.caller.port.localWorkload
        exchange.worker.accessLogs.write(record, exchange, to: output, of: logs, for: local, in: exchange.state)
      }
    }
  }
}

extension ProxyReply: HeaderFields {
  mutating func removeHeader(named name: [UInt8]) { fields.removeAll { $0.name.bytes == name } }

  mutating func addHeader(named name: [UInt8], value: [UInt8]) {
    if let name = HeaderName(bytes: name), !name.known.isFraming { fields.append((name, value)) }
  }
}
