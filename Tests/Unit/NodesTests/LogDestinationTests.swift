import Glibc
import Proxy
import SnapshotModel
import Telemetry
import TestSupport
import Testing

@testable import Nodes

/// Lines of a log never go into a file that is something else.
@Suite struct LogDestinationTests {
  private func logsInto(_ path: String) -> String {
    do {
      _ = try LogDestination(path: path).write(Array("line\n".utf8), moved: {})
      return text(of: path)
    } catch {
      return error.description
    }
  }

  @Test func `a log goes on, and nothing else is written into`() throws {
    let directory = try makeTemporaryDirectory()
    let path = "\(directory)/file"
    #expect(logsInto(path) == "line\n")
    #expect(logsInto(path) == "line\nline\n")
    for (contents, what) in [
      ("SQLite format 3\0\u{10}", "a database"), ("-----BEGIN PRIVATE KEY-----\n", "a key"), ("\u{7F}ELF\0", "other contents"),
    ] {
      try write(contents, to: path)
      #expect(logsInto(path).contains(what))
      #expect(text(of: path) == contents)
    }
    #expect(logsInto(directory).contains("a directory"))
    #expect(logsInto("/dev/null") == "")
    unlink(path)
    rmdir(directory)
  }

  @Test func `a configuration cannot name the node's own files`() throws {
    let directory = try makeTemporaryDirectory()
    let logs = RequestLogs(in: directory, try NodeLog(node: "", path: "/dev/null"))
    for name in ["raft.db", "node.json", "admin.sock", "mesh-audit.log", "kubernetes-api", "modules", "access.log"] {
      logs.options(for: AccessLog(file: "/x/\(name)", format: .text), over: ProxyOptions()).accessLog?(Array("line\n".utf8))
      try eventually("the line in \(name)") { text(of: "\(directory)/access-logs/\(name)") == "line\n" }
      unlink("\(directory)/access-logs/\(name)")
    }
    #expect(logs.sink("/x/..") == nil)
    #expect(rmdir("\(directory)/access-logs") == 0 && rmdir(directory) == 0, "nothing else was made")
  }

  @Test func `access logs are limited in number, and one that is no longer used makes room`() throws {
    let directory = try makeTemporaryDirectory()
    let logs = RequestLogs(in: directory, try NodeLog(node: "", path: "/dev/null"), filesMax: 1)
    func opens(_ path: String) -> Bool { logs.sink(path) != nil }
    func opened(besides path: String) -> [Bool] { withExtendedLifetime(logs.sink(path)) { [opens("/x/a"), opens("/x/b")] } }
    #expect(opened(besides: "/x/a") == [true, false])
    try eventually("the first to be closed") { opens("/x/b") }
    #expect(opened(besides: "/x/b") == [false, true])
    for name in ["a", "b"] { unlink("\(directory)/access-logs/\(name)") }
    rmdir("\(directory)/access-logs")
    rmdir(directory)
  }
}
