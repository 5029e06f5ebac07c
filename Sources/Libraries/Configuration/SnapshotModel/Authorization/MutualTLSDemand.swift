/// On which ports callers of a workload must prove by a certificate of the mesh who they are (Istio, PeerAuthentication).
///
/// Between workloads there is mutual TLS in any case; PERMISSIVE and DISABLE let others in beside them.
public struct MutualTLSDemand: Sendable, Hashable {
  public var isStrict: Bool
  /// Ports of the application for which the opposite holds.
  public var exceptions: Set<UInt16>

  public init(isStrict: Bool = false, exceptions: Set<UInt16> = []) {
    self.isStrict = isStrict
    self.exceptions = exceptions
  }

  public func holds(forPort port: UInt16) -> Bool {
    exceptions.isEmpty ? isStrict : isStrict != exceptions.contains(port)
  }
}
