/// A systemd service that is a workload, and the files that make it one.
///
/// The service moves into a slice of its own, below the one it had. Its own control group is new at each start; the slice's stays, so
/// rules are in place before the first process runs, and hold over restarts of the service while the node is away.
public struct AttachedUnit: Hashable, Sendable {
  private static let optionsDirectory = "/etc/mesh/workloads"
  private static let unitsDirectory = "/etc/systemd/system"
  private static let suffix = ".service"
  private static let sliceSuffix = ".slice"
  private static let optionsSuffix = ".env"

  /// Without `.service`.
  public let name: String

  public init(_ text: String) throws(CaptureError) {
    name = text.hasSuffix(Self.suffix) ? String(text.dropLast(Self.suffix.count)) : text
    let isValid = name.allSatisfy { $0.isASCII && ($0.isLetter || $0.isNumber || "-_.@".contains($0)) }
    guard isValid, let first = name.first, first.isLetter || first.isNumber, !name.hasSuffix("@"),
      name.utf8.count <= CaptureLimits.unitNameBytesMax
    else {
      throw CaptureError(
        "a unit is named like reviews.service or reviews@1.service, in at most \(CaptureLimits.unitNameBytesMax) letters, digits "
          + "and -_.@, not \(text.debugDescription)")
    }
    guard name != "mesh-node", !name.hasPrefix("mesh-workload@"), !name.hasPrefix("mesh-withdraw@") else {
      throw CaptureError("\(text) is a part of the mesh itself: name the application's unit")
    }
  }

  /// Those of this host.
  public static var all: [AttachedUnit] {
    SystemFile.names(in: optionsDirectory).filter { $0.hasSuffix(optionsSuffix) }.compactMap {
      try? AttachedUnit(String($0.dropLast(optionsSuffix.count)))
    }
  }

  public var service: String { name + Self.suffix }
  /// Holds the registration, from before the service starts until it has stopped.
  public var workloadService: String { "mesh-workload@\(service)" }
  /// Is stopped ahead of the service, and then withdraws the workload.
  public var withdrawService: String { "mesh-withdraw@\(service)" }

  public var dropInPath: String { "\(Self.unitsDirectory)/\(service).d/mesh.conf" }
  private var workloadDropInPath: String { "\(Self.unitsDirectory)/\(workloadService).d/mesh.conf" }
  private var optionsPath: String { "\(Self.optionsDirectory)/\(name)\(Self.optionsSuffix)" }
  private var nameServicePath: String { "\(Self.unitsDirectory)/\(service).d/mesh.nsswitch" }
  /// The drop-in, which puts the others to use, comes last.
  public var paths: [String] { [optionsPath, nameServicePath, workloadDropInPath, dropInPath] }

  private var header: String { "# Written by `mesh-node attach`, removed by `mesh-node detach \(name)`." }
  public var hasForeignDropIn: Bool { SystemFile.text(dropInPath)?.contains(header) == false }

  public struct Options: Sendable {
    /// The slice that the service is in now.
    public var slice = "system.slice"
    /// Arguments of `mesh-node run` and `mesh-node withdraw`.
    public var run: [String] = []
    public var withdraw: [String] = []
    public var failsClosed = false
    /// `nsswitch.conf` for the service, where the host's will not do.
    public var nameServiceSwitch: String?
    public var hidesNSCD = false

    public init() {}
  }

  /// Contents by path.
  public func files(_ options: Options) -> [String: String] {
    let slices = slices(below: options.slice)
    let slice = slice(below: options.slice)
    var dropIn = [
      header, "[Unit]", "\(options.failsClosed ? "Requires" : "Wants")=\(workloadService)", "After=\(workloadService)",
      "Wants=\(withdrawService)", "", "[Service]", "Slice=\(slice)",
    ]
    if options.nameServiceSwitch != nil { dropIn.append("BindReadOnlyPaths=\(nameServicePath):\(NameServiceSwitch.path)") }
    if options.hidesNSCD { dropIn.append("InaccessiblePaths=-\(NameServiceSwitch.nscdDirectory)") }
    let run = ["--cgroup=\(slices.joined(separator: "/"))"] + options.run
    let environment = [header, "RUN_OPTIONS=\(Self.variable(run))", "WITHDRAW_OPTIONS=\(Self.variable(options.withdraw))"]
    var files = [dropInPath: dropIn, workloadDropInPath: [header, "[Service]", "Slice=\(slice)"], optionsPath: environment]
      .mapValues { $0.joined(separator: "\n") + "\n" }
    files[nameServicePath] = options.nameServiceSwitch
    return files
  }

  /// The slice that the service moves into.
  public func slice(below parent: String) -> String { slices(below: parent).last ?? parent }

  /// From the outermost to its own. Dashes in a slice's name separate its ancestors (systemd.slice(5)).
  private func slices(below parent: String) -> [String] {
    let own = "mesh_" + name.map { $0 == "-" ? #"\x2d"# : $0 == "@" ? #"\x40"# : String($0) }.joined()
    var parts = parent.dropLast(Self.sliceSuffix.count).split(separator: "-").map(String.init)
    if parts.last != own { parts.append(own) }
    return parts.indices.map { parts[...$0].joined(separator: "-") + Self.sliceSuffix }
  }

  /// systemd unquotes twice: when it reads the file, and when it splits the variable into arguments.
  private static func variable(_ arguments: [String]) -> String {
    func escape(_ text: String, _ special: String) -> String {
      text.unicodeScalars.map { special.unicodeScalars.contains($0) ? "\\\($0)" : String($0) }.joined()
    }
    let words = arguments.map { "'\(escape($0, #"\'"#))'" }
    return "\"\(escape(words.joined(separator: " "), "\\\"$`"))\""
  }
}
