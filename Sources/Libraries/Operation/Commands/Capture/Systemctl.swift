import Capture
import Glibc

/// systemctl(1)
enum Systemctl {
  /// Whether the host runs systemd, by the same test as sd_booted(3).
  static var isRunning: Bool { access("/run/systemd/system", F_OK) == 0 }

  static func run(_ arguments: String...) throws { try run(arguments) }
  static func run(_ arguments: [String]) throws { try ChildProcess.output(of: ["systemctl"] + arguments) }

  static func facts(of unit: String) throws -> UnitFacts {
    UnitFacts(shown: try ChildProcess.output(of: ["systemctl", "show", unit]))
  }

  /// A pattern stands for the loaded units that match it.
  static func facts(ofAll units: [String]) throws -> [UnitFacts] {
    UnitFacts.all(shown: try ChildProcess.output(of: ["systemctl", "show", "--"] + units))
  }

  static func facts(ofLoaded unit: String) throws -> UnitFacts {
    let facts = try facts(of: unit)
    guard facts["LoadState"] == "loaded" else {
      throw CommandFailure("systemd has no unit \(unit); see: systemctl list-unit-files")
    }
    return facts
  }

  /// Throws unless systemd knows `instance`, which is an instance of one of the mesh-node package's template units.
  static func requirePackaged(_ instance: String) throws {
    guard try property("LoadState", of: instance) != "loaded" else { return }
    throw CommandFailure(
      "systemd has no unit \(instance.prefix { $0 != "@" })@.service: install the mesh-node package, which has it")
  }

  static func property(_ name: String, of unit: String) throws -> String {
    let output = try ChildProcess.output(of: ["systemctl", "show", "--value", "--property", name, unit])
    return String(output.split(separator: "\n").last ?? "")
  }
}
