import Consensus
import Primitives
import Testing

@testable import KubernetesAPI

@Suite struct AuxiliaryStoreTests {
  private var state = ControlState()
  private let services: Resource
  private let key: RecordKey

  init() throws {
    services = try resource("Service")
    key = services.key(ObjectName(namespace: "n", name: "s"))
  }

  @discardableResult
  private mutating func write(object: UInt8? = nil, record: UInt8? = nil, deletes: Bool = false, on version: UInt64? = nil)
    throws -> AppliedEntry
  {
    var auxiliary = AuxiliaryChange()
    auxiliary.puts = record.map { [ObjectPut(key: key, bytes: [$0])] } ?? []
    auxiliary.preconditions[key] = version.map { LogIndex($0) }
    let index = state.applied.index.next
    let change = ObjectTransaction(
      puts: object.map { [ObjectPut(key: key, bytes: [$0])] } ?? [], deletes: deletes ? [key] : [],
      id: TransactionID(high: 0, low: index.number), epoch: RoleEpoch(0), author: "test",
      auxiliary: record == nil ? nil : auxiliary)
    return try state.apply(
      LogEntry(index: index, term: Term(1), payload: .command(ControlCommand.configuration(change).encoded())))
  }

  @Test mutating func `a record makes no revision, and goes with its object`() throws {
    try write(object: 1)
    #expect(try write(record: 1).touched == .auxiliary)
    #expect(state.revision == LogIndex(1) && state.storeRevision == LogIndex(2))
    try write(deletes: true)
    #expect(state.auxiliary.records.isEmpty)
  }

  @Test mutating func `the mesh's own records are found by kind, also in a restored state`() throws {
    let (served, kept) = (MeshRecords.Kind.served("Weight"), MeshRecords.Kind.kept("Order"))
    func write(_ kind: MeshRecords.Kind, _ content: [UInt8]?) throws -> Bool {
      var records = AuxiliaryChange()
      if let content { records.puts = [ObjectPut(key: kind.key(name: "a"), bytes: content)] }
      if content == nil { records.deletes = [kind.key(name: "a")] }
      let (before, index) = (state.auxiliary.mesh, state.applied.index.next)
      let change = ObjectTransaction(
        puts: [], id: TransactionID(high: 0, low: index.number), epoch: RoleEpoch(0), author: "test", auxiliary: records)
      _ = try state.apply(
        LogEntry(index: index, term: Term(1), payload: .command(ControlCommand.configuration(change).encoded())))
      #expect(try ControlState(restoring: state.snapshot()).auxiliary.mesh == state.auxiliary.mesh)
      return state.auxiliary.mesh.hasOtherServedRecords(than: before)
    }
    #expect(try [write(kept, [1]), write(served, [1]), write(served, [1]), write(served, nil)] == [false, true, false, true])
    #expect(state.auxiliary.mesh[kept].values.map(\.bytes) == [[1]] && state.auxiliary.mesh[served].isEmpty)
  }

  @Test mutating func `a failed precondition writes neither object nor record`() throws {
    try write(object: 1, record: 1, on: 0)
    #expect(try write(object: 2, record: 2, on: 0).outcome == .conflict(revision: LogIndex(1)))
    #expect(state.version(of: key) == LogIndex(1))
  }

  @Test mutating func `snapshots and backups keep records`() throws {
    try write(object: 1)
    try write(record: 1)
    try write(record: 2)
    #expect(try ControlState(restoring: state.snapshot()) == state)
    #expect(state.restored(on: try NodeName("n1")) { $1 }.auxiliary == state.auxiliary)
  }

  @Test mutating func `both histories are replayed as one, as far as both reach`() throws {
    try write(object: 1, record: 1)
    try write(record: 2)
    try write(object: 3)
    try write(deletes: true)
    let changes = try #require(state.changes(of: services, after: .zero))
    #expect(changes.map { $0.after.object?.bytes.first } == [1, 1, 3, nil])
    #expect(changes.map { $0.after.auxiliary?.bytes.first } == [1, 2, 2, nil])
    for number in 0..<ControlLimits.revisionsMax { try write(object: UInt8(number)) }
    #expect(state.changes(of: services, after: LogIndex(3)) == nil)
    #expect(state.changes(of: services, after: LogIndex(4))?.count == ControlLimits.revisionsMax)
    let start = state.storeRevision
    for number in 0...1_000 { try write(record: UInt8(number % 2)) }
    #expect(state.changes(of: services, after: start) == nil)
    #expect(state.changes(of: services, after: start.next)?.count == 1_000)
  }
}
