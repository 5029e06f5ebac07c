/// Everything from which `MeshHealth` judges one moment. Its JSON can be judged again elsewhere, as the tests do.
public struct HealthEvidence: Sendable, Codable {
  struct Service: Sendable, Codable {
    var party: CallParty
    var endpointsUp: Int
    var endpoints: Int
  }

  /// One node's numbers for one caller, service and version.
  struct Call: Sendable, Codable {
    var name: ServiceCall
    var seconds: Double
    var numbers: RecentCalls.Call
  }

  var services: [Service]
  var calls: [Call]
  var facts: MeshHealth.Facts
  /// By the id of a service whose release is under way, what each node has counted.
  public var releases: [String: [String: ReleaseReport]] = [:]

  public init(_ graph: MeshGraph, _ reported: MeshCalls, _ facts: MeshHealth.Facts) {
    services = graph.services.map { Service(party: $0.party, endpointsUp: $0.endpointsUp, endpoints: $0.endpoints) }
    calls = reported.reports.flatMap { report in
      report.recent.calls.compactMap { numbers in
        let name: ServiceCall? = report.names.indices.contains(numbers.place) ? report.names[numbers.place] : nil
        return name.map { Call(name: $0, seconds: report.recent.seconds, numbers: numbers) }
      }
    }
    let gateways: [CallParty] = services.map(\.party).filter { $0.kind == .gateway }
    let pairs: [CallPair] =
      calls.map { CallPair(caller: $0.name.caller, called: $0.name.called) }
      + gateways.flatMap { [CallPair(caller: $0, called: $0), CallPair(caller: $0, called: .nowhere)] }
    self.facts = facts
    self.facts.changes = facts.changes.map { $0.tabulated(for: Set(pairs)) }
  }

  public var health: MeshHealth {
    var reported = MeshCalls()
    for call in calls {
      var recent = RecentCalls(seconds: call.seconds)
      recent.calls = [call.numbers]
      recent.calls[0].place = 0
      reported.add(recent, [call.name], at: facts.now)
    }
    let known: [MeshGraph.Service] = services.map {
      MeshGraph.Service($0.party, endpointsUp: $0.endpointsUp, endpoints: $0.endpoints)
    }
    return MeshHealth(MeshGraph(known, reported), facts)
  }
}
