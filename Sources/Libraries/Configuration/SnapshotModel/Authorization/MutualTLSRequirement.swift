/// The ports on which a workload requires mutual TLS (Istio, PeerAuthentication).
///
/// Between workloads there is mutual TLS in any case; PERMISSIVE and DISABLE let others in beside them.
public struct MutualTLSRequirement: Sendable, Hashable {
  public var isStrict: Bool
  /// The application ports on which the workload-wide requirement is inverted.
  public var exceptions: Set<UInt16>

  public init(isStrict: Bool = false, exceptions: Set<UInt16> = []) {
    self.isStrict = isStrict
    self.exceptions = exceptions
  }

  public func holds(forPort port: UInt16) -> Bool {
    exceptions.isEmpty ? isStrict : isStrict != exceptions.contains(port)
  }
}
