import Consensus
import Membership
import Networking
import Primitives
import Testing

@testable import Cluster

/// A new authority signs nothing until every live node reports the bundle that has it.
struct IssuerRuleTests {
  /// The anchors after one entry a node: entry 1 adds n1's, entry 2 adds n2's, and so on.
  private func anchors(_ nodes: [String]) throws -> [TrustAnchor] {
    var state = ControlState()
    for (number, node) in nodes.enumerated() {
      let command = ControlCommand.addTrustAnchor(node: try NodeName(node), certificate: [UInt8(number)])
      _ = try state.apply(
        LogEntry(index: state.applied.index.next, term: Term(1), payload: .command(command.encoded())))
    }
    return state.trust.anchors
  }

  @Test(arguments: [
    ([3, 3, 3], ["n1", "n2", "n3"]), ([3, 2, 3], ["n1", "n2"]), ([3, 0, 3], []), ([9], ["n1", "n2", "n3"]), ([], []),
  ])
  func `only authorities that every live node has may issue`(versions: [UInt64], issuers: [String]) throws {
    let found = IssuerRule.issuers(anchors: try anchors(["n1", "n2", "n3"]), bundleVersions: versions)
    #expect(found.map(\.string).sorted() == issuers)
  }

  @Test func `a node depends on the CA of a workload's certificate, also when another CA has signed its own`() throws {
    let signers = try ["n1", "n2", "n3"].map {
      try CertificateSigner.selfSigned(trustDomain: "cluster.local", node: try NodeName($0), now: 1_700_000_000, lifetime: 100)
    }
    let id = try SPIFFEID.node(trustDomain: "cluster.local", name: try NodeName("n4"))
    let leaves = try signers.prefix(2).map {
      try $0.issue(to: PrivateKey.generate().publicKey, identity: id, now: 1_700_000_000, lifetime: 10)
    }
    var entry = NodeRegistryEntry(certificates: [leaves[0].der])
    entry.authorities.issuers = IssuerRule.issuers(of: leaves)
    var registry = Registry(owner: try NodeName("n4"), incarnation: 1, seed: 1, at: .zero)
    var effects: [Registry.Effect] = []
    try registry.publish(node: entry, sign: { _ in [1] }, at: .zero, into: &effects)
    #expect(signers.map { IssuerRule.dependsOn([$0.certificate.subject], entry) } == [true, true, false])
  }

  @Test func `only a node's entry that comes, goes or has another trust bundle makes the issuers be decided again`() {
    func entry(revision: UInt64, bundle: UInt64) -> RegistryEntry.Content {
      .node(NodeRegistryEntry(certificates: [], revisionServed: revision, trustBundleVersion: bundle))
    }
    let first = entry(revision: 1, bundle: 0)
    #expect(IssuerRule.isConcerned(byChangeFrom: nil, to: first) && IssuerRule.isConcerned(byChangeFrom: first, to: nil))
    #expect(IssuerRule.isConcerned(byChangeFrom: first, to: entry(revision: 1, bundle: 2)))
    #expect(!IssuerRule.isConcerned(byChangeFrom: first, to: entry(revision: 2, bundle: 0)))
    #expect(!IssuerRule.isConcerned(byChangeFrom: nil, to: .tombstone(deletedAtMilliseconds: 1)))
  }

  @Test func `forget waits for a slow node that is called dead meanwhile, and not for one that was dead before`() throws {
    let (slow, dead) = (try NodeName("slow"), try NodeName("dead"))
    var wait = RenewalWait()
    #expect(wait.lagging(toRenew: [slow, dead], live: [slow]) == [slow])
    #expect(wait.lagging(toRenew: [slow, dead], live: []) == [slow])
    #expect(wait.lagging(toRenew: [dead], live: [slow]) == [])
  }

  @Test func `while its authority is renewed a node goes on issuing`() throws {
    let anchors = try anchors(["n1", "n2", "n1"])
    #expect(IssuerRule.issuers(anchors: anchors, bundleVersions: [2, 2]).count == 2)
  }

  @Test func `a renewed authority replaces the one before once every live node has it`() throws {
    let node = try NodeName("n1")
    let first = try CertificateSigner.selfSigned(trustDomain: "cluster.local", node: node, now: 1_000_000, lifetime: 60)
    let second = try #require(try first.renewed(now: 1_000_030, lifetime: 60))
    // Another key under the same name is another authority, however long it lives.
    let stranger = try CertificateSigner.selfSigned(trustDomain: "cluster.local", node: node, now: 1_000_000, lifetime: 600)
    func anchors(_ signers: [CertificateSigner]) throws -> [TrustAnchor] {
      var state = ControlState()
      for signer in signers {
        let command = ControlCommand.addTrustAnchor(node: node, certificate: signer.certificate.der)
        _ = try state.apply(
          LogEntry(index: state.applied.index.next, term: Term(1), payload: .command(command.encoded())))
      }
      return state.trust.anchors
    }
    let renewed = try anchors([first, second])
    #expect(IssuerRule.replaced(anchors: renewed, bundleVersions: [2, 1]).isEmpty)
    #expect(IssuerRule.replaced(anchors: renewed, bundleVersions: [2, 2]).map(\.certificate) == [first.certificate.der])
    // Otherwise two that end together would fill the node's places for ever, and its authority would expire.
    let twin = try #require(try first.renewed(now: 1_000_030, lifetime: 60))
    let twins = try anchors([second, twin])
    #expect(IssuerRule.replaced(anchors: twins, bundleVersions: [2, 2]).map(\.certificate) == [second.certificate.der])
    #expect(IssuerRule.replaced(anchors: try anchors([first, stranger]), bundleVersions: [2, 2]).isEmpty)
  }
}
