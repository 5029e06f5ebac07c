import MeshObjects
import Networking
import Primitives
import Problems
import SnapshotModel

extension ServedSnapshot {
  /// The listeners and servers that this node's gateways skip, because others already use their port or host.
  public var gatewayConflicts: [Finding] {
    findings.filter { $0.code == Finding.Code.conflictingGateways && $0.severity == .error }
  }

  /// The conflicts that concern listeners of the Gateway API.
  public var unservedListeners: [Finding] { gatewayConflicts.filter { $0.path == .spec / "listeners" } }

  /// Listeners and servers whose Secret is missing or unusable.
  private var missingCertificates: [Finding] {
    findings.filter { $0.code == Finding.Code.referenceNotFound && [.spec / "servers", .spec / "listeners"].contains($0.path) }
  }

  /// Findings for hosts that no certificate covers. Each call parses the certificates of all listeners.
  public func uncoveredHosts(files: TLSFiles) -> [Finding] {
    snapshot.gateways.compactMap { $0.uncoveredHosts(files: files) }.removingRepeats()
  }

  /// The findings that prevent clients from reaching a gateway.
  public var gatewayFaults: [Finding] { gatewayConflicts + missingCertificates }

  public var gatewayProblems: [Problem] {
    gatewayConflicts.map { Problem(.gatewayConflict, "\($0.object): \($0.reason)") }
      + missingCertificates.map {
        Problem(
          .certificateInvalid, "\($0.object): \($0.reason)",
          remedy: "apply that Secret or its ReferenceGrant, or wait for its ACME order")
      }
  }
}

extension UnopenedPort {
  /// Describes the port, who needs it, and why it cannot be opened.
  public var words: String {
    let owner: String = gateways.isEmpty ? "" : " of Gateway \(gateways.joined(separator: ", "))"
    return "cannot open \(address)\(owner): \(reason)"
  }
}
