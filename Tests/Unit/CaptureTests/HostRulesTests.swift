import CLinux
import Primitives
import Testing

@testable import Capture
@testable import Networking

@Suite struct HostRulesTests {
  static let hasKernelSupport = CaptureFeature.allCases.allSatisfy { $0.probe() == .available }

  private func workload(
    _ selector: ProcessSelector, port: UInt16, excluding excluded: [String] = [], isClosed: Bool = false
  ) throws -> CapturedWorkload {
    let exclusions = try Exclusions(outbound: excluded, inbound: excluded)
    let settings = HostCaptureSettings(
      selector: selector, inboundPorts: [9080], exclusions: exclusions, failsClosed: isClosed, guardsOtherPorts: true)
    var workload = CapturedWorkload(settings, outboundPort: port)
    workload.groupID = selector.controlGroup.map { _ in UInt64(port) }
    return workload
  }

  private func strictRules(_ workloads: [CapturedWorkload]) -> HostRules {
    let guards = workloads.compactMap { workload in
      var strict = PortGuard(
        [9080], at: nil, users: [7], Restriction(ports: .all), strictPorts: .all, capture: workload.settings)
      strict?.groupID = workload.groupID
      return strict
    }
    return HostRules(workloads, guards: guards)
  }

  @Test func `the narrowest selector decides`() throws {
    let rules = HostRules([
      try workload(.user(1000), port: 1), try workload(.controlGroup(ControlGroup("a")), port: 2),
      try workload(.controlGroup(ControlGroup("a/b")), port: 3),
    ])
    let lines = rules.ownedTables(named: "t").table.definition.split(separator: "\n")
    #expect(lines.filter { $0.contains("goto workload_") }.map(\.last) == ["3", "2", "1"])
  }

