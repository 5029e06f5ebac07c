import Membership
import Primitives
import Testing
import Transport

@testable import Cluster

@Suite struct OutdatedPeerTests {
  private func denial(of content: RegistryEntry.Content) throws -> LinkDenial? {
    let version = EntryVersion(incarnation: 1, sequence: 1)
    return OutdatedPeer.denial(of: RegistryEntry(key: .node(try NodeName("n3")), version: version, content: content))
  }

  private func denial(ofVersion version: String?) throws -> LinkDenial? {
    var node = NodeRegistryEntry(certificates: [])
    node.programVersion = version
    return try denial(of: .node(node))
  }

  @Test(arguments: [nil, "0.0.9", "0.5.99"] as [String?])
  func `a node that is too old is told how to upgrade`(version: String?) throws {
    let refusal = try #require(try denial(ofVersion: version))
    #expect(refusal.code == .versionMismatch)
    #expect(refusal.text.hasPrefix("n3 runs a version before 0.6.0; install 0.6.0 or later on its host"))
  }

  @Test(arguments: ["0.6.0", "0.6.0-rc1", "0.7.0", "0.10.0", "1.0.0"])
  func `later versions are accepted`(version: String) throws {
    #expect(try denial(ofVersion: version) == nil)
  }

  @Test func `an entry that cannot be read shuts nobody out`() throws {
    #expect(try denial(of: .opaque([1])) == nil)
  }
}
