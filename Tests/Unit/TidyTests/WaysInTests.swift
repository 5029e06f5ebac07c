import Testing

/// Every call that ends at a workload passes the admission pipeline. These lists are the ways in: a new one is added here, and to
/// `WaysInTests` of the proxy, which sends a real call by each.
@Suite struct WaysInTests {
  /// Ports that calls come by.
  static let ports = [
    "outbound", "gateway", "udpGateway", "meshInbound", "forward", "captured", "names", "capturedInbound", "sidecar",
  ]

  /// The files that open connections for calls, each with the file that admits those calls first.
  static let callers = [
    "Exchange.swift": "Exchange.swift",
    "ClusterCall.swift": "ClusterCall.swift",
    "TCPForwarding.swift": "TCPForwarding+Admission.swift",
  ]
  /// The functions that open them, each with its file.
  static let openers = [
    ".openUpstream(": "UpstreamConnector.swift",
    ".openHTTP2Upstream(": "UpstreamConnector.swift",
    ".connectEnd(": "UpstreamConnector+TCP.swift",
  ]

  static func code(_ name: String) throws -> [String] {
    try #require(SourceTree.sources.first { $0.name == name }, "\(name) is gone").code.map { String($0.text) }
  }

  @Test func `each kind of port is known`() throws {
    let lines = try Self.code("ProxyState.swift")
    let begin = try #require(lines.firstIndex { $0.contains("enum Kind") })
    let cases = lines[begin...].prefix { $0 != "  }" }.compactMap { (line: String) -> String? in
      guard let at = line.firstRange(of: "case ") else { return nil }
      return String(line[at.upperBound...].prefix { $0.isLetter })
    }
    #expect(cases == Self.ports, "which calls to workloads does the new port bring, and do they pass the admission pipeline?")
  }

  @Test func `who connects has asked the workload`() throws {
    let files = SourceTree.sources.filter { file in (Self.openers.keys + ["upstreamStream("]).contains(where: file.has) }
    let found = files.filter { file in
      !Self.openers.values.contains(file.name)
        && file.code.contains { line in Self.openers.keys.contains { line.text.contains($0) } }
    }
    #expect(
      Set(found.map(\.name)) == Set(Self.callers.keys), "a call that does not pass the admission pipeline passes no policy")
    for name in Set(Self.callers.values) {
      #expect(try Self.code(name).contains { $0.contains("admit(to: ") }, "\(name) no longer asks the admission pipeline")
    }
    let connecting = files.filter { $0.code.contains { $0.text.contains("upstreamStream(") } }.map(\.name)
    #expect(Set(connecting) == Set(Self.openers.values).union(["UpstreamSecurity.swift"]))
  }
}
