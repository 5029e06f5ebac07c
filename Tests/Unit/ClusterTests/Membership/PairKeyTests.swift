import Consensus
import Membership
import Networking
import Primitives
import Testing

@testable import ActorCluster
@testable import Cluster

/// Gossip in a cluster with worker nodes, all of which know the log's keys.
struct PairKeyTests {
  private let seals: [GossipSeal]
  private let names: [NodeName]
  private let secret = [UInt8](repeating: 7, count: 32)

  init() throws {
    let cluster = try DNSLabel("test")
    names = try ["n1", "n2", "worker"].map { try NodeName($0) }
    var state = ControlState()
    let keys = try names.map { name in
      let directory = try StorageTests.Directory()
      let authority = try withExtendedLifetime(directory) {
        try NodeCA(directory: directory.path, trustDomain: "cluster.local", node: name, now: 0, lifetime: .seconds(100))
      }
      let command = ControlCommand.addTrustAnchor(node: name, certificate: authority.certificate.der)
      _ = try state.apply(LogEntry(index: state.applied.index.next, term: Term(1), payload: .command(command.encoded())))
      return authority.key
    }
    seals = zip(names, keys).map { [secret] name, key in
      let seal = GossipSeal(joinSecret: secret, cluster: cluster, life: 1)
      let pairs = PairKeys(cluster: cluster, authority: key)
      seal.pairCipher = pairs.cipher(for:)
      pairs.update(state.trust.anchors)
      seal.provenSender = name
      return seal
    }
  }

  private func message(of sender: Int) -> SWIMMessage { SWIMMessage(sender: names[sender], registryDigest: 7, body: .gossip) }

  private func datagram(by sealer: Int, as sender: Int, for receiver: Int) throws -> ArraySlice<UInt8> {
    try #require(seals[sealer].seal(message(of: sender).encoded(), for: names[receiver], at: .zero))[...]
  }

  @Test func `only the receiver opens a datagram, once`() throws {
    let sealed = try datagram(by: 0, as: 0, for: 1)
    #expect(seals[0].open(sealed) == nil && seals[2].open(sealed) == nil)
    #expect(seals[1].open(sealed) == message(of: 0))
    #expect(seals[1].open(sealed) == nil)
  }

  @Test func `a worker cannot speak as another node by any key that it has`() throws {
    #expect(try seals[1].open(datagram(by: 2, as: 0, for: 1)) == nil)
    seals[2].provenSender = names[0]
    #expect(try seals[1].open(datagram(by: 2, as: 0, for: 1)) == nil)
    seals[2].provenSender = nil
    #expect(try seals[1].open(datagram(by: 2, as: 0, for: 1)) == nil)
    #expect(seals[1].strangers == 3)
    #expect(try seals[1].open(datagram(by: 0, as: 0, for: 1)) != nil)
  }

  @Test func `a flood of one worker ends at its allowance, and leaves the others theirs`() {
    var allowance = WorkerAllowance()
    let admitted = (0..<10_000).count { _ in allowance.admits(bytes: 100, from: names[2], at: .zero) }
    #expect(admitted == 3_000)
    let other = allowance.admits(bytes: 100, from: names[1], at: .zero)
    let later = allowance.admits(bytes: 100, from: names[2], at: .zero + .seconds(1))
    #expect(other && later)
  }
}
