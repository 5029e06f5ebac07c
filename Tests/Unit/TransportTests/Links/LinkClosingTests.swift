import Dispatch
import Glibc
import Networking
import Testing

@testable import Transport

@Suite(.timeLimit(.minutes(5))) struct LinkClosingTests {
  /// Of reading, by the loop's thread.
  private func systemCalls(of loop: EventLoop) async throws -> Int {
    let text: String = await withCheckedContinuation { continuation in
      loop.post {
        let file = open("/proc/thread-self/io", O_RDONLY)
        defer { close(file) }
        var bytes = [UInt8](repeating: 0, count: 512)
        let count = read(file, &bytes, bytes.count)
        continuation.resume(returning: String(decoding: bytes.prefix(max(0, count)), as: UTF8.self))
      }
    }
    return try #require(text.split(separator: "\n").first { $0.hasPrefix("syscr: ") }.flatMap { Int($0.dropFirst(7)) })
  }

  @Test func `a link that closes sleeps while its peer is slow`() async throws {
    let (near, far) = (try LinkNode("a", Credentials("a").link()), try LinkNode("b", Credentials("b").link()))
    near.network.setPeers([far.name: far.address])
    _ = (try await near.log.up("b"), try await far.log.up("a"))
    let thaw = DispatchSemaphore(value: 0)
    await withCheckedContinuation { frozen in
      far.network.loop.post {
        frozen.resume()
        thaw.wait()
      }
    }
    let before = try await systemCalls(of: near.network.loop)
    await near.network.close(reason: "done")
    thaw.signal()
    #expect(try await systemCalls(of: near.network.loop) - before < 50)
    await far.stop()
    await near.stop()
  }
}
