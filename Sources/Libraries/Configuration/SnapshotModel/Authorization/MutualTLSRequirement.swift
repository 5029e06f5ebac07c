/// The ports on which a workload requires mutual TLS (Istio, PeerAuthentication).
///
/// Workloads always use mutual TLS with each other. PERMISSIVE and DISABLE also admit plaintext clients.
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
