import FoundationEssentials
import Glibc
import TestSupport
import Testing

/// Runs the program of docs/internals/actors.md as three processes.
@Suite final class ClusterExampleTests {
  private let directory: String
  private let ports = ["a": closedPort(), "b": closedPort(), "c": closedPort(), "d": closedPort()]
  private var processes: [RunningProcess] = []

  init() throws { directory = try makeTemporaryDirectory() }

  deinit {
    for process in processes { process.kill() }
    try? FileManager.default.removeItem(atPath: directory)
  }

  private func start(_ name: String) throws -> RunningProcess {
    let arguments = [Programs.rooms, name, "127.0.0.1:\(try #require(ports[name]))", "localhost:\(try #require(ports["a"]))"]
    let process = try RunningProcess(arguments, log: "\(directory)/\(processes.count)")
    processes.append(process)
    return process
  }

  private func startThree() throws {
    let names = ["a", "b", "c"]
    for (name, process) in zip(names, try names.map(start)) {
      for other in names where other != name { try expect("entered Room/lobby@\(other)", from: process) }
    }
  }

  private func expect(_ line: String, from process: RunningProcess) throws {
    try eventually("'\(line)' in \(process.log)") { process.output.contains(line) }
  }

  @Test func `the manual shows this program`() {
    let source = text(of: Repository.path("Tests/Processes/ClusterExample/main.swift"))
    #expect(text(of: Repository.path("docs/internals/actors.md")).contains("```swift\n\(source)```"))
  }

  @Test(arguments: [(0, "a"), (2, "c")]) func `a killed node ends its watches, and can return`(index: Int, name: String) throws
  {
    try startThree()
    processes[index].kill()
    for survivor in processes where survivor.isRunning {
      try expect("lost Room/lobby@\(name): nodeGone", from: survivor)
      try expect("\(name) is dead", from: survivor)
    }
    try expect("a is alive, b is alive, c is alive", from: start(name))
  }

  @Test func `a frozen node is declared dead, and alive when it continues`() throws {
    try startThree()
    processes[2].signal(SIGSTOP)
    try expect("lost Room/lobby@c: nodeGone", from: processes[1])
    try expect("c is dead", from: processes[1])
    processes[2].signal(SIGCONT)
    try eventually("c to return") { processes[1].output.contains(/(?s)c is dead.*c is alive.*entered Room\/lobby@c/) }
  }

  @Test func `an error of the program crosses processes`() throws {
    try startThree()
    try expect(#"the lobby of b is full with ["a", "c"]"#, from: start("d"))
  }
}
