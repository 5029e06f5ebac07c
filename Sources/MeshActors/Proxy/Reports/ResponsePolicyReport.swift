import Consensus
import MeshObjects
import Primitives
import Proxy
import SnapshotModel

/// The state of error pages and compression on this node, for `status`, `explain`, metrics and the dashboard.
public struct ResponsePolicyReport: Sendable {
  /// The policies in force at this node's gateways, sorted by name.
  public let policies: [ResponsePolicy]
  private let findings: [String: [Finding]]

  public init(_ serving: ServedSnapshot?) {
    var seen: Set<String> = []
    let attached: [ResponsePolicy] = (serving?.snapshot.gateways ?? []).flatMap { $0.responses?.policies ?? [] }
    policies = attached.filter { seen.insert($0.name).inserted }.sorted { $0.name < $1.name }
    findings = Dictionary(grouping: serving?.findings ?? [], by: \.object)
  }

  /// All BackendTrafficPolicies as `namespace/name`, including those that apply nowhere.
  public static func names(in control: ControlState) -> [String] {
    let kind: String = ObjectKind.backendTrafficPolicy.rawValue
    return control.objects.compactMap { $0.key.kind == kind ? "\($0.key.namespace)/\($0.key.name)" : nil }.sorted()
  }

  /// Returns a policy's problems: missing pages and targets, and targets that an older policy has taken.
  public func problems(of name: String) -> [String] {
    (findings["\(ObjectKind.backendTrafficPolicy.rawValue) \(name)"] ?? []).map(\.reason)
  }

  /// For each compression encoding that the policies offer, whether this host has its library.
  public static func codings(of policies: [ResponsePolicy]) -> [(name: String, isInstalled: Bool)] {
    let libraries: [Compressor.Library] = policies.flatMap { $0.compressors ?? [] }.map(\.library)
    return Dictionary(libraries.map { ($0.coding, $0.isInstalled) }) { first, _ in first }.sorted { $0.key < $1.key }
      .map { ($0.key, $0.value) }
  }

  /// A message for each compression encoding whose library this host lacks.
  public static func missingLibraries(of policies: [ResponsePolicy]) -> [String] {
    codings(of: policies).filter { !$0.isInstalled }.map {
      "responses are not compressed by \($0.name): its library is not installed"
    }
  }

  /// Returns the reasons why these policies do not have their full effect.
  public func notes(about policies: [ResponsePolicy]) -> [String] {
    policies.flatMap { policy in problems(of: policy.name).map { "BackendTrafficPolicy \(policy.name): \($0)" } }
      + Self.missingLibraries(of: policies)
  }
}
