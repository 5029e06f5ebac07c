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
    func family(
      _ name: String, _ help: String, _ kind: MetricKind = .counter, by label: String? = nil,
      _ values: (UDPTally) -> [(label: String?, count: UInt64)]
    ) -> MetricFamily {
      let series = all.flatMap { tally in
        let own = [tally.isAtGateway ? "source" : "destination", tally.subject.service]
        return values(tally).map {
          MetricSeries(labelValues: own + [$0.label].compactMap(\.self), value: .number(Double($0.count)))
        }
      }
      return MetricFamily(
        name: name, help: help, kind: kind, labelNames: ["reporter", "destination_service"] + [label].compactMap(\.self),
        series: series)
    }
    return [
      family("mesh_udp_flows", "UDP flows open now.", .gauge) { [(nil, $0.open)] },
      family("mesh_udp_flows_opened_total", "UDP flows that have begun.") { [(nil, $0.opened)] },
      family("mesh_udp_flows_evicted_total", "UDP flows ended to make room for others.") { [(nil, $0.evicted)] },
      family("mesh_udp_datagrams_total", "Datagrams taken into flows.", by: "from") {
        [("client", $0.fromClients.datagrams), ("server", $0.fromServers.datagrams)]
      },
      family("mesh_udp_bytes_total", "Bytes of those datagrams.", by: "from") {
        [("client", $0.fromClients.bytes), ("server", $0.fromServers.bytes)]
      },
      family("mesh_udp_dropped_total", "Datagrams that were not passed on.", by: "reason") { tally in
        Drop.allCases.map { ($0.rawValue, tally.dropped[$0] ?? 0) }
      },
    ]
  }
}
