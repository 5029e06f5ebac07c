import HTTP2
import Primitives
import Testing
import Traffic

@testable import Proxy

@Suite struct ToldPatienceTests {
  /// Whether each patience, in seconds, is announced when they follow each other every second.
  private func announced(_ patiences: [Int]) -> [Bool] {
    let session = HTTP2Session(.client, limits: .mesh)
    var told = ToldPatience()
    return patiences.enumerated().map { second, seconds in
      told.tell(
        Patience(present: .seconds(seconds), withOtherInstance: .seconds(15)), in: session, at: .zero + .seconds(second))
    }
  }

  @Test func `a longer patience is announced only when it has lasted, and a shorter one at once`() {
    #expect(announced([15, 150, 15, 150, 150, 15]) == [true, false, false, false, false, false])
    #expect(announced([15, 150, 150, 150, 15]) == [true, false, false, true, true])
    #expect(announced([150, 15]) == [true, true])
  }
}
