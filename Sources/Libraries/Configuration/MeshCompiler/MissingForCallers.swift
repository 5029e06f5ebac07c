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

  /// A team learns nothing about the namespaces of others.
  private func places(of finding: Finding) -> String {
    let all = namespaces[finding] ?? []
    guard let team = teams.first(where: { finding.object.contains(" \($0)/") }) else {
      return all.sorted().listed(atMost: Self.namespacesShownMax)
    }
    return all.contains(team) ? team : "other namespaces"
  }
}

extension Finding {
  /// Completes the finding of a virtual host, which clients share, with those for whom it holds.
  func missing(for callers: String) -> Finding {
    var finding = self
    finding.reason = "for \(callers) there is \(reason)"
    finding.hint = "if it exists, see the exportTo of its service and of its DestinationRule"
    return finding
  }
}
