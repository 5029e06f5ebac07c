import TestSupport
import Testing

@testable import Proxy

@Suite struct LuaSliceTests {
  /// `print` stands for a slow library function: each call outlasts a slice.
  @Test(.enabled(if: Installed.luaJIT, "LuaJIT is missing"), arguments: [("keep = string.rep('x', 2^21)", 19), ("", 8)])
  func `slow calls in a loop do not share a slice`(start: String, slicesMin: Int) throws {
    var slices = 0
    let state = try LuaState(
      mayGoOn: {
        slices += 1
        return true
      },
      host: { _ in
        let end = ContinuousClock.now + FilterLimits.slice * 4
        while ContinuousClock.now < end {}
        return []
      })
    try state.call(["load", "\(start) for index = 1, 20 do print() end"].map { Array($0.utf8) })
    #expect(slices >= slicesMin)
  }
}