  @Test func `only SYNs and the packets for declared ports meet the rules of workloads`() throws {
    let rules = strictRules(try (1...3).map { try workload(.controlGroup(ControlGroup("g\($0)")), port: $0, isClosed: true) })
    let lines = rules.ownedTables(named: "t").table.definition.split(separator: "\n")
    for chain in ["inbound", "strict"] {
      let hooked = lines.drop { $0 != "  chain \(chain) {" }.prefix { $0 != "  }" }.dropFirst(2).map(String.init)
      let restored = [
        "    meta mark 22 ip daddr 240.240.255.255 ip daddr set ct original ip saddr",
        "    meta mark 22 ip6 daddr 2001:2:0:ffff::ffff ip6 daddr set ct original ip6 saddr",
      ]
      let first = chain == "inbound" ? restored : []
      #expect(
        hooked == first + [Rule.newConnection, "iif != \"lo\" tcp dport { 9080 }"].map { "    \($0) goto \(chain)_rules" })
    }
  }

  @Test func `a SYN waits in the queue of the workload that it is redirected for`() throws {
    let rules = HostRules([
      try workload(.user(1000), port: 1), try workload(.controlGroup(ControlGroup("a")), port: 2, excluding: ["10.0.0.0/8"]),
    ])
    let hold = rules.ownedTables(named: "t").hold
    let (v4, v6) = (hold.chains(in: .ip).map(\.definition).joined(), hold.chains(in: .ip6).map(\.definition).joined())
    #expect(v4.split(separator: "\n").filter { $0.contains("goto hold_") }.map(\.last) == ["2", "1"])
    #expect(v4.contains("ip daddr 10.0.0.0/8 accept") && !v6.contains("10.0.0.0"))
  }

  @Test func `the outbound port of a control group that has gone stays guarded`() throws {
    var gone = try workload(.controlGroup(ControlGroup("gone")), port: 15_100, isClosed: true)
    gone.groupID = nil
    let rules = strictRules([gone])
    let text = rules.baseTable.definition + rules.ownedTables(named: "t").table.definition
    #expect(text.contains("tcp dport { 15100 } reject") && !text.contains("cgroupv2"))
  }

  @Test(arguments: ["a\" accept; #", "a\nflush ruleset", "a/../b", "./", "a\0", String(repeating: "a", count: 2_000)])
  func `a path that would not stay text is refused`(path: String) {
    #expect(throws: CaptureError.self) { try ControlGroup(path) }
  }

  @Test func `resets are read from the listing of a set`() {
    let listing = """
      set reset_ip6 {
        type ipv6_addr . inet_service
        flags dynamic,timeout
        elements = { fd00::7 . 81 counter packets 3 bytes 240 expires 59s868ms,
               fd00::8 . 5432 expires 5s counter packets 1 bytes 80 }
      }
      """
    #expect(StrictResets.all(in: listing).map { "\($0.address) \($0.port) \($0.count)" } == ["fd00::7 81 3", "fd00::8 5432 1"])
  }

  @Test func `an application on loopback is not opened to other hosts`() throws {
    let exclusions = try Exclusions(outbound: ["80"], inbound: ["81, 10.0.0.0/8"])
    #expect(exclusions.capturedPorts(of: [80, 81], listeningAt: .loopback) == [])
    #expect(exclusions.capturedPorts(of: [80, 81], listeningAt: .v4(0xC000_0201)) == [80])
  }

  @Test(.enabled(if: hasKernelSupport, "no network namespace with nftables can be made here"))
  func `the kernel takes every exclusion that is accepted`() throws {
    var random = SeededGenerator(seed: 1)
    let pieces = ["10.1.2.3", "fd00::", "::", "ffff:", "/", "/0", "/8", "/33", "0", "53", "65536", ",", ";", "\"", "}", "\n"]
    let texts = (0..<2_000).map { _ in
      (0...random.index(below: 3)).map { _ in pieces[random.index(below: pieces.count)] }.joined()
    }
    let accepted = Set(texts).sorted().filter { (try? Exclusion.parse([$0])) != nil }
    #expect(accepted.count > 20)
    let rules = strictRules([try workload(.user(1000), port: 15_100, excluding: accepted, isClosed: true)])
    for reinjects in [true, false] {
      let owned = rules.ownedTables(named: "t").replacement(reinjects: reinjects)
      #expect(cl_nft_try(rules.baseTable.replacement + owned) == 0)
    }
    #expect(cl_nft_try("no such command") == 1)
  }

  @Test(
    .enabled(if: hasKernelSupport, "no network namespace with nftables can be made here"),
    arguments: [nil, [], [80]] as [[UInt16]?])
  func `the kernel takes a container's rules and its seal`(ports: [UInt16]?) throws {
    let exclusions = try Exclusions(outbound: ["5432", "10.0.0.0/8"], inbound: ["81", "fd00::/8"])
    var rules = NamespaceRules(ofContainerWith: ports, exclusions)
    rules.datagramTargets = [try #require(IPAddress("240.240.0.7")): try #require(IPAddress("172.18.0.3"))]
    let selector = try ContainerSelector(name: "a")
    let restriction = Restriction(ports: ports.map { PortSet($0) } ?? .all, isRegistryOnly: true)
    let seal = ContainerGuard(selector, exclusions: exclusions).seal(restriction)
    #expect(cl_nft_try(rules.ruleset.replacement(reinjects: true) + seal.replacement) == 0)
    #expect(rules.capturesInbound == (ports != []))
  }

  @Test func `STRICT holds for the ports that a unit has not declared, except where a port has a mode of its own`() throws {
    let exclusions = try Exclusions(outbound: [], inbound: ["81"])
    let settings = HostCaptureSettings(
      selector: .controlGroup(try ControlGroup("a")), inboundPorts: [80], exclusions: exclusions, failsClosed: false,
      guardsOtherPorts: true)
    func others(at strict: PortSet) -> [String] {
      var one = PortGuard([80], at: nil, users: [], Restriction(ports: strict), strictPorts: strict, capture: settings)
      one?.groupID = 1
      return (one?.strict ?? []).filter(\.looksAtSockets).map(\.match)
    }
    let allBut82 = PortSet.all.subtracting(PortSet([82]))
    #expect(others(at: allBut82).map { $0.contains("tcp dport { 1-80, 83-65535 } socket cgroupv2") } == [true])
    #expect(others(at: PortSet([82])).map { $0.contains("tcp dport { 82 } ") } == [true])
  }
}
