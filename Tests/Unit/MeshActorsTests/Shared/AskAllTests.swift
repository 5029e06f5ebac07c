import MeshActors
import Testing

@Suite struct AskAllTests {
  /// Each task waits for the one after it, so they must run concurrently, and they end in reverse order.
  @Test func `all keys are asked at once, and the results keep their order`() async {
    let turns = (0..<20).map { _ in AsyncStream.makeStream(of: Void.self) }
    let (streams, signals) = (turns.map(\.stream), turns.map(\.continuation))
    signals[19].finish()
    let results = await askAll(Array(0..<20)) { index -> String? in
      for await _ in streams[index] {}
      if index > 0 { signals[index - 1].finish() }
      return index == 7 ? nil : "result \(index)"
    }
    #expect(results.map(\.key) == Array(0..<20))
    #expect(results.map(\.value) == (0..<20).map { $0 == 7 ? nil : "result \($0)" })
  }
}
