import Testing

@testable import Capture

@Suite struct UnitFiltersTests {
  private static let denial: String = "IPAddressDeny=0.0.0.0/0 ::/0"
  private static let loopback: String = "IPAddressAllow=127.0.0.0/8 ::1/128"

  private func filters(_ service: String, slice: String = "") -> UnitFilters {
    UnitFilters(of: UnitFacts.all(shown: "Id=a.service\n\(service)\n\nId=system.slice\n\(slice)"))
  }

  @Test(arguments: [
    (denial + "\nIPAddressAllow=192.0.2.0/24", "", "IPAddressAllow=localhost 240.240.0.0/16 2001:2::/48 to a.service"),
    ("", denial, "IPAddressDeny= of system.slice"), ("IPAddressDeny=::1/128", "", "IPAddressDeny= of a.service"),
    ("RestrictNetworkInterfaces=eth0", "", "interface lo"), ("RestrictNetworkInterfaces=~lo eth1", "", "interface lo"),
    ("RestrictNetworkInterfaces=lo", "RestrictNetworkInterfaces=eth0", "of system.slice"),
    ("BindNetworkInterface=blue", "", "BindNetworkInterface="),
  ])
  func `a filter that forbids loopback is an obstacle`(service: String, slice: String, words: String) {
    #expect(filters(service, slice: slice).obstacle?.contains(words) == true)
  }

  @Test(arguments: [
    (loopback, denial, "add IPAddressAllow=240.240.0.0/16"),
    (denial + "\nIPAddressAllow=127.0.0.1/32", "", "no longer limits"),
    ("IPAddressDeny=10.0.0.0/8", "", "no longer limits"), ("RestrictNetworkInterfaces=eth0 lo", "", "no longer limits"),
    ("RestrictNetworkInterfaces=~eth1", "", "no longer limits"), ("IPEgressFilterPath=/sys/fs/bpf/a", "", "on loopback"),
  ])
  func `a filter that allows loopback gets a warning`(service: String, slice: String, words: String) {
    let found = filters(service, slice: slice)
    #expect(found.obstacle == nil && found.warnings.count == 1 && found.warnings[0].contains(words))
  }

  @Test func `the advised lines leave nothing to add`() {
    let found = filters("\(Self.denial)\n\(Self.loopback) 240.240.0.0/16 2001:2::/48")
    #expect(found.obstacle == nil && !found.warnings.contains { $0.contains("IPAddressAllow") })
    #expect(filters("").obstacle == nil && filters("").warnings.isEmpty)
  }

  @Test func `a slice's name tells those above it`() {
    #expect(UnitFacts(shown: "Slice=system-db.slice").slices == ["system-db.slice", "system.slice", "-.slice"])
    #expect(UnitFacts(shown: "Slice=-.slice").slices == ["-.slice"])
  }
}
