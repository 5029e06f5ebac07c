import Telemetry

/// One worker's counts of the flows to one service.
final class UDPTally {
  struct Subject: Hashable {
    let isAtGateway: Bool
    var service: String
  }

  struct Volume {
    private(set) var datagrams: UInt64 = 0
    private(set) var bytes: UInt64 = 0

    mutating func add(_ count: Int) {
      datagrams += 1
      bytes = bytes + UInt64(count)
    }
  }

  enum Drop: String, CaseIterable {
    case denied, overflow, unreachable
    case noRoute = "no_route"
    case noEndpoint = "no_endpoint"
    case sendFailed = "send_failed"
  }

  private let subject: Subject
  var isAtGateway: Bool { subject.isAtGateway }
  var open: UInt64 = 0
  var opened: UInt64 = 0
  var evicted: UInt64 = 0
  var fromClients = Volume()
  var fromServers = Volume()
  private var dropped: [Drop: UInt64] = [:]

  init(of subject: Subject) { self.subject = subject }

  func drop(_ reason: Drop, _ count: UInt64 = 1) { dropped[reason, default: 0] += count }

  static func metrics(of all: [UDPTally]) -> [MetricFamily] {
    guard !all.isEmpty else { return [] }
    func family(_ metric: Metric.Key, _ values: (UDPTally) -> [(label: String?, count: UInt64)]) -> MetricFamily {
      let series = all.flatMap { tally in
        let own = [tally.isAtGateway ? "source" : "destination", tally.subject.service]
        return values(tally).map {
          MetricSeries(labelValues: own + [$0.label].compactMap(\.self), value: .number(Double($0.count)))
        }
      }
      return MetricFamily(metric, series: series)
    }
    return [
      family(\.meshUDPFlows) { [(nil, $0.open)] },
      family(\.meshUDPFlowsOpenedTotal) { [(nil, $0.opened)] },
      family(\.meshUDPFlowsEvictedTotal) { [(nil, $0.evicted)] },
      family(\.meshUDPDatagramsTotal) {
        [("client", $0.fromClients.datagrams), ("server", $0.fromServers.datagrams)]
      },
      family(\.meshUDPBytesTotal) {
        [("client", $0.fromClients.bytes), ("server", $0.fromServers.bytes)]
      },
      family(\.meshUDPDroppedTotal) { tally in
        Drop.allCases.map { ($0.rawValue, tally.dropped[$0] ?? 0) }
      },
    ]
  }
}
