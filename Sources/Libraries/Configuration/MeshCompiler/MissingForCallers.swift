import MeshObjects
import Primitives

/// The route destinations that callers cannot resolve. What exists depends on `exportTo`, so each finding names its callers.
struct MissingForCallers {
  /// The most namespaces that a finding lists; more would obscure the end of the sentence.
  private static let namespacesShownMax: Int = 4

  private let teams: Set<String>
  private var order: [Finding] = []
  private var namespaces: [Finding: Set<String>] = [:]

  init(teams: Set<String>) { self.teams = teams }

  mutating func add(_ found: [Finding], in namespace: String) {
    for finding in found {
      if namespaces[finding] == nil { order.append(finding) }
      namespaces[finding, default: []].insert(namespace)
    }
  }

  var findings: [Finding] { order.map { $0.missing(for: "callers in \(places(of: $0))") } }

  /// Lists the callers' namespaces for a finding. A finding about a team's object never names another namespace.
  private func places(of finding: Finding) -> String {
    let all = namespaces[finding] ?? []
    guard let team = teams.first(where: { finding.object.contains(" \($0)/") }) else {
      return all.sorted().listed(atMost: Self.namespacesShownMax)
    }
    return all.contains(team) ? team : "other namespaces"
  }
}

extension Finding {
  /// Adds the affected callers to a virtual host's finding. The virtual host cannot name them, because clients share it.
  func missing(for callers: String) -> Finding {
    var finding = self
    finding.reason = "for \(callers) there is \(reason)"
    finding.hint = "if it exists, see the exportTo of its service and of its DestinationRule"
    return finding
  }
}
