import Networking
import Testing

@testable import HTTPClient

@Suite struct AddressRuleTests {
  @Test(arguments: [
    ("0.0.0.0", "of this host"), ("127.0.0.1", "loopback"), ("127.255.0.9", "loopback"), ("169.254.0.1", "link-local"),
    ("224.0.0.1", "of one host"), ("255.255.255.255", "of one host"), ("192.0.0.192", "metadata"), ("::", "of this host"),
    ("::1", "loopback"), ("fe80::1", "link-local"), ("febf::1", "link-local"), ("ff02::1", "of one host"),
    ("fd00:ec2::254", "metadata"),
    // IPv4 in other clothes: mapped, translated, tunnelled.
    ("::ffff:127.0.0.1", "loopback"), ("64:ff9b::7f00:1", "loopback"), ("2002:7f00:1::", "loopback"),
    ("::127.0.0.1", "loopback"),
  ])
  func `addresses that lead inward are refused`(address: String, reason: String) throws {
    let address = try #require(IPAddress(address))
    #expect(AddressRule.outward().refusal(of: address, for: "a.example")?.contains(reason) == true)
    #expect(AddressRule.outward(exceptions: ["A.example"]).refusal(of: address, for: "a.example") == nil)
    #expect(AddressRule.outward(exceptions: ["a.example"]).refusal(of: address, for: "b.a.example") != nil)
    #expect(AddressRule.anywhere.refusal(of: address, for: "a.example") == nil)
  }

  @Test(arguments: [
    "10.0.0.1", "192.168.1.1", "203.0.113.1", "126.255.255.255", "128.0.0.1", "fd00::1", "2001:db8::1", "fec0::1",
  ])
  func `others are not`(address: String) throws {
    #expect(AddressRule.outward().refusal(of: try #require(IPAddress(address)), for: "a.example") == nil)
  }
}
