import FoundationEssentials
import Primitives
import Testing

@testable import Capture

@Suite struct ReplacementsTests {
  private func container(state: String = "") throws -> EngineContainer {
    let text = #"{"State": {"Pid": 7\#(state)}, "NetworkSettings": {"Networks": {"a": {"IPAddress": "172.18.0.3"}}}}"#
    return EngineContainer(name: "api-1", try JSONDecoder().decode(EngineContainer.Details.self, from: Data(text.utf8)))
  }

  @Test(
    arguments: [([], 2, true), ([], 3, false), (["api"], 29, true), (["api"], 30, false), (["db"], 3, false)]
      as [(Set<String>, Int, Bool)])
  func `callers wait longer after a container's end where a successor is in sight`(
    successors: Set<String>, seconds: Int, waits: Bool
  ) throws {
    var replacements = Replacements()
    replacements.note(try container(), of: "api", hasEnded: false, at: .zero)
    let end = Instant.zero + .seconds(100)
    replacements.expire(at: end, successors: [])
    #expect(replacements.has(7))
    replacements.note(try container(), of: "api", hasEnded: true, at: end)
    replacements.expire(at: end + .seconds(seconds), successors: successors)
    #expect(replacements.formerAddresses(of: "api", used: [:]) == (waits ? ["172.18.0.3"] : nil))
  }

  @Test func `an address that another container has got leads there`() throws {
    var replacements = Replacements()
    replacements.note(try container(), of: "api", hasEnded: true, at: .zero)
    #expect(replacements.formerAddresses(of: "api", used: ["other": ["172.18.0.3"]]) == [])
    #expect(replacements.formerAddresses(of: "db", used: [:]) == nil)
  }

  @Test func `nobody waits for a container that has crashed`() throws {
    var replacements = Replacements()
    replacements.note(try container(), of: "api", hasEnded: true, at: .zero)
    replacements.expire(at: .zero + .seconds(1), successors: ["api"])
    #expect(!replacements.has(7))
  }

  @Test func `a container that ignores its stop signal is not replaced`() throws {
    var replacements = Replacements()
    replacements.note(try container(), of: "api", hasEnded: false, at: .zero)
    replacements.cancel(7)
    #expect(!replacements.has(7))
  }

  @Test(
    arguments: [
      (#", "Health": {"Status": "starting", "FailingStreak": 0}"#, nil),
      (#", "Health": {"Status": "unhealthy", "FailingStreak": 0}"#, nil),
      (#", "Health": {"Status": "unhealthy", "FailingStreak": 3}"#, .unhealthy), (#", "Paused": true"#, .paused),
    ] as [(String, EngineContainer.Condition?)])
  func `a process that was healthy leaves service only by a failed probe or a pause`(
    state: String, expected: EngineContainer.Condition?
  ) throws {
    #expect(try container(state: state).condition(wasHealthy: true) == expected)
    #expect(try container(state: state).condition(wasHealthy: false) != nil)
  }
}
