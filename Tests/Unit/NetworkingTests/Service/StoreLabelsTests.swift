import Testing

@testable import Networking

/// The names that systemd passes to the next process in one variable.
@Suite struct StoreLabelsTests {
  private static func name(_ number: Int) -> String {
    "stream-\(String(repeating: "0", count: 31))1.15100-\(4_000_000_000 + number)"
  }

  @Test func `any number of sockets fits, those of 1,000 captured workloads all, and each under its alias`() {
    var labels = StoreLabels()
    let given = (0..<70_000).map(Self.name).map { name in labels.assign(name, alias: StoredSocket.alias(of: name)) }
    let stored = given.compactMap { $0 }
    #expect(stored.joined(separator: ":").utf8.count + (32 << 10) < 127 << 10)
    #expect(!given.prefix(7_000).contains(nil) && Set(stored).count == stored.count)
    #expect(Array(given.prefix(11_000)) == (0..<11_000).map { StoredSocket.alias(of: Self.name($0)) })
    #expect(labels.assign("admin-socket", alias: nil) == nil)
    for number in 0..<2 { labels.release(Self.name(number)) }
    #expect(labels.assign("admin-socket", alias: nil) == "admin-socket")
  }
}
