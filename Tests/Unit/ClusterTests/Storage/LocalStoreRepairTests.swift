import Glibc
import Testing

@testable import Cluster

struct LocalStoreRepairTests {
  private let directory: StorageTests.Directory
  private var file: String { "\(directory.path)/local.db" }

  init() throws {
    directory = try StorageTests.Directory()
    let store = try LocalStore(directory: directory.path)
    try store.set(StoredFact.gateways, [7])
    try store.set(StoredFact.recordedCalls, [UInt8](repeating: 1, count: 10_000))
  }

  private func repair() throws -> String? { try LocalStoreRepair(directory: directory.path).run() }

  @Test func `a whole file stays`() throws {
    #expect(try repair() == nil && !fileExists("\(file).damaged"))
  }

  @Test func `after any damage the store reads and writes`() throws {
    let whole = try readFile(file, bytesMax: 1 << 20)
    let rotten: [[UInt8]] = (Array(0..<110) + stride(from: 3_800, to: whole.count, by: 149)).map { place in
      var bytes = whole
      bytes[place] ^= 0x14
      return bytes
    }
    let cut: [[UInt8]] = [0, 1, 100, 4_096, whole.count - 1].map { Array(whole.prefix($0)) }
    for (index, bytes) in (rotten + cut).enumerated() {
      unlink("\(file)-wal")
      try replaceFile(file, with: bytes, mode: 0o600)
      #expect(throws: Never.self, "damage \(index)") {
        _ = try repair()
        let store = try LocalStore(directory: directory.path)
        _ = try store.value(StoredFact.recordedCalls)
        try store.keep([1] as [UInt8])
      }
    }
  }

  @Test(arguments: [StoredFact.gateways, StoredFact.recordedCalls])
  func `added gateways are kept, or named as lost`(damaged: String) throws {
    try Database(file: file).execute("UPDATE facts SET crc = 0 WHERE key = ?", [.text(damaged)])
    let note = try #require(try repair())
    let areLost = damaged == StoredFact.gateways
    #expect(note.contains("local.db.damaged") && note.contains("gateway add") == areLost)
    #expect(try LocalStore(directory: directory.path).value(StoredFact.gateways) == (areLost ? nil : [7]))
  }
}
