/// A call that expressions ask about. Most attributes are values that Envoy's operators name as well.
public protocol CallAttributes: CommandValues {
  func value(of fact: CallFact) -> AttributeValue
}

/// An attribute of a call that no operator stands for.
public enum CallFact: Hashable, Sendable {
  /// A number, as the operators are text.
  case responseCode, responseFlags
  /// Whether the caller has proved who it is by a certificate of the mesh.
  case isMutualTLS
  /// Whether the call has come to this node for one of its workloads, and not from one or through a gateway.
  case isInbound
  case source(WorkloadFact)
  case destination(WorkloadFact)
  case service(ServiceFact)
  /// Of the calling or the called workload, which do not see each other's.
  case filterValue(FilterValue, isOfServer: Bool)
}

/// A fact about the workload at one end of a call.
public enum WorkloadFact: Hashable, Sendable {
  case name, namespace, node, serviceAccount, principal, app, version, canonicalService, canonicalRevision, cluster
  case trustDomain
  case label(String)
}

/// A fact about the service that is called.
public enum ServiceFact: Hashable, Sendable { case host, name, namespace }

public enum AttributeValue: Sendable, Hashable {
  case bool(Bool)
  case int(Int64)
  case double(Double)
  case string(String)
  case duration(nanoseconds: Int64)
  case missing
}
