import Networking
import Primitives
import Testing

@testable import Cluster

/// A node can prove who it is after any time apart, and after its clock was set.
struct NodeIdentityTests {
  private static let start: Int64 = 1_700_000_000
  private static let day: Int64 = 86_400

  private struct Node {
    let directory: StorageTests.Directory
    let authority: NodeCA
    var identity: NodeIdentity

    init(at now: Int64, in directory: StorageTests.Directory) throws {
      let name = try NodeName("n1")
      self.directory = directory
      authority = try NodeCA(
        directory: directory.path, trustDomain: "cluster.local", node: name, now: now, lifetime: .seconds(10 * day))
      identity = try NodeIdentity(
        directory: directory.path, authority: authority, node: name, now: now, lifetime: .seconds(day))
    }

    /// The bundle of a peer that has not heard of this node since.
    func bundle(isMember: Bool = true) throws -> TrustBundle {
      let authorities = [authority.certificate]
      return try TrustBundle(
        trustDomain: "cluster.local", authorities: authorities, version: 1,
        nodes: KnownNodes(authorities: isMember ? authorities : [], version: 1))
    }
  }

  /// Past the end of the certificate, and of the authority; before the beginning of both.
  private static let shifts: [Int64] = [day - 2, 2 * day, 20 * day, -200, -26 * 3_600, -start]

  @Test(arguments: shifts) func `a running node certifies itself, and its peers accept that`(shift: Int64) throws {
    var node = try Node(at: Self.start, in: StorageTests.Directory())
    let (peer, first, now) = (try node.bundle(), node.authority.certificate, Self.start + shift)
    _ = try node.authority.renewIfInvalid(at: now)
    #expect(try node.identity.selfIssueIfInvalid(by: node.authority, at: now))
    #expect(node.identity.hasLapsed)
    #expect(try peer.verifyNode(chain: node.identity.chain, at: now, as: .client) == node.identity.id)
    #expect(try node.bundle().verify(chain: node.identity.chain, at: now, as: .client) == node.identity.id)
    let present = node.authority.certificate
    #expect(present.notBefore <= first.notBefore && present.notAfter >= first.notAfter, "what it has signed stays good")
    #expect(try !node.authority.renewIfInvalid(at: now) && !node.identity.selfIssueIfInvalid(by: node.authority, at: now))
  }

  @Test(arguments: shifts) func `a node that starts does the same`(shift: Int64) throws {
    let before = try Node(at: Self.start, in: StorageTests.Directory())
    let after = try Node(at: Self.start + shift, in: before.directory)
    #expect(!before.identity.hasLapsed && after.identity.hasLapsed)
    #expect(
      try before.bundle().verifyNode(chain: after.identity.chain, at: Self.start + shift, as: .server) == after.identity.id)
  }

  @Test func `only the period of a member's own authority is overlooked`() throws {
    let before = try Node(at: Self.start, in: StorageTests.Directory())
    let now = Self.start + 20 * Self.day
    let after = try Node(at: now, in: before.directory)
    let stranger = try Node(at: now, in: StorageTests.Directory())
    let (member, other) = (try before.bundle(), try before.bundle(isMember: false))
    #expect(throws: CertificateError.expired) { try member.verifyNode(chain: before.identity.chain, at: now, as: .server) }
    #expect(throws: CertificateError.expired) { try other.verifyNode(chain: after.identity.chain, at: now, as: .server) }
    #expect(throws: CertificateError.expired) { try member.verify(chain: after.identity.chain, at: now, as: .server) }
    #expect(throws: CertificateError.unknownAuthority) {
      try member.verifyNode(chain: stranger.identity.chain, at: now, as: .server)
    }
  }
}
