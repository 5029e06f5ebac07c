import Capture
import Glibc

/// systemctl(1)
enum Systemctl {
  /// As sd_booted(3) tells it.
  static var isRunning: Bool { access("/run/systemd/system", F_OK) == 0 }

  static func run(_ arguments: String...) throws { try ChildProcess.output(of: ["systemctl"] + arguments) }

  static func facts(of unit: String) throws -> UnitFacts {
    UnitFacts(shown: try ChildProcess.output(of: ["systemctl", "show", unit]))
  }

  static func property(_ name: String, of unit: String) throws -> String {
    let output = try ChildProcess.output(of: ["systemctl", "show", "--value", "--property", name, unit])
    return String(output.split(separator: "\n").last ?? "")
  }
}
