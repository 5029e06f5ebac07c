import Consensus
import MeshObjects
import Primitives
import SnapshotModel
import Testing

@testable import MeshActors

/// What an upgrade keeps of the objects of an unhardened cluster, and what it does not give to later ones.
@Suite struct MigratedPermissionTests {
  private typealias Case = HostAccessTests.Case

  private struct Log {
    var state = ControlState()
    var permissions: Set<HostPermission> { MigratedPermissions.all(in: state) }

    mutating func apply(_ command: ControlCommand) throws {
      _ = try state.apply(LogEntry(index: state.applied.index.next, term: Term(1), payload: .command(command.encoded())))
    }

    mutating func commit(puts: [ObjectPut] = [], deletes: [RecordKey] = [], _ records: AuxiliaryChange?) throws {
      let id = TransactionID(high: 0, low: state.applied.index.number)
      let epoch: RoleEpoch = state.roles[.configuration].epoch
      try apply(
        .configuration(ObjectTransaction(puts: puts, deletes: deletes, id: id, epoch: epoch, author: "", auxiliary: records)))
    }

    /// Writes an object as 0.6.0 does, or as this version does.
    @discardableResult mutating func write(_ use: Case, in namespace: String = "shop", isOld: Bool) throws -> MeshObject {
      let object = try #require(ChangeSet([ConfigSource(name: "a.yaml", text: use.text(in: namespace))]).objects.first)
      let records: AuxiliaryChange? = isOld ? nil : MigratedPermissions.storing(on: state, gateways: [], with: nil)
      try commit(puts: [ObjectPut(key: RecordKey(object.key), bytes: object.canonical)], records)
      return object
    }
  }

  private static let named = Case("WorkloadEntry", "spec: {address: db.example}", "")
  private static let module = Case("WasmPlugin", "spec: {url: 'file:///srv/m.wasm'}", "")
  private static let file = HostPermission(.fileRoots, in: "shop", path: "/srv/m.wasm")

  private static func local(_ namespace: String) -> HostPermission { HostPermission(.localEndpointNamespaces, in: namespace) }

  @Test(arguments: HostAccessTests.cases)
  func `a stored use works before anything is written, in its own namespace alone`(use: HostAccessTests.Case) throws {
    var log = Log()
    let uses: [HostUse] = try log.write(use, isOld: true).hostUses
    let rules = HostConfinement(migrated: log.permissions)
    #expect(Set(log.permissions.map(\.setting.rawValue)) == [use.right])
    #expect(uses.allSatisfy { rules.allow($0, in: "shop") })
    #expect(!uses.contains { rules.allow($0, in: "bank") })
    #expect(!uses.contains { HostConfinement(migrated: log.permissions, teams: ["shop"]).allow($0, in: "shop") })
  }

  @Test func `a file is kept by its own name, and a name that may lead to the host by its namespace`() throws {
    var log = Log()
    try log.write(Self.module, isOld: true)
    try log.write(Self.named, in: "bank", isOld: true)
    try log.write(Self.named, in: "istio-system", isOld: true)
    try log.write(Case("DestinationRule", "spec: {host: db.example}", ""), in: "plain", isOld: true)
    #expect(log.permissions == [Self.file, Self.local("bank")])
    #expect(!HostConfinement(migrated: log.permissions).allows(HostPermission(.fileRoots, in: "shop", path: "/srv/other")))
  }

  @Test func `later objects gain nothing, unless a node of the last release has accepted them`() throws {
    var log = Log()
    let module = try log.write(Self.module, isOld: true)
    try log.write(Self.named, in: "bank", isOld: false)
    #expect(log.permissions == [Self.file])
    try log.write(Self.named, in: "mail", isOld: true)
    #expect(log.permissions == [Self.file, Self.local("mail")])
    try log.commit(deletes: [RecordKey(module.key)], MigratedPermissions.storing(on: log.state, gateways: [], with: nil))
    #expect(log.permissions == [Self.file, Self.local("mail")])
  }

