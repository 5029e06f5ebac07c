import Glibc
import Networking
import Synchronization
import TestSupport
import Testing

@Suite struct BlockingCallsTests {
  private final class Disk: Sendable {
    let hangs: Atomic<Bool> = Atomic(true)
    let hung: Atomic<Int> = Atomic(0)

    /// Negative keys hang.
    func ask(_ key: Int) -> Int {
      guard key < 0 else { return key }
      hung.add(1, ordering: .relaxed)
      while hangs.load(ordering: .relaxed) { poll(nil, 0, 5) }
      return key
    }
  }

  @Test func `a hung key has one call, keeps no other waiting, and is answered again afterwards`() async throws {
    let disk = Disk()
    defer { disk.hangs.store(false, ordering: .relaxed) }
    let calls = BlockingCalls<Int, Int>(patience: .milliseconds(100), hasOwnDescriptors: false) { disk.ask($0) }
    try await eventually("the other keys to be answered") {
      await calls.values(for: Set(-8...1)) == [0: 0, 1: 1] && disk.hung.load(ordering: .relaxed) >= 8
    }
    _ = await calls.values(for: Set(-8...1))
    let hung: Int = disk.hung.load(ordering: .relaxed)
    #expect(hung == 8)
    disk.hangs.store(false, ordering: .relaxed)
    try await eventually("the hung key to be answered") { await calls.values(for: [-1]) == [-1: -1] }
  }

  @Test func `a file is read anew when it has changed`() async throws {
    let path = "\(try makeTemporaryDirectory())/ca.pem"
    let reader = TLSFileReader()
    for text in ["first", "the second"] {
      try write(text, to: path)
      try await eventually("the file to be read") { (try? await reader.read([path]).pem(path)) == Array(text.utf8) }
    }
  }
}
