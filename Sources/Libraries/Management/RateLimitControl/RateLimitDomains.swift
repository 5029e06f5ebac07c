import Consensus
import MeshObjects
import Primitives
import SnapshotModel
import Traffic

/// The namespaces whose filters use each global rate limit domain. A worker node gets quota only from the domains that can apply
/// to its workloads.
struct RateLimitDomains {
  /// The longest budget name, enough for a few maximum-size values. The owner keeps each name for a whole window.
  private static let budgetBytesMax = 4_096

  private var namespaces: [[UInt8]: Set<String>] = [:]
  private var rootNamespace = "istio-system"
  let teams: Set<String>

  init(_ objects: [StoredObject], teams: Set<String>) {
    self.teams = teams
    for stored in objects {
      if let root = MeshConfiguration.of(stored.object)?.rootNamespace { rootNamespace = root }
      guard case .envoyFilter(let filter) = stored.object.spec else { continue }
      for domain in filter.patches.compactMap({ $0.effects[RateLimitPolicy.self]?.filter.domain }) {
        // `PatchCompiler` gives a team budgets of its own.
        let name = teams.contains(stored.key.namespace) ? "\(stored.key.namespace)/\(domain)" : domain
        namespaces[RateLimitMatch.budgetPrefix(ofDomain: name), default: []].insert(stored.key.namespace)
      }
    }
  }

  func allow(_ ask: QuotaRequest, under grant: WorkerGrant) -> Bool {
    // The window must be the one in the budget's name, since another length would restart the count.
    let hasItsWindow = RateLimit.Unit.allCases.contains {
      $0.seconds == ask.seconds && ask.budget.suffix($0.rawValue.utf8.count).elementsEqual($0.rawValue.utf8)
    }
    return hasItsWindow && ask.budget.count <= Self.budgetBytesMax
      && namespaces.contains { prefix, users in
        ask.budget.starts(with: prefix)
          && (users.contains(rootNamespace) || grant.entries.contains { users.contains($0.namespace.string) })
      }
  }
}