  @Test func `a revoked permission stays away although its object is still there`() throws {
    var log = Log()
    var cache = MigratedPermissions.Cache()
    try log.write(Self.module, isOld: true)
    try log.write(Self.named, isOld: true)
    var left: Set<HostPermission> = [Self.file, Self.local("shop")]
    for permission in [Self.file, Self.local("shop")] {
      #expect(cache.permissions(in: log.state) == left)
      try log.commit(MigratedPermissions.revoking(permission.id, in: log.state, gateways: [], author: "").auxiliary)
      left.remove(permission)
    }
    try log.write(Self.named, in: "bank", isOld: false)
    #expect(cache.permissions(in: log.state) == [])
  }

  @Test func `a snapshot and a restored backup have the same permissions`() throws {
    var log = Log()
    try log.write(Self.module, isOld: true)
    for namespace in ["bank", "mail"] {
      var restored = Log(state: try ControlState(restoring: log.state.snapshot()).restored(on: try NodeName("n1")) { $1 })
      #expect(restored.permissions == [Self.file])
      try restored.write(Self.named, in: namespace, isOld: false)
      #expect(restored.permissions == [Self.file])
      log = restored
    }
  }

  @Test func `a team, a new cluster and a hardened one get nothing`() throws {
    var ofTeam = Log()
    let record = KubeconfigRecord(
      id: "a", user: "kim", role: "admin", readsSecrets: true, namespaces: [try DNSLabel("shop")], node: try NodeName("n1"),
      createdAt: 1, expiresAt: nil)
    try ofTeam.apply(.changeRights(.recordKubeconfig(record, confining: true)))
    try ofTeam.write(Self.module, isOld: true)
    var hardened = Log()
    try hardened.apply(.changeRights(.harden(true)))
    try hardened.write(Self.module, isOld: true)
    #expect(ofTeam.permissions == [] && hardened.permissions == [])
    try hardened.write(Self.named, isOld: false)
    #expect(hardened.permissions == [])
  }

  @Test(arguments: [false, true])
  func `a stored filter of the default gateway guards all hosts until that is revoked, and a later one does not`(
    isHardened: Bool
  ) throws {
    func plugin(_ labels: String) -> Case {
      Case("WasmPlugin", "spec: {selector: {matchLabels: {\(labels)}}, url: 'https://a.example/m.wasm'}", "")
    }
    var log = Log()
    if isHardened { try log.apply(.changeRights(.harden(true))) }
    let kept: ObjectKey = try log.write(plugin("istio: ingressgateway"), isOld: true).key
    try log.write(plugin("istio: ingressgateway"), in: "istio-system", isOld: true)
    try log.write(plugin("app: web"), in: "bank", isOld: true)
    #expect(MigratedGuards(in: log.state).candidates.contains(kept) && MigratedGuards(in: log.state).kept(at: []) == [kept])
    try log.write(plugin("istio: ingressgateway"), in: "later", isOld: false)
    try log.write(plugin("app: istio-ingressgateway"), isOld: false)
    #expect(MigratedGuards(in: log.state).candidates == [kept])
    try log.commit(MigratedPermissions.revoking(MigratedGuards.id(of: kept), in: log.state, gateways: [], author: "").auxiliary)
    #expect(MigratedGuards(in: log.state).candidates == [])
  }

  @Test func `a migrated path that a team may name stays within its root`() {
    var grants = HostGrants()
    grants.fileRoots = PathRoots(["/srv/{namespace}"])
    let kept = HostPermission(.fileRoots, in: "shop", path: "/srv/bank/ca")
    #expect(HostConfinement(grants, migrated: [kept]).roots != HostConfinement(grants).roots)
    #expect(HostConfinement(grants, migrated: [kept], teams: ["bank"]).roots == HostConfinement(grants).roots)
  }
}
