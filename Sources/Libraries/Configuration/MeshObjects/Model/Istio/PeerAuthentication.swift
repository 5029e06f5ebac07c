/// Whether a workload's ports demand mutual TLS (`security.istio.io` PeerAuthentication).
public struct PeerAuthentication: Hashable, Sendable {
  public var target: PolicyTarget
  /// nil: inherited.
  public var mode: Mode?
  /// The mode overrides, keyed by the port that the workload listens on.
  public var ports: [UInt16: Mode]

  public enum Mode: String, CaseIterable, Hashable, Sendable {
    case unset = "UNSET"
    case disable = "DISABLE"
    case permissive = "PERMISSIVE"
    case strict = "STRICT"
  }
}
