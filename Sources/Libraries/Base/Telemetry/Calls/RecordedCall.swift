import Primitives

/// A node's aggregated count of calls with the same caller, destination, method, host and path.
public struct RecordedCall: Hashable, Sendable, Codable {
  /// The caller's SPIFFE id. Empty for unauthenticated callers, including all gateway clients.
  public var caller: String
  /// The workload that was called.
  public var namespace: String
  public var workload: String
  public var app: String
  /// For calls to a gateway listener, the Gateways that it belongs to, as `namespace/name`. Nil for calls to applications.
  public var gateways: [String]?
  /// The host name of the destination service, or empty if the mesh does not know the service.
  public var service: String
  public var port: UInt16
  /// http, grpc or tcp.
  public var `protocol`: String
  /// Empty for any method, and for opaque connections.
  public var method: String
  /// The path as an AuthorizationPolicy template. `{*}` replaces a variable segment such as an id, and may keep its file
  /// extension. `{**}` replaces the rest of a long path.
  public var path: String
  /// The request's host as it was sent. Empty means any host, or that there was none.
  public var host: String
  public var count: UInt64
  /// How many of these calls a policy denied.
  public var refused: UInt64
  /// In milliseconds since 1970.
  public var first: UInt64
  public var last: UInt64
  /// For an unauthenticated caller, the source addresses of the allowed calls, each with the time of its last call to this port.
  /// Nil if some addresses were not tracked.
  public var sources: [String: UInt64]?

  public init(
    from caller: String, to workload: (namespace: String, name: String, app: String), gateways: [String]? = nil,
    service: String = "", port: UInt16,
    protocol: String, method: String = "", path: String = "", host: String = "", count: UInt64 = 1, refused: UInt64 = 0,
    first: UInt64 = 0, last: UInt64 = 0
  ) {
    self.caller = caller
    (namespace, self.workload, app) = workload
    self.gateways = gateways
    self.service = service
    self.port = port
    self.protocol = `protocol`
    self.method = method
    self.path = path
    self.host = host
    self.count = count
    self.refused = refused
    self.first = first
    self.last = last
  }

  public var isGateway: Bool { gateways != nil }
  public var isRequest: Bool { `protocol` != RequestProtocol.tcp.text }

  /// Merges the records of several workers or nodes by summing matching calls, and sorts the most frequent first.
  public static func merged(_ calls: some Sequence<RecordedCall>) -> [RecordedCall] {
    var sums: [RecordedCall: RecordedCall] = [:]
    for call in calls {
      var key = call
      key.count = 0
      key.refused = 0
      key.first = 0
      key.last = 0
      key.sources = nil
      sums[key, default: call.emptied].add(call)
    }
    return sums.values.sorted { a, b in
      a.count != b.count
        ? a.count > b.count : (a.workload, a.path, a.method, a.caller) < (b.workload, b.path, b.method, b.caller)
    }
  }

  private var emptied: RecordedCall {
    var copy = self
    copy.count = 0
    copy.refused = 0
    return copy
  }

  private mutating func add(_ other: RecordedCall) {
    count &+= other.count
    refused &+= other.refused
    first = min(first, other.first)
    last = max(last, other.last)
    // The sum lists source addresses only if both parts do, because an incomplete list would mislead.
    sources = other.sources.flatMap { sources?.merging($0, uniquingKeysWith: max) }
  }
}

/// A node's report of the calls to its workloads.
public struct CallReport: Hashable, Sendable, Codable {
  /// When the node began recording, in milliseconds since 1970.
  public var since: UInt64
  public var calls: [RecordedCall]
  /// The number of calls that were dropped because the record was full.
  public var missed: UInt64
  /// Whether the node's cluster file disables recording.
  public var isOff: Bool

  public init(since: UInt64, calls: [RecordedCall], missed: UInt64 = 0, isOff: Bool = false) {
    self.since = since
    self.calls = calls
    self.missed = missed
    self.isOff = isOff
  }
}

extension CallRecord {
  /// Returns the recorded calls with the names of their callers and destinations.
  ///
  /// - Parameters:
  ///   - flows: the labels of each flow in the worker's metrics, by flow index.
  ///   - now: the current monotonic time. With `milliseconds`, the current Unix time, it converts the calls' times to Unix time.
  ///   - text: formats a source address.
  public func report(
    _ flows: [FlowLabels], now: Instant, milliseconds: UInt64, text: (PlainSources.Address) -> String = { "\($0)" }
  ) -> CallReport {
    func time(_ instant: Instant) -> UInt64 {
      milliseconds - min(milliseconds, UInt64(max(0, (now - instant).nanosecondsClamped)) / 1_000_000)
    }
    var report = CallReport(since: 0, calls: [], missed: missed)
    for (name, count) in zip(names, counts) where name.node >= 0 && count.calls > 0 {
      let (entrance, path) = path(of: name)
      guard let entrance, flows.indices.contains(Int(entrance.flow.index)) else { continue }
      let flow = flows[Int(entrance.flow.index)]
      let called = flow.destination
      // Flows past the cardinality limit have no known source or destination.
      guard !called.workload.isEmpty, !flow.isOther else {
        report.missed &+= count.calls
        continue
      }
      var call = RecordedCall(
        from: flow.source.principal, to: (called.namespace, called.workload, called.app),
        // The record does not know the Gateways' names, so an empty list only marks a call to a gateway.
        gateways: entrance.isGateway ? [] : nil, service: flow.service.host, port: entrance.port,
        protocol: entrance.requestProtocol.text,
        method: String(decoding: name.method, as: UTF8.self), path: path, host: String(decoding: name.host, as: UTF8.self),
        count: count.calls, refused: count.refused, first: time(count.first), last: time(count.last))
      // Only allowed calls record their source, so an empty mask is right if all calls were refused.
      let hasSourceRecord = count.sources != 0 || count.calls == count.refused
      if call.caller.isEmpty, hasSourceRecord {
        call.sources = sources.sources(count.sources, at: entrance.packed).map { list in
          Dictionary(list.map { (text($0.address), time($0.last)) }, uniquingKeysWith: max)
        }
      }
      report.calls.append(call)
    }
    return report
  }

  private func path(of name: Name) -> (Entrance?, String) {
    var segments = name.isLonger ? [PathSegment.rest] : []
    var node = name.node
    while nodes[Int(node)].parent >= 0 {
      let text = String(decoding: nodes[Int(node)].text, as: UTF8.self)
      segments.append(nodes[Int(node)].isValue ? PathSegment.value + text : text)
      node = nodes[Int(node)].parent
    }
    return (entrances[node], segments.isEmpty ? "" : "/" + segments.reversed().joined(separator: "/"))
  }
}
