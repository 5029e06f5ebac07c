import Primitives
import Telemetry
import Testing

@testable import Inspection

/// Places a fault in a random graph, and asks the diagnosis where it is.
@Suite struct FaultPlacementTests {
  /// The calls from each replica of a caller to each replica of a service, on each route.
  private func graph(_ random: inout SeededGenerator) -> [CallSource] {
    let nodeCount = 3 + random.index(below: 3)
    let hosts = (0..<(4 + random.index(below: 4))).map { _ in
      (0..<(2 + random.index(below: 4))).map { _ in "n\(random.index(below: nodeCount))" }
    }
    var sources: [CallSource] = []
    for service in hosts.indices.dropFirst() {
      for caller in Set([random.index(below: service), random.index(below: service)]).sorted() {
        for from in Set(hosts[caller]).sorted() {
          for (replica, to) in hosts[service].enumerated() {
            sources += ["a", "b"].map {
              CalledMesh.source(
                "s\(caller)", "s\(service)", replica: "s\(service)-\(replica)", from: from, to: to, version: "v\(replica % 2)",
                route: $0)
            }
          }
        }
      }
    }
    return sources
  }

  /// The calls of each place that the diagnosis names as a cause.
  private func blamed(_ diagnosis: Diagnosis, among sources: [CallSource]) -> [Set<CallSource>] {
    let joined = diagnosis.shared.flatMap(\.findings)
    let shared = diagnosis.shared.map { place in
      sources.filter {
        (place.from.isEmpty || place.from.contains($0.fromNode)) && (place.to.isEmpty || place.to.contains($0.toNode))
      }
    }
    let own = diagnosis.findings.enumerated().filter { $1.isOwnFault && !joined.contains($0) }.map { _, finding in
      sources.filter { $0.called == finding.service && finding.place?.contains($0) != false }
    }
    return (shared + own).map(Set.init)
  }

  @Test func `the place is named in 95 of 100 cases, and no part without a failure is`() {
    var missed: [String] = []
    for seed in 0..<100 {
      let dimension = [FaultScope.Dimension.replica, .node, .link, .route, .version][seed % 5]
      var random = SeededGenerator(seed: UInt64(seed))
      let sources = graph(&random)
      let chosen = sources[random.index(below: sources.count)]
      let faulty = Set(
        sources.filter {
          dimension.value(of: $0) == dimension.value(of: chosen)
            && ($0.called == chosen.called || [.node, .link].contains(dimension))
        })
      let share = 0.3 + 0.7 * random.unit()
      var (mesh, failing) = (CalledMesh(), Set<CallSource>())
      for step in 0..<3 {
        mesh.steps(1) { mesh in
          for source in sources {
            let count = 5 + random.index(below: 20)
            let failures = (0..<count).count { _ in random.chance(step > 0 && faulty.contains(source) ? share : 0.001) }
            mesh.call(source, UInt64(count - failures))
            mesh.call(source, UInt64(failures), CallResult(.request, status: 500))
            if failures > 0 { failing.insert(source) }
          }
        }
      }
      let diagnosis = mesh.diagnosis
      let places = blamed(diagnosis, among: sources)
      if places != [faulty] { missed.append("\(seed) \(dimension.value(of: chosen)): \(mesh.texts)") }
      #expect(places.allSatisfy { !$0.isDisjoint(with: failing) })
      for finding in diagnosis.findings {
        guard let place = finding.place else { continue }
        #expect(place.values.isSubset(of: failing.filter { $0.called == finding.service }.map(place.dimension.value)))
      }
    }
    #expect(missed.count <= 5, "\(missed.joined(separator: "\n"))")
  }
}
