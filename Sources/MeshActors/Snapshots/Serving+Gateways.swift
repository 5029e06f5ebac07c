import MeshObjects

extension SnapshotPublisher.Serving {
  /// Listeners and servers that this node's gateways leave out, since others have their port or host.
  public var gatewayConflicts: [Finding] {
    findings.filter { $0.code == Finding.Code.conflictingGateways && $0.severity == .error }
  }

  /// Those of the Gateway API.
  public var unservedListeners: [Finding] { gatewayConflicts.filter { $0.path == .spec / "listeners" } }

  /// The UDP ports and codings that this host keeps its gateways from, although the node is ready.
  public var gatewayProblems: [String] {
    unopened.filter { $0.address.hasSuffix("/udp") }.map(\.words)
      + ResponsePolicyReport.missingLibraries(of: ResponsePolicyReport(self).policies)
  }
}

extension UnopenedPort {
  /// The port, who wants it, and what keeps it from being opened.
  public var words: String {
    let owner: String = gateways.isEmpty ? "" : " of Gateway \(gateways.joined(separator: ", "))"
    return "cannot open \(address)\(owner): \(reason)"
  }
}
