import Testing

@testable import Capture

@Suite struct HostFileTests {
  private static let own = "table inet mesh_of_mine {\n\tchain input {\n\t\ttcp dport { 22, 23 } drop\n\t}\n}\n"
  private static let mesh = "table inet mesh_base {\n\tchain strict { # }\n\t\tdrop comment \"} {{\"\n\t}\n}\n"

  @Test(arguments: ["\n", "\r\n"]) func `only the mesh's tables leave a saved firewall`(lineEnd: String) {
    func bytes(_ text: String) -> [UInt8] { Array(text.replacing("\n", with: lineEnd).utf8) }
    let head = "flush ruleset\ninclude \"/etc/nftables.d/*.nft\";\n"
    let owned = "table ip mesh_capture_n1_7 { # progname mesh-node\n\tflags owner\n}\n"
    let ruleset = SavedRuleset(bytes(head + Self.mesh + Self.own + owned))
    #expect(ruleset.remainder == bytes(head + Self.own))
    #expect(ruleset.meshTables == ["mesh_base", "mesh_capture_n1_7"])
    #expect(ruleset.includes == ["/etc/nftables.d/*.nft"])
  }

  @Test(arguments: [
    ("target: default\n  services: ssh\n  ports: 15010/tcp 150/udp", false), ("target: ACCEPT", true),
    ("services: ssh mesh-node", true), ("ports: 15000-15020/udp", true), ("source-ports: 15010/udp", false),
    ("rich rules: \n\trule family=\"ipv4\" port port=\"15010\" protocol=\"udp\" accept", true),
    ("rich rules: \n\trule port port=\"15010\" protocol=\"udp\" reject", false),
    ("rich rules: \n\trule service name=\"mesh-node\" accept", true),
  ]) func `a zone of firewalld admits a port by its target, services, ports or rules`(settings: String, admits: Bool) {
    let zones = FirewalldZone.all(in: "public (active)\n  interfaces: eth0\n  \(settings)\n\ntrusted\n  target: ACCEPT\n")
    #expect(zones.map(\.name) == ["public", "trusted"] && zones[0].interfaces == ["eth0"])
    #expect(zones[0].admits(15010, .udp, services: ["mesh-node"]) == admits)
  }

  @Test func `a table of the mesh without its end takes nothing with it`() {
    let bytes = Array((Self.mesh.dropLast(2) + Self.own).utf8)
    #expect(SavedRuleset(bytes).remainder == bytes)
  }

  @Test func `keepalived's own addresses are found, and not those of its peers`() {
    let text = """
      vrrp_instance db {
        unicast_peer {
          10.0.0.2
        }
        virtual_ipaddress { 10.0.0.100/24 dev eth0 }
        virtual_ipaddress_excluded
        {
          2001:db8::100 ! the second
          # 10.0.0.101
        }
        virtual_routes {
          10.1.0.0/16 via 10.0.0.1
        }
      }
      """
    #expect(KeepalivedFile.virtualAddresses(in: text).map { "\($0)" }.sorted() == ["10.0.0.100", "2001:db8::100"])
  }
}
