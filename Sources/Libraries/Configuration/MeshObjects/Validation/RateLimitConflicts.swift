import Primitives
import SnapshotModel

/// Only the oldest ConfigMap of a rate limit domain counts, so a second one with other limits would be ignored in silence.
package enum RateLimitConflicts {
  /// An error for each domain that a ConfigMap newly claims beside another. Stored pairs stay, and can be edited.
  package static func findings(
    writing written: [MeshObject], in current: ConfigurationIndex, _ settings: ReferenceRules.Settings
  ) -> [Finding] {
    let writtenKeys: Set<ObjectKey> = Set(written.map(\.key))
    var claims: [String: [(key: ObjectKey, limits: RateLimitDomain)]] = [:]
    for object in written {
      for domain in domains(of: object) { claims[domain.name, default: []].append((object.key, domain)) }
    }
    var findings: [Finding] = []
    for (name, writers) in claims.sorted(by: { $0.key < $1.key }) {
      let stored: [ObjectKey] = current.definitions(of: .rateLimits(name))
      var holders: [(key: ObjectKey, limits: RateLimitDomain)] = writers.filter { stored.contains($0.key) }
      for key in stored where !writtenKeys.contains(key) {
        holders += domains(of: current[key]?.object).filter { $0.name == name }.map { (key, $0) }
      }
      for writer in writers where !stored.contains(writer.key) {
        guard let holder = holders.first(where: { compete($0.key, writer.key, settings) }) else {
          holders.append(writer)
          continue
        }
        if holder.limits == writer.limits { continue }
        findings.append(
          Finding(
            severity: .error, code: Finding.Code.schema, object: writer.key.description, path: .root / "data",
            reason: "\(holder.key) already has the limits of the domain '\(name.prefix(80))', so these would not be enforced",
            hint: "edit or delete that ConfigMap, or choose another domain"))
      }
    }
    return findings
  }

  /// A team's domains are its own, and all other namespaces share theirs.
  private static func compete(_ one: ObjectKey, _ other: ObjectKey, _ settings: ReferenceRules.Settings) -> Bool {
    one.namespace == other.namespace || !(settings.teams.contains(one.namespace) || settings.teams.contains(other.namespace))
  }

  private static func domains(of object: MeshObject?) -> [RateLimitDomain] {
    guard case .configMap(let map)? = object?.spec else { return [] }
    return RateLimitConfiguration.domains(in: map)
  }
}
