/// The answer of `mesh-node cluster harden`.
public struct HardeningReport: Codable, Sendable, Hashable {
  public var hardened: Bool
  public var findings: [HardeningFinding]
  /// Members whose findings are not known.
  public var missing: [MissingNode]
  /// The members in `missing` that prevent hardening.
  public var blockedBy: [String]

  public init(hardened: Bool, findings: [HardeningFinding], missing: [MissingNode], blockedBy: [String]) {
    self.hardened = hardened
    self.findings = findings
    self.missing = missing
    self.blockedBy = blockedBy
  }
}
