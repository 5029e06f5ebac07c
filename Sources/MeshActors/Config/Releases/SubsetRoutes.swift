import Consensus
import MeshObjects
import Primitives
import SnapshotModel

/// The routes of a configuration that name a subset of a Service. A release does not split them, and another selector may take
/// their endpoints away.
struct SubsetRoutes: Sendable {
  struct Route: Hashable, Sendable, CustomStringConvertible {
    let owner: ObjectKey
    let subset: String

    var description: String { "\(owner) to subset \(subset)" }
  }

  private let service: ObjectKey
  private var routes: Set<Route> = []
  private var subsets: [(name: String, labels: [String: String])] = []

  /// - Parameter change: a change that is not committed yet, and counts as if it were.
  init(to service: ObjectKey, in control: ControlState, after change: ConfigurationDecision?) {
    self.service = service
    let kinds = [ObjectKind.virtualService.rawValue, ObjectKind.destinationRule.rawValue]
    let puts = change?.puts ?? []
    let replaced = Set(puts.map(\.key) + (change?.deletes ?? []))
    for (key, stored) in control.objects where kinds.contains(key.kind) && !replaced.contains(key) { add(stored.bytes) }
    for put in puts where kinds.contains(put.key.kind) { add(put.bytes) }
  }

  /// Whether an object's text may name a subset of the Service. This test spares the decoding of most objects.
  static func mayName(_ service: ObjectKey, in canonical: [UInt8]) -> Bool {
    mayNameSubsets(canonical) && canonical.firstRange(of: "\"\(service.name)".utf8) != nil
  }

  static func mayNameSubsets(_ canonical: [UInt8]) -> Bool { canonical.firstRange(of: "\"subset".utf8) != nil }

  private mutating func add(_ canonical: [UInt8]) {
    guard Self.mayName(service, in: canonical), let object = try? MeshObject.decode(canonical: canonical) else { return }
    func isService(_ host: String) -> Bool {
      let isShortName = host == service.name && object.key.namespace == service.namespace
      return isShortName || host.hasPrefix("\(service.name).\(service.namespace).svc.")
    }
    switch object.spec {
    case .virtualService(let written):
      for destination in Self.destinations(of: written) where isService(destination.host) {
        if let subset = destination.subset, !subset.isEmpty { routes.insert(Route(owner: object.key, subset: subset)) }
      }
    case .destinationRule(let rule) where isService(rule.host): subsets += rule.subsets.map { ($0.name, $0.labels) }
    default: break
    }
  }

  /// Returns the destinations that get requests. A lone destination needs no weight.
  private static func destinations(of written: VirtualService) -> [VirtualService.Destination] {
    var all: [VirtualService.Destination] = []
    for route in written.http.map(\.route) { all += route.filter { route.count == 1 || $0.weight > 0 }.map(\.destination) }
    for route in written.tcp.map(\.route) + written.tls.map(\.route) {
      all += route.filter { route.count == 1 || $0.weight > 0 }.map(\.destination)
    }
    return all
  }

  var all: [String] { routes.map(\.description).sorted() }

  /// Returns the routes whose subset has workloads among `before`, and none among `after`.
  func stranded(before: [WorkloadRecord], after: [WorkloadRecord]) -> [Route] {
    let emptied = subsets.filter { subset in
      func isMember(_ record: WorkloadRecord) -> Bool { subset.labels.allSatisfy { record.labels[$0.key] == $0.value } }
      return before.contains(where: isMember) && !after.contains(where: isMember)
    }.map(\.name)
    return routes.filter { emptied.contains($0.subset) }.sorted { $0.description < $1.description }
  }
}
