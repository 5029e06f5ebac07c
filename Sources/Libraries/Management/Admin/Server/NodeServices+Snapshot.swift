import AdminProtocol
import Cluster
import MeshActors
import MeshObjects
import Primitives
import SnapshotModel

// Reads of the snapshot that several features share.
extension NodeServices {
  func snapshot() async throws -> MeshSnapshot {
    guard let snapshot = await snapshots.serving?.snapshot else {
      throw AdminFailure(code: .unavailable, message: "the proxy of node \(name) has no snapshot yet")
    }
    return snapshot
  }

  /// Warnings about configuration that this node's compiler skipped. The objects were accepted, so none is an error.
  var compilerWarnings: [Finding] {
    get async {
      let all = await snapshots.serving?.findings ?? []
      // The reference rules check a listener's Secret instead, since they know which certificates are being ordered.
      return all.filter { $0.code != Finding.Code.referenceNotFound || $0.path != .spec / "listeners" }.map { found in
        var finding = found
        finding.severity = min(found.severity, .warning)
        return finding
      }
    }
  }

  /// Notes on the configuration for a host that has no effect on this node.
  func notes(about host: String?) async -> [String] {
    guard let host else { return [] }
    let findings = await snapshots.serving?.findings ?? []
    return findings.filter { $0.hosts.contains(host) }.map {
      "\($0.object)\($0.path.isEmpty ? "" : " \($0.path)"): \($0.reason)"
    }
  }

  /// Describes the listeners and servers that this node skips because of conflicts, on one port or on all.
  func gatewayConflicts(at port: UInt16? = nil) async -> [String] {
    let all: [String] = (await snapshots.serving?.gatewayConflicts ?? []).map { "\($0.object) \($0.path): \($0.reason)" }
    return port.map { port in all.filter { $0.contains("port \(port) ") } } ?? all
  }

  /// The failure of `explain` at a gateway's port, with the conflicts that may be its cause; those of that port come first.
  func gatewayFailure(_ message: String, at port: UInt16, notes: [String] = []) async -> AdminFailure {
    let ordered: [String] = await (gatewayConflicts(at: port) + gatewayConflicts()).removingRepeats()
    return AdminFailure(code: .notFound, message: ([message] + ordered.prefix(3) + notes).joined(separator: "; "))
  }

  var certificateReports: CertificateReports { CertificateReports(cluster.view, at: clock.seconds) }

  func sharedAccounts() async -> [SharedAccount] {
    await snapshots.serving.map { SharedAccount.all(among: $0.snapshot.workloads.ofThisSite) } ?? []
  }
}
