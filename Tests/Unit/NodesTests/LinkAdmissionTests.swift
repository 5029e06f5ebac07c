import Consensus
import Networking
import Primitives
import Testing
import Transport

@testable import Nodes

/// The join secret lets a node in, but not under a name that is somebody's.
@Suite struct LinkAdmissionTests {
  private func refusal(of node: String, trust: LinkTrust, offering: [[UInt8]], gone: String? = nil) throws -> String? {
    var state = ControlState()
    let known = ControlCommand.addTrustAnchor(node: try NodeName("n1"), certificate: [1])
    _ = try state.apply(LogEntry(index: state.applied.index.next, term: Term(1), payload: .command(known.encoded())))
    if let gone {
      let command = ControlCommand.setDesiredState(try NodeName(gone), .gone)
      _ = try state.apply(LogEntry(index: state.applied.index.next, term: Term(1), payload: .command(command.encoded())))
    }
    let admission = LinkAdmission(listed: [try NodeName("n1"), try NodeName("n2")], control: state)
    return admission.refusal(of: try NodeName(node), trust: trust, authorities: offering, ownsFirst: true)
  }

  @Test func `a free name is given to whoever knows the join secret`() throws {
    #expect(try refusal(of: "n2", trust: .joinSecret, offering: [[2]]) == nil)
  }

  @Test func `a known name stays with its authority`() throws {
    #expect(try refusal(of: "n1", trust: .joinSecret, offering: [[1]]) == nil)
    #expect(try refusal(of: "n1", trust: .joinSecret, offering: [[2]])?.contains("another certificate authority") == true)
    #expect(try refusal(of: "n1", trust: .joinSecret, offering: [])?.contains("another certificate authority") == true)
  }

  @Test func `a certificate that the bundle proves is believed of a member`() throws {
    #expect(try refusal(of: "n1", trust: .bundle, offering: [[1], [3]]) == nil)
  }

  @Test func `a certificate lets nobody in whom the cluster does not know, or no longer`() throws {
    let words = try refusal(of: "n2", trust: .bundle, offering: [[2]])
    #expect(words?.contains("did not prove that it knows the join secret") == true)
    #expect(try refusal(of: "n2", trust: .joinSecret, offering: [[2]]) == nil)
    #expect(try refusal(of: "n2", trust: .token(7), offering: [[2]]) == nil)
  }

  @Test func `a known authority keeps its name when its certificate is renewed`() throws {
    let node = try NodeName("n1")
    let first = try CertificateSigner.selfSigned(trustDomain: "cluster.local", node: node, now: 1_000_000, lifetime: 60)
    let renewed = try #require(try first.renewed(now: 1_000_030, lifetime: 60)).certificate
    let other = try CertificateSigner.selfSigned(trustDomain: "cluster.local", node: node, now: 1_000_000, lifetime: 60)
    var state = ControlState()
    let known = ControlCommand.addTrustAnchor(node: node, certificate: first.certificate.der)
    _ = try state.apply(LogEntry(index: LogIndex(1), term: Term(1), payload: .command(known.encoded())))
    let admission = LinkAdmission(listed: [node], control: state)
    #expect(admission.refusal(of: node, trust: .joinSecret, authorities: [renewed.der], ownsFirst: true) == nil)
    #expect(admission.refusal(of: node, trust: .joinSecret, authorities: [other.certificate.der], ownsFirst: true) != nil)
  }

  @Test func `a certificate of an earlier life does not give back a name that another has by now`() throws {
    #expect(try refusal(of: "n1", trust: .bundle, offering: [[2]])?.contains("another certificate authority") == true)
  }

  @Test func `a token lets a node in that no file names, but not under a known name`() throws {
    #expect(try refusal(of: "n9", trust: .token(7), offering: [[9]]) == nil)
    #expect(try refusal(of: "n1", trust: .token(7), offering: [[9]])?.contains("mesh-node node forget n1") == true)
    #expect(try refusal(of: "n1", trust: .token(7), offering: [[1]]) == nil)
  }

  @Test func `a node that is being forgotten has to wait`() throws {
    for trust in [LinkTrust.bundle, .joinSecret, .token(7)] {
      #expect(try refusal(of: "n1", trust: trust, offering: [[1]], gone: "n1")?.contains("being forgotten") == true)
    }
  }

  @Test func `a node that was shut out comes back with a token only`() throws {
    #expect(try refusal(of: "n2", trust: .joinSecret, offering: [[2]], gone: "n2")?.contains("with a new token only") == true)
    #expect(try refusal(of: "n2", trust: .bundle, offering: [[2]], gone: "n2")?.contains("with a new token only") == true)
    #expect(try refusal(of: "n2", trust: .token(7), offering: [[2]], gone: "n2") == nil)
  }

  /// A new cluster begins with the first of these changes, and an upgraded one gets the second.
  @Test(arguments: [RightsChange.harden(true), .expectWorkers(controlKey: [9], listed: [])])
  func `a member proves the key of its CA, and a forgotten one needs a token`(change: RightsChange) throws {
    let (n1, n2) = (try NodeName("n1"), try NodeName("n2"))
    var state = ControlState()
    let commands: [ControlCommand] = [
      .addTrustAnchor(node: n1, certificate: [1]), .addTrustAnchor(node: n2, certificate: [2]), .changeRights(change),
      .forgetNode(n2),
    ]
    for command in commands {
      _ = try state.apply(LogEntry(index: state.applied.index.next, term: Term(1), payload: .command(command.encoded())))
    }
    let admission = LinkAdmission(listed: [n1, n2, try NodeName("n3")], control: state)
    for trust in [LinkTrust.bundle, .joinSecret, .token(7), .ownToken] {
      #expect(admission.refusal(of: n1, trust: trust, authorities: [[1], [3]], ownsFirst: true) == nil)
      #expect(admission.refusal(of: n1, trust: trust, authorities: [[3], [1]], ownsFirst: true) != nil)
      #expect(admission.refusal(of: n1, trust: trust, authorities: [[1], [3]], ownsFirst: false) != nil)
    }
    #expect(admission.refusal(of: n2, trust: .joinSecret, authorities: [[4]])?.contains("a new token only") == true)
    #expect(admission.refusal(of: n2, trust: .token(7), authorities: [[4]]) == nil)
    #expect(admission.refusal(of: try NodeName("n3"), trust: .joinSecret, authorities: [[5]]) == nil)
  }

  @Test func `a name that the cluster file does not have is refused`() throws {
    #expect(try refusal(of: "n9", trust: .bundle, offering: [])?.contains("not among the nodes of cluster.json") == true)
  }
}
