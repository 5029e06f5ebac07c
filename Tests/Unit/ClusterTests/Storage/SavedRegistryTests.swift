import Glibc
import Membership
import Primitives
import Testing

@testable import Cluster

/// The entries of other nodes in `local.db`.
struct SavedRegistryTests {
  private let directory: StorageTests.Directory
  private var registry: Registry

  init() throws {
    directory = try StorageTests.Directory()
    registry = Registry(owner: try NodeName("local"), incarnation: 1, seed: 1, at: .zero)
  }

  /// Takes a node's entry as it is in that life.
  private mutating func hear(_ name: String, life: UInt64 = 1) throws {
    let owner = try NodeName(name)
    var other = Registry(owner: owner, incarnation: life, seed: 1, at: .zero)
    var effects: [Registry.Effect] = []
    let entry = NodeRegistryEntry(certificates: [[UInt8](repeating: 7, count: 500)], meshPort: 15008, trustBundleVersion: 1)
    try other.publish(node: entry, sign: { _ in [1] }, at: .zero, into: &effects)
    #expect(
      registry.merge([try #require(other.signedEntry(.node(owner)))], verify: { _, _, _ in true }, at: .zero).accepted == 1)
  }

  private func digest(of store: LocalStore) throws -> UInt64 {
    var restored = Registry(owner: registry.owner, incarnation: 1, seed: 1, at: .zero)
    restored.restore(try store.savedEntries()?.entries ?? [], verify: { _, _, _ in true }, at: .zero)
    return restored.digestHash
  }

  private var logBytes: Int {
    var status = stat()
    return stat("\(directory.path)/local.db-wal", &status) == 0 ? Int(status.st_size) : 0
  }

  @Test mutating func `a changed entry costs a few pages however many there are`() throws {
    let store = try LocalStore(directory: directory.path)
    for number in 0..<300 { try hear("n\(number)") }
    try store.keep(registry, wallSeconds: 100)
    for (name, life) in [("n7", 2), ("new", 1), ("n150", 2)] as [(String, UInt64)] {
      let before = logBytes
      try hear(name, life: life)
      try store.keep(registry, wallSeconds: 200)
      #expect((1...20_000).contains(logBytes - before))
    }
    let before = logBytes
    try store.keep(registry, wallSeconds: 300)
    #expect(logBytes == before)
    #expect(try digest(of: store) == registry.digestHash)
    #expect(try store.savedEntries()?.savedAt == 200)
  }

  @Test mutating func `entries of a forgotten node go, also when it was forgotten between two processes`() throws {
    for name in ["n1", "n2", "n3"] { try hear(name) }
    var effects: [Registry.Effect] = []
    do {
      let store = try LocalStore(directory: directory.path)
      try store.keep(registry, wallSeconds: 100)
      registry.forget(try NodeName("n1"), into: &effects)
      try store.keep(registry, wallSeconds: 100)
      #expect(try store.savedEntries()?.entries.count == 2)
    }
    registry.forget(try NodeName("n2"), into: &effects)
    let store = try LocalStore(directory: directory.path)
    try store.keep(registry, wallSeconds: 100)
    #expect(try digest(of: store) == registry.digestHash)
  }

  @Test mutating func `what an earlier version has saved counts until the next write`() throws {
    try hear("n1")
    try LocalStore(directory: directory.path).keep(registry, wallSeconds: 100)
    try hear("n2")
    let store = try LocalStore(directory: directory.path)
    var saved = ByteWriter()
    saved.uint64(150)
    saved.uint8(1)
    let owners = Dictionary(grouping: registry.keysOfOthers, by: \.owner)
    saved.count(owners.count)
    for keys in owners.values {
      saved.count(keys.count)
      for entry in keys.compactMap(registry.signedEntry) {
        saved.lengthPrefixed(entry.payload)
        saved.lengthPrefixed(entry.signature)
      }
    }
    try store.set(StoredFact.registryEntries, saved.bytes)
    #expect(try digest(of: store) == registry.digestHash)
    try hear("n3")
    try store.keep(registry, wallSeconds: 200)
    #expect(try store.value(StoredFact.registryEntries) == nil)
    #expect(try digest(of: store) == registry.digestHash)
  }

  @Test mutating func `a damaged record is left out and written again`() throws {
    for name in ["n1", "n2"] { try hear(name) }
    try LocalStore(directory: directory.path).keep(registry, wallSeconds: 100)
    try Database(file: "\(directory.path)/local.db").execute("UPDATE registry SET signature = x'02' WHERE id = 1")
    let store = try LocalStore(directory: directory.path)
    #expect(try store.savedEntries()?.entries.count == 1)
    try store.keep(registry, wallSeconds: 200)
    #expect(try digest(of: store) == registry.digestHash)
  }
}
