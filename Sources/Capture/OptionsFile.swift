/// An `EnvironmentFile=` whose variables hold the arguments of a unit's commands.
public struct OptionsFile: Sendable {
  private static let suffix = ".env"

  public let path: String

  init(named name: String, in directory: String) { path = "\(directory)/\(name)\(Self.suffix)" }

  static func names(in directory: String) -> [String] {
    SystemFile.names(in: directory).filter { $0.hasSuffix(suffix) }.map { String($0.dropLast(suffix.count)) }
  }

  /// systemd unquotes twice: when it reads the file, and when it splits the variable into arguments.
  static func line(_ variable: String, _ arguments: [String]) -> String {
    func escape(_ text: String, _ special: String) -> String {
      text.unicodeScalars.map { special.unicodeScalars.contains($0) ? "\\\($0)" : String($0) }.joined()
    }
    let words = arguments.map { "'\(escape($0, #"\'"#))'" }
    return "\(variable)=\"\(escape(words.joined(separator: " "), "\\\"$`"))\""
  }

  /// The values of an option whose values need no escapes, as names do.
  private func values(of option: String) -> [Substring] {
    let start = "--\(option)="
    return (SystemFile.text(path)?.split(separator: "'") ?? []).filter { $0.hasPrefix(start) }.map { $0.dropFirst(start.count) }
  }

  public var service: (namespace: String, name: String)? {
    values(of: "service").last.map { (String(values(of: "namespace").last ?? "default"), String($0)) }
  }

  /// The further services of `--service-check`, in the namespace of `service`.
  public var checkedServices: [String] { values(of: "service-check").map { String($0.prefix { $0 != "=" }) } }

  /// The name of a unit's workload, which is the last argument of its withdrawal.
  public var workload: String? {
    let line = SystemFile.text(path)?.split(separator: "\n").first { $0.hasPrefix("WITHDRAW_OPTIONS=") }
    return line?.split(separator: "'").dropLast().last.map(String.init)
  }

  /// The names of slices have backslashes, which the file has escaped twice.
  func captures(_ group: String) -> Bool {
    let wanted = "'--cgroup=\(group.drop { $0 == "/" })'".filter { $0 != "\\" }
    return SystemFile.text(path)?.filter { $0 != "\\" }.contains(wanted) == true
  }
}
