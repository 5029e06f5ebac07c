import Primitives

/// An `EnvironmentFile=` whose variables hold the arguments of a unit's commands.
public struct OptionsFile: Sendable {
  private static let suffix = ".env"

  public let path: String

  init(named name: String, in directory: String) { path = "\(directory)/\(name)\(Self.suffix)" }

  static func names(in directory: String) -> [String] {
    SystemFile.names(in: directory).filter { $0.hasSuffix(suffix) }.map { String($0.dropLast(suffix.count)) }
  }

  /// The line that assigns the arguments to a variable. It quotes twice, because systemd unquotes when it reads the file, and again when
  /// it splits the variable into arguments.
  static func line(_ variable: String, _ arguments: [String]) -> String {
    func escape(_ text: String, _ special: String) -> String {
      text.unicodeScalars.map { special.unicodeScalars.contains($0) ? "\\\($0)" : String($0) }.joined()
    }
    let words = arguments.map { "'\(escape($0, #"\'"#))'" }
    return "\(variable)=\"\(escape(words.joined(separator: " "), "\\\"$`"))\""
  }

  /// Reads back what `line` has written.
  static func arguments(ofLine line: some StringProtocol) -> [String] {
    var words: [String] = []
    var word: String? = nil
    var isEscaped = false
    var inner = String.UnicodeScalarView()
    // First undo the double quotes around the whole value, and then the single quotes around each argument.
    for scalar in line.drop(while: { $0 != "=" }).dropFirst().unicodeScalars {
      let isQuoting = scalar == "\\" || scalar == "\""
      if isEscaped || !isQuoting { inner.append(scalar) }
      isEscaped = !isEscaped && scalar == "\\"
    }
    for scalar in inner {
      if !isEscaped, scalar == "'" {
        if let done = word.take() { words.append(done) } else { word = "" }
      } else if isEscaped || scalar != "\\" {
        word?.unicodeScalars.append(scalar)
      }
      isEscaped = !isEscaped && scalar == "\\"
    }
    return words
  }

  /// The arguments that the file stores in `variable`, or in all variables if that is nil.
  func arguments(in variable: String? = nil) -> [String] {
    let lines = (SystemFile.text(path)?.split(separator: "\n") ?? []).filter { !$0.hasPrefix("#") }
    return lines.filter { line in variable.map { line.hasPrefix("\($0)=") } ?? true }.flatMap { Self.arguments(ofLine: $0) }
  }

  private func values(of option: String) -> [Substring] {
    let start = "--\(option)="
    return arguments().filter { $0.hasPrefix(start) }.map { $0.dropFirst(start.count) }
  }

  public var service: (namespace: String, name: String)? {
    values(of: "service").last.map { (String(values(of: "namespace").last ?? "default"), String($0)) }
  }

  /// Nil if the account is that of the WorkloadGroup, or if an earlier release has left it at `default`.
  public var namedAccount: String? { values(of: "service-account").last.map(String.init) }
  public var serviceAccount: String { namedAccount ?? "default" }
  public var group: String? { values(of: "group").last.map(String.init) }

  /// The further services of `--service-check`, in the namespace of `service`.
  public var checkedServices: [String] { values(of: "service-check").map { String($0.prefix { $0 != "=" }) } }

  /// The name of the unit's workload, which is the last argument of its `mesh-node workload withdraw` command.
  public var workload: String? { arguments(in: "WITHDRAW_OPTIONS").last }

  public var privatePortLabels: [String] {
    values(of: "label").filter { PrivatePortLabel.isAboutPorts($0) }.map(String.init)
  }

  /// The arguments of the unit's `mesh-node run`.
  public var runArguments: [String] { arguments(in: "RUN_OPTIONS") }

  public var controlGroups: [ControlGroup] { values(of: "cgroup").compactMap { try? ControlGroup(String($0)) } }
}
