/// Supplies a call's attributes to CEL expressions. Most have an equivalent among Envoy's command operators.
public protocol CallAttributes: CommandValues {
  func value(of fact: CallFact) -> AttributeValue
}

/// An attribute of a call that has no equivalent access log command operator.
public enum CallFact: Hashable, Sendable {
  /// These are numeric, whereas the corresponding command operators yield text.
  case responseCode, responseFlags
  /// Whether the caller has proved who it is by a certificate of the mesh.
  case isMutualTLS
  /// Whether the call is inbound to a workload on this node, rather than outbound or through a gateway.
  case isInbound
  case source(WorkloadFact)
  case destination(WorkloadFact)
  case service(ServiceFact)
  /// Dynamic metadata or filter state of the client or the server workload. Neither side sees the other's values.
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
