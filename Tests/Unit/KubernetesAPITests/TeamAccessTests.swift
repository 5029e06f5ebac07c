import MeshObjects
import Primitives
import Testing

@testable import Consensus
@testable import KubernetesAPI

@Suite struct TeamAccessTests {
  private func record(_ id: String = "a", role: String = "admin", at now: UInt64 = 1, until end: UInt64? = nil) throws
    -> KubeconfigRecord
  {
    KubeconfigRecord(
      id: id, user: "kim", role: role, readsSecrets: true, namespaces: [try DNSLabel("shop")], node: try NodeName("n1"),
      createdAt: now, expiresAt: end)
  }

  @Test func `a team gets every verb in its namespace, and none elsewhere`() throws {
    var user = try #require(APIUser(try record()))
    for resource in Catalog.builtIn where resource.storage != .review {
      for verb in resource.verbs {
        let allowed = ["shop", "bank", "istio-system", ""].filter {
          user.denial(of: verb, on: resource, ObjectName(namespace: $0, name: "x")) == nil
        }
        #expect(allowed == (resource.isNamespaced ? ["shop"] : []), "\(verb) \(resource.qualifiedName)")
      }
    }
    let namespaces = try resource("Namespace")
    #expect(Verb.allCases.filter { user.denial(of: $0, on: namespaces, ObjectName(name: "shop")) == nil } == [.get])
    user.meshNamespaces = ["shop"]
    #expect(user.denial(of: .get, on: try resource("Service"), ObjectName(namespace: "shop", name: "x")) != nil)
  }

  @Test func `a team sees no findings about other namespaces' objects`() throws {
    let user = try #require(APIUser(try record()))
    let findings = ["VirtualService shop/a", "VirtualService bank/b"].flatMap { object in
      [Finding.Severity.warning, .error].map { Finding(severity: $0, code: "", object: object, reason: "") }
    }
    #expect(user.visible(findings).map(\.object) == ["VirtualService shop/a", "VirtualService shop/a", ""])
  }

  @Test func `a canary reads the mesh's namespaces, and writes the others`() throws {
    var user = try #require(APIUser(name: "flagger", role: .canary, readsSecrets: false))
    user.meshNamespaces = ["istio-system"]
    for (verb, namespace, isAllowed) in [
      (Verb.get, "istio-system", true), (.patch, "istio-system", false), (.patch, "shop", true),
    ] {
      let denial = user.denial(of: verb, on: try resource("VirtualService"), ObjectName(namespace: namespace, name: "x"))
      #expect((denial == nil) == isAllowed)
    }
  }

  @Test func `a recorded certificate names no user`() {
    let credential = APICredential.recorded(id: "0123456789abcdef")
    #expect(APIUser(urn: credential.urn) == nil)
    #expect(APICredential(urn: credential.urn) == credential)
  }

  @Test func `a kubeconfig counts until it is revoked, and one without a record unless the cluster was hardened`() throws {
    var state = ControlState()
    let old = APICredential.unrecorded(try #require(APIUser(name: "vera", role: .admin, readsSecrets: false)))
    func counting() -> [Bool] { [.recorded(id: "a"), old].map { (try? $0.user(in: state)) != nil } }
    #expect(counting() == [false, true])
    _ = state.change(.recordKubeconfig(try record(), confining: true))
    #expect(counting() == [true, true])
    _ = state.change(.harden(true))
    #expect(counting() == [true, false])
    _ = state.change(.revokeKubeconfig("a"))
    #expect(counting() == [false, false])
    #expect(state.rights.teams == [try DNSLabel("shop")])
  }

  @Test func `a kubeconfig without a record ends when it is issued again, or with all others`() throws {
    var state = ControlState()
    let users = try [APIUser.Role.admin, .viewer].map { try #require(APIUser(name: "vera", role: $0, readsSecrets: false)) }
    func counting(after change: AuxiliaryChange) -> [Bool] {
      for put in change.puts { state.auxiliary.set(put.key, to: put.bytes, at: LogIndex(1)) }
      return users.map { (try? APICredential.unrecorded($0).user(in: state)) != nil }
    }
    #expect(counting(after: AuxiliaryChange()) == [true, true])
    #expect(counting(after: UnrecordedKubeconfigs.ending(of: users[0])) == [false, true])
    #expect(counting(after: UnrecordedKubeconfigs.ending()) == [false, false])
  }

  @Test func `a restore keeps the namespaces of teams, and no kubeconfig`() throws {
    var state = ControlState()
    _ = state.change(.recordKubeconfig(try record(), confining: true))
    var writer = ByteWriter(reserving: 64)
    state.rights.encode(to: &writer)
    var reader = ByteReader(writer.bytes)
    #expect(try Rights(from: &reader) == state.rights)
    let restored = state.restored(on: try NodeName("n1")) { $1 }.rights
    #expect(restored.teams == state.rights.teams && restored.kubeconfigs.isEmpty)
  }

  @Test func `at the limit of records, expired and revoked ones make room`() throws {
    var state = ControlState()
    state.rights.kubeconfigs = try (0..<KubeconfigRecord.recordsMax).map { try record("\($0)", until: $0 == 0 ? 5 : nil) }
    func add(_ id: String, at now: UInt64) throws -> Bool {
      state.change(.recordKubeconfig(try record(id, at: now), confining: false)) != .limit(.kubeconfigs)
    }
    #expect(try [add("a", at: 4), add("b", at: 5), add("c", at: 6)] == [false, true, false])
    _ = state.change(.revokeKubeconfig("b"))
    #expect(try add("c", at: 6))
  }
}

extension ControlState {
  fileprivate mutating func change(_ change: RightsChange) -> Outcome { changeRights(change, at: applied.index.next) }
}
