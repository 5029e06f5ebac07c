import Networking
import Testing

@testable import Capture

@Suite struct RestartComparisonTests {
  private func sockets(_ texts: String...) throws -> [SocketAddress] { try texts.map { try SocketAddress(parsing: $0) } }

  private func comparison(_ before: [SocketAddress], declared: [UInt16]) -> RestartComparison {
    RestartComparison(before: before, declared: declared, at: .v4(0xC000_020C), ephemeral: 32_768...60_999)
  }

  @Test func `a declared port has to come back, and another may have been temporary`() throws {
    let galera = comparison(try sockets("0.0.0.0:3306", "0.0.0.0:4444", "0.0.0.0:41000"), declared: [3306, 4568])
    #expect(galera.expectsHealth && galera.unreachable.isEmpty)
    #expect(galera.verdict(on: try sockets("0.0.0.0:4444")) == .lacks([3306]))
    #expect(galera.verdict(on: try sockets("0.0.0.0:3306")) == .mayLack([4444]))
    #expect(galera.verdict(on: try sockets("[::]:3306", "0.0.0.0:4444")) == .restored)
  }

  @Test func `a unit that listens nowhere any more has stopped working`() throws {
    #expect(comparison(try sockets("127.0.0.1:9000"), declared: []).verdict(on: []) == .lacks([9000]))
    #expect(comparison(try sockets("0.0.0.0:50051"), declared: [50_051]).verdict(on: []) == .lacks([50_051]))
    #expect(comparison([], declared: [80]).verdict(on: []) == .restored)
  }

  @Test func `no health is expected of a port that the node cannot reach`() throws {
    let local = comparison(try sockets("127.0.0.1:6379", "127.0.0.1:9000"), declared: [6379])
    #expect(!local.expectsHealth && local.unreachable.map(\.description) == ["127.0.0.1:6379"])
    #expect(comparison(try sockets("127.0.0.1:80", "192.0.2.12:80"), declared: [80]).unreachable.isEmpty)
  }
}
