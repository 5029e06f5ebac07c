import Primitives
import SnapshotModel

/// Names a workload of this node.
public struct WorkloadKey: Hashable, Comparable, Sendable, CustomStringConvertible {
  public let namespace: DNSLabel
  public let name: DNSLabel
  public init(namespace: DNSLabel, name: DNSLabel) {
    self.namespace = namespace
    self.name = name
  }
  public static func < (a: WorkloadKey, b: WorkloadKey) -> Bool { (a.namespace, a.name) < (b.namespace, b.name) }
  public var description: String { "\(namespace)/\(name)" }
}

extension WorkloadKey {
  init?(_ facts: WorkloadFacts) {
    guard let namespace = try? DNSLabel(facts.namespace), let name = try? DNSLabel(facts.name) else { return nil }
    self.init(namespace: namespace, name: name)
  }
}
