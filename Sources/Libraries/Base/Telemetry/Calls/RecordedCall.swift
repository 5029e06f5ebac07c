import Primitives

/// Calls that are alike, as a node has counted them.
public struct RecordedCall: Hashable, Sendable, Codable {
  /// The caller's SPIFFE id; empty of one that has shown none, such as any client of a gateway.
  public var caller: String
  /// The workload that was called.
  public var namespace: String
  public var workload: String
  public var app: String
  /// Set where a listener of a gateway was called, not an application: the Gateways that it is of, as `namespace/name`.
  public var gateways: [String]?
  /// The service that was called, by its host; empty: none that the mesh knows.
  public var service: String
  public var port: UInt16
  /// http, grpc or tcp.
  public var `protocol`: String
  /// Empty: any, or none of an opaque connection.
  public var method: String
  /// In the form of a policy's path: `{*}` stands for an id or another value, which may keep its ending, and `{**}` for the rest of
  /// a long path.
  public var path: String
  /// As it was sent; empty: any, or none.
  public var host: String
  public var count: UInt64
  /// Refused by a policy, of those.
  public var refused: UInt64
  /// In milliseconds since 1970.
  public var first: UInt64
  public var last: UInt64
  /// Of a caller without an identity: the addresses that the admitted calls came from, each with the time of its last call to this
  /// port. Nil where some are not known.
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

  /// Calls of several workers or nodes, those that are alike added up; the most frequent first.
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
    sources = other.sources.flatMap { sources?.merging($0, uniquingKeysWith: max) }
  }
}

/// What a node says of the calls to its workloads.
public struct CallReport: Hashable, Sendable, Codable {
  /// When it began to write them down, in milliseconds since 1970.
  public var since: UInt64
  public var calls: [RecordedCall]
  /// Calls that are not among them, since there was no room.
  public var missed: UInt64
  /// Its cluster file says that it keeps no record.
  public var isOff: Bool

  public init(since: UInt64, calls: [RecordedCall], missed: UInt64 = 0, isOff: Bool = false) {
    self.since = since
    self.calls = calls
    self.missed = missed
    self.isOff = isOff
  }
}

extension CallRecord {
  /// The calls by the names of who took part.
  ///
  /// - Parameters:
  ///   - flows: of the worker's metrics.
  ///   - now: the moment in both times, to tell one by the other.
  ///   - text: of an address.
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
      // Beyond the limit on flows nobody knows who called whom.
      guard !called.workload.isEmpty, !flow.isOther else {
        report.missed &+= count.calls
        continue
      }
      var call = RecordedCall(
        from: flow.source.principal, to: (called.namespace, called.workload, called.app),
        gateways: entrance.isGateway ? [] : nil, service: flow.service.host, port: entrance.port,
        protocol: entrance.requestProtocol.text,
        method: String(decoding: name.method, as: UTF8.self), path: path, host: String(decoding: name.host, as: UTF8.self),
        count: count.calls, refused: count.refused, first: time(count.first), last: time(count.last))
      if call.caller.isEmpty, count.sources != 0 || count.calls == count.refused {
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
