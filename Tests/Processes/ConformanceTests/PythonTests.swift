import FoundationEssentials
import Glibc
import TestSupport
import Testing

/// `scripts/install/find-python`: tests run with the Python that their modules were installed for.
@Suite struct PythonTests {
  private let folder = "\(FileManager.default.temporaryDirectory.path)/find-python-\(UInt32.random(in: .min ... .max))"
  private static let script = Repository.path("scripts/install/find-python")
  /// A module that no Python has.
  private static let module = "module_of_this_test"

  private func run(_ programs: [String: String]) throws -> (status: Int32, printed: String) {
    defer { try? FileManager.default.removeItem(atPath: folder) }
    try FileManager.default.createDirectory(atPath: folder, withIntermediateDirectories: true)
    for (name, text) in programs {
      try "#!/bin/sh\n\(text)\n".write(toFile: "\(folder)/\(name)", atomically: true, encoding: .utf8)
      chmod("\(folder)/\(name)", 0o755)
    }
    let process = try RunningProcess(
      ["bash", Self.script, Self.module], environment: ["PATH=\(folder):/usr/bin:/bin", "MESH_INSTALL_NOTHING="],
      log: "\(folder)/printed",
      errors: "/dev/null")
    let status = try process.ended()
    return (status, process.output.split(separator: "\n").last.map(String.init) ?? "")
  }

  @Test func `the Python that has the module comes before the first in PATH`() throws {
    let found = try run(["python3": "exit 1", "python3.12": "exit 0"])
    #expect(found.status == 0 && found.printed == "\(folder)/python3.12")
  }

  @Test func `what is installed is run by who it was installed for`() throws {
    // Stands for Debian's packages, which bring a Python of their own.
    let install =
      "case \"$*\" in *install*python3-module_of_this_test*) printf '#!/bin/sh\\n' > \(folder)/python3.11; chmod 755 \(folder)/python3.11;; esac"
    let found = try run(["python3": "exit 1", "apt-get": install, "sudo": "[ \"$1\" = -n ] && shift; exec \"$@\""])
    #expect(found.status == 0 && found.printed == "\(folder)/python3.11")
  }

  @Test func `where nothing can be installed a line says so`() throws {
    let found = try run(["python3": "exit 1", "apt-get": "echo 'E: no such package'; exit 100", "sudo": "exit 1"])
    #expect(found.status == 1 && found.printed.contains("python3-\(Self.module)"))
  }
}
