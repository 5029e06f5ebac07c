import Testing

@testable import Proxy

@Suite struct RequestPhaseTests {
  /// The transitions of a request that an upstream answers.
  private static let path: [@Sendable (inout RequestPhase) -> Void] = [
    { $0.begin() }, { $0.beginAttempt() }, { $0.beginSending() }, { $0.beginResponse() },
  ]

  private static func phase(after steps: Int) -> RequestPhase { path.prefix(steps).reduce(into: RequestPhase()) { $1(&$0) } }

  @Test(arguments: 0...4) func `a request is in one phase at a time`(steps: Int) {
    let phase = Self.phase(after: steps)
    let flags = [phase.isIdle, phase.isDeciding, phase.isConnecting, phase.isSending, phase.isResponding, phase.isTunnel]
    #expect(flags.indices.filter { flags[$0] } == [steps])
    #expect(phase.isAttempting == (2...3).contains(steps))
    #expect(phase.awaitsResponse == (1...3).contains(steps))
    #expect(phase.hasResponse == (steps == 4))
  }

  @Test(arguments: 1...4) func `a request ends once in any phase, and the next can begin`(steps: Int) {
    var phase = Self.phase(after: steps)
    let ends = [phase.end(), phase.end()]
    #expect(ends == [true, false])
    phase.begin()
    #expect(phase.isDeciding)
  }

  @Test(arguments: 2...4) func `an attempt or a held response can give way to another attempt`(steps: Int) {
    var phase = Self.phase(after: steps)
    phase.reconsider()
    #expect(phase.isDeciding)
    phase.beginAttempt()
    #expect(phase.isConnecting)
  }

  @Test(arguments: [1, 3]) func `a CONNECT or an upgrade leaves no room for a reply`(steps: Int) {
    var phase = Self.phase(after: steps)
    phase.beginTunnel()
    #expect(phase.isTunnel && phase.hasResponse && !phase.awaitsResponse)
  }
}
