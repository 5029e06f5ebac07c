import Cluster
import Consensus
import FoundationEssentials
import Networking
import Primitives
import TestSupport
import Testing
import Transport

@testable import MeshActors

@Suite struct CallRightsTests {
  private let n1: NodeName
  private let n2: NodeName

  init() throws { (n1, n2) = (try NodeName("n1"), try NodeName("n2")) }

  /// Every `distributed func` of the sources, as `Actor.function`.
  private func declaredCalls() throws -> [String] {
    let sources = Repository.path("Sources")
    return try FileManager.default.subpathsOfDirectory(atPath: sources).filter { $0.hasSuffix("Actor.swift") }.flatMap { path in
      var actor: Substring = ""
      return try String(contentsOfFile: "\(sources)/\(path)", encoding: .utf8).split(separator: "\n").compactMap { line in
        let words = line.split { !$0.isLetter && $0 != "/" }.drop { $0 == "public" }
        guard words.first == "distributed", let name = words.dropFirst(2).first else { return nil as String? }
        guard words.dropFirst().first == "actor" else { return "\(actor).\(name)" }
        actor = name
        return nil
      }
    }
  }

  @Test func `the table has every remote call and no other`() throws {
    #expect(try declaredCalls().sorted() == CallRights.table.keys.map { String($0.prefix { $0 != "(" }) }.sorted())
  }

  @Test(arguments: PeerClass.allCases) func `a call that is not in the table is refused`(_ peer: PeerClass) {
    #expect(CallRights.denial(of: "ConfigActor.another()", by: n2, peer) != nil)
  }

  @Test(arguments: [PeerClass.unknown, .departingControl])
  func `a peer that is no member may only have its commands judged`(_ peer: PeerClass) {
    let allowed = CallRights.table.keys.filter { CallRights.denial(of: $0, by: n2, peer) == nil }
    #expect(allowed.sorted() == ["ConfigActor.propose(_:)", "ConfigActor.propose(_:for:)"])
  }

  @Test func `a control node may make every call`() {
    #expect(CallRights.table.keys.allSatisfy { CallRights.denial(of: $0, by: n2, .control) == nil })
  }

  @Test(arguments: [PeerClass.unknown, .departingControl, .joiningControl, .worker])
  func `only an admitted control node gives an operator's commands`(_ peer: PeerClass) {
    let commands: [ControlCommand] = [
      .forgetNode(n1), .setDesiredState(n1, .draining), .freeAddresses(["a"], epoch: RoleEpoch(1)),
      .changeRights(.harden(false)),
    ]
    for command in commands {
      let verdicts = [peer, .control].map {
        CommandRights(caller: n2, peerClass: $0, control: ControlState(), mayAnnounceAuthority: true).judge(command)
      }
      #expect(verdicts == [.denied, .propose(command)])
    }
  }

  @Test func `a worker node moves only to the address of its link`() throws {
    func admit(_ node: NodeName, at address: String) -> ControlCommand {
      .admitNode(AdmittedNode(name: node, address: address, locality: "", canIssue: true))
    }
    var state = ControlState()
    for command in [admit(n1, at: "127.0.0.1"), admit(n2, at: "127.0.0.2")] {
      _ = try state.apply(LogEntry(index: state.applied.index.next, term: Term(1), payload: .command(command.encoded())))
    }
    let rights = CommandRights(
      caller: n2, peerClass: .worker, control: state, mayAnnounceAuthority: true, linkHost: IPAddress("127.0.0.3"))
    #expect(rights.judge(admit(n2, at: "127.0.0.3")) == .propose(admit(n2, at: "127.0.0.3")))
    #expect(rights.judge(admit(n2, at: "127.0.0.4")) == .skip)
    #expect(rights.judge(admit(n2, at: "127.0.0.1")) == .denied)
  }

  @Test func `the person of a change is taken only where the asking node names itself`() {
    func person(_ author: String) -> String {
      let reply = ConfigReply(isAccepted: true, revision: 1, changes: [], findings: [])
      return RemoteDecision(ConfigChange(.rollBack(to: 1), author: author), reply, from: n2).person
    }
    #expect(person("alice as root at node n2") == "alice as root" && person("alice at node n1") == "")
  }
}
