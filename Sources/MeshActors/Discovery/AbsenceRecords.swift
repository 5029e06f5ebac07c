import Consensus
import Primitives

/// Stores the time at which each name lost its last workload, so that the time survives a restart and a move of the discovery
/// role.
///
/// One record for each name could use up the limit that all auxiliary records share. So the names are spread over a fixed
/// number of records, each with lines of the form `<name> <seconds since 1970>`.
struct AbsenceRecords {
  private static let kind: MeshRecords.Kind = .kept("AbsentNames")
  /// With every address allocated, a record has about 500 lines.
  private static let count: UInt64 = 128

  private let records: [RecordKey: ObjectRecord]

  init(_ control: ControlState) { records = control.auxiliary.mesh[Self.kind] }

  var times: [String: Int64] {
    var times: [String: Int64] = [:]
    for line in records.values.flatMap({ $0.bytes.split(separator: ASCII.newline) }) {
      let words = line.split(separator: ASCII.space).map { String(decoding: $0, as: UTF8.self) }
      if words.count == 2 { times[words[0]] = Int64(words[1]) }
    }
    return times
  }

  /// Returns the change after which exactly these times are stored, or nil if they already are.
  func change(to times: [String: Int64]) -> AuxiliaryChange? {
    var wanted: [RecordKey: [UInt8]] = [:]
    for (name, time) in times.sorted(by: { $0.key < $1.key }) {
      wanted[Self.key(of: name), default: []] += "\(name) \(time)\n".utf8
    }
    var change = AuxiliaryChange()
    for (key, bytes) in wanted where records[key]?.bytes != bytes { change.puts.append(ObjectPut(key: key, bytes: bytes)) }
    change.deletes = records.keys.filter { wanted[$0] == nil }
    return change.puts.isEmpty && change.deletes.isEmpty ? nil : change
  }

  private static func key(of name: String) -> RecordKey {
    kind.key(name: String(FNV1a.hash(name.utf8) % count))
  }
}
