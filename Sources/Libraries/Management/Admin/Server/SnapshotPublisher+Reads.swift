import AdminProtocol
import MeshActors
import MeshObjects
import Primitives
import SnapshotModel

// Reads of the snapshot that several features share.
extension SnapshotPublisher {
  nonisolated func servedSnapshot(on name: NodeName) async throws -> MeshSnapshot {
    guard let snapshot = await serving?.snapshot else {
      throw AdminFailure(code: .unavailable, message: "the proxy of node \(name) has no snapshot yet")
    }
    return snapshot
  }

  /// Warnings about configuration that this node's compiler skipped. The objects were accepted, so none is an error.
  nonisolated var compilerWarnings: [Finding] {
    get async {
      let all = await serving?.findings ?? []
      // The reference rules check a listener's Secret instead, since they know which certificates are being ordered.
      return all.filter { $0.code != Finding.Code.referenceNotFound || $0.path != .spec / "listeners" }.map { found in
        var finding = found
        finding.severity = min(found.severity, .warning)
        return finding
      }
    }
  }

  /// Notes on the configuration for a host that has no effect on this node.
  nonisolated func notes(about host: String?) async -> [String] {
    guard let host else { return [] }
    let findings = await serving?.findings ?? []
    return findings.filter { $0.hosts.contains(host) }.map {
      "\($0.object)\($0.path.isEmpty ? "" : " \($0.path)"): \($0.reason)"
    }
  }

  /// Describes the listeners and servers that this node skips because of conflicts, on one port or on all.
  nonisolated func gatewayConflicts(at port: UInt16? = nil) async -> [String] {
    let all: [String] = (await serving?.gatewayConflicts ?? []).map { "\($0.object) \($0.path): \($0.reason)" }
    return port.map { port in all.filter { $0.contains("port \(port) ") } } ?? all
  }

  /// The failure of `explain` at a gateway's port, with the conflicts that may be its cause; those of that port come first.
  nonisolated func gatewayFailure(_ message: String, at port: UInt16, notes: [String] = []) async -> AdminFailure {
    let ordered: [String] = await (gatewayConflicts(at: port) + gatewayConflicts()).removingRepeats()
    return AdminFailure(code: .notFound, message: ([message] + ordered.prefix(3) + notes).joined(separator: "; "))
  }

  nonisolated func sharedAccounts() async -> [SharedAccount] {
    await serving.map { SharedAccount.all(among: $0.snapshot.workloads.ofThisSite) } ?? []
  }
}
