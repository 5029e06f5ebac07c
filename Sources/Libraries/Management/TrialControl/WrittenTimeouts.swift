import MeshObjects
import Primitives

/// The timeouts configured in a set of objects that can abort an in-flight response or an open connection.
struct WrittenTimeouts {
  private(set) var ofResponses: Set<String> = []
  private(set) var ofConnections: Set<String> = []

  init(in objects: [MeshObject]) {
    for object in objects {
      let spec = TrialReach.spec(of: object)
      func named(_ values: [JSONValue?]) -> [String] {
        values.compactMap { $0?.string }.filter { $0 != "0s" }.map { "\(object.key) \($0)" }
      }
      for rule in (spec["http"] ?? spec["rules"])?.array ?? [] {
        ofResponses.formUnion(named([rule["timeout"], rule["timeouts"]?["request"]]))
      }
      let policies = ([spec] + (spec["subsets"]?.array ?? [])).compactMap { $0["trafficPolicy"] }
      for policy in policies + policies.flatMap({ $0["portLevelSettings"]?.array ?? [] }) {
        let tcp = policy["connectionPool"]?["tcp"]
        ofConnections.formUnion(named([tcp?["idleTimeout"], tcp?["maxConnectionDuration"]]))
      }
    }
  }
}
