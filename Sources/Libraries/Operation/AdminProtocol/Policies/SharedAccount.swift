import MeshObjects
import Primitives
import SnapshotModel

/// A service account of several applications. They have one identity, so no policy can tell their calls apart.
public struct SharedAccount: Codable, Sendable, Hashable {
  public var namespace: String
  public var serviceAccount: String
  /// The SPIFFE ID that the applications share.
  public var principal: String
  /// Sorted. Versions and instances of one application count once.
  public var applications: [String]

  public init(namespace: String, serviceAccount: String, principal: String, applications: [String]) {
    self.namespace = namespace
    self.serviceAccount = serviceAccount
    self.principal = principal
    self.applications = applications
  }

  /// The most applications that `reason` lists by name; the rest are only counted.
  private static let namesShown = 8
  public static let hint = "give each its own: mesh-node attach or run with --service-account NAME"

  public var reason: String {
    let names = applications.listed(atMost: Self.namesShown)
    return "\(names) share the service account \(namespace)/\(serviceAccount) and cannot be told apart: "
      + "a policy that admits one of them admits all"
  }

  public var finding: Finding {
    Finding(
      severity: .warning, code: Finding.Code.sharedAccount, object: "ServiceAccount \(namespace)/\(serviceAccount)",
      reason: reason, hint: Self.hint)
  }

  public static func all(among workloads: some Sequence<WorkloadFacts>) -> [SharedAccount] {
    Dictionary(grouping: workloads, by: \.principal).compactMap { principal, workloads in
      let applications = Set(workloads.map(\.canonicalService))
      guard applications.count > 1, let first = workloads.first else { return nil }
      return SharedAccount(
        namespace: first.namespace, serviceAccount: first.serviceAccount, principal: principal,
        applications: applications.sorted())
    }.sorted { $0.principal < $1.principal }
  }
}
