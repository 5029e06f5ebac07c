import Primitives

/// A systemd unit that is attached to the mesh as a workload, and the files that attach it.
///
/// Capture rules match a cgroup, but systemd makes a new cgroup each time a service starts. So the service moves into a slice
/// of its own, below its former slice, and the rules match the slice's cgroup, which stays. The rules are then in place before
/// the first process runs, and still apply if the service restarts while the node is down.
///
/// A socket or timer unit stays registered as long as that unit is active, whether or not its service runs.
public struct AttachedUnit: Hashable, Sendable {
  private static let optionsDirectory = "/etc/mesh/workloads"
  static let unitsDirectory = "/etc/systemd/system"
  private static let suffix = ".service"
  private static let sliceSuffix = ".slice"
  private static let ownTemplates: [String] = ["mesh-workload@", "mesh-persistent@", "mesh-withdraw@", "mesh-container@"]

  /// A captured program's TCP peer is its own node, which always responds, so its TCP timeouts never fire.
  public static let noteOnTimeouts: String =
    "a program's own TCP timeouts and keepalives have no effect on its calls to workloads; "
    + "a DestinationRule's connectionPool.tcp.idleTimeout ends those that go silent"

  public enum Kind: String, CaseIterable, Sendable { case service, socket, timer }

  /// The unit's name. A `.service` suffix is dropped, but `.socket` and `.timer` are kept.
  public let name: String
  public let kind: Kind
  /// The unit that runs the application. That of a socket or timer may have another name, or be a template.
  public var service: String
  /// Whether the workload stays registered until `detach`, because its processes or sockets may outlive the service.
  public var isPersistent: Bool = false
  /// The service's socket units that other hosts can reach. They move into its slice, which then owns their listeners.
  public var sockets: [String] = []

  public init(_ text: String) throws(CaptureError) {
    name = text.hasSuffix(Self.suffix) ? String(text.dropLast(Self.suffix.count)) : text
    kind = Kind.allCases.first { text.hasSuffix(".\($0)") } ?? .service
    service = (kind == .service ? name : String(name.dropLast(kind.rawValue.count + 1))) + Self.suffix
    let isValid = name.allSatisfy { $0.isASCII && ($0.isLetter || $0.isNumber || "-_.@".contains($0)) }
    guard isValid, let first = name.first, first.isLetter || first.isNumber, kind == .service || !isTemplate,
      name.utf8.count <= CaptureLimits.unitNameBytesMax
    else {
      throw CaptureError(
        "a unit is named like reviews.service, reviews@1.service, reviews@.service or reviews.socket, in at most \(CaptureLimits.unitNameBytesMax) letters, digits "
          + "and -_.@, not \(text.debugDescription)")
    }
    guard name != "mesh-node", !Self.ownTemplates.contains(where: name.hasPrefix) else {
      throw CaptureError("\(text) is a part of the mesh itself: name the application's unit")
    }
  }

  /// All attached units of this host.
  public static var all: [AttachedUnit] { OptionsFile.names(in: optionsDirectory).compactMap { try? AttachedUnit($0) } }

  /// The attached unit whose slice this control group is.
  public static func owning(_ group: ControlGroup) -> AttachedUnit? {
    isOwnSlice(group) ? all.first { $0.optionsFile.controlGroups.contains(group) } : nil
  }

  /// Whether `attach` made this slice. Its name is then like `system-mesh_reviews.slice`.
  static func isOwnSlice(_ group: ControlGroup) -> Bool {
    group.components.last?.split(separator: "-").last?.hasPrefix("mesh_") == true
  }

  /// Whether `other` is this unit, or an instance of it if it is a template.
  public func covers(_ other: some StringProtocol) -> Bool {
    if unit == other { return true }
    return kind == .service && isTemplate && other.hasPrefix(name) && other.hasSuffix(Self.suffix)
  }

  /// Whether a cgroup path belongs to this unit, in any slice. Units of a user's systemd instance never match.
  public func runs(in group: String) -> Bool {
    let service = group.split(separator: "/").first { !$0.hasSuffix(Self.sliceSuffix) }
    return service.map { covers(ControlGroup.unitName(String($0))) } == true
  }

  /// The unit's full name, including its suffix.
  public var unit: String { kind == .service ? service : name }
  /// The default of `--service`.
  public var serviceName: String { ServiceName.made(of: unit.dropLast(kind.rawValue.count + 1).prefix { $0 != "@" }) }
  /// The helper unit that keeps the workload registered from before the service starts until after it stops.
  public var workloadService: String { isPersistent ? persistentService : "mesh-workload@\(name)\(Self.suffix)" }
  public var persistentService: String { "mesh-persistent@\(name)\(Self.suffix)" }
  /// The helper unit that stops before the service does, and withdraws the workload from the mesh when it stops.
  public var withdrawService: String { "mesh-withdraw@\(name)\(Self.suffix)" }

  public var dropInPath: String { Self.dropInPath(of: service) }
  public var optionsFile: OptionsFile { OptionsFile(named: name, in: Self.optionsDirectory) }
  private static func dropInPath(of unit: String) -> String { "\(unitsDirectory)/\(unit).d/mesh.conf" }
  private static func nameServicePath(beside dropIn: String) -> String { dropIn.dropLast("conf".count) + "nsswitch" }

  private var header: String { "# Written by `mesh-node attach`, removed by `mesh-node detach \(name)`." }
  /// Whether a drop-in exists at this path that `attach` did not write for this unit.
  public func isForeign(_ path: String) -> Bool { path.hasSuffix(".conf") && SystemFile.text(path)?.contains(header) == false }

  /// The paths of the unit's drop-ins, each preceded by that of its optional `nsswitch.conf`.
  public var writtenPaths: [String] {
    SystemFile.names(in: Self.unitsDirectory).filter { $0.hasSuffix(".d") }.map { Self.dropInPath(of: String($0.dropLast(2))) }
      .filter { SystemFile.text($0)?.contains(header) == true }.flatMap { [Self.nameServicePath(beside: $0), $0] }
  }

  /// The cgroups of the service's socket units that still listen outside its slice.
  public var straySockets: [ControlGroup] {
    // A drop-in's path is `…/UNIT.d/mesh.conf`.
    let written = writtenPaths.compactMap { $0.split(separator: "/").dropLast().last?.dropLast(".d".count) }
    let names = Set(written + [service.dropLast(Self.suffix.count) + ".socket"]).filter { $0.hasSuffix(".socket") }
    return names.sorted().compactMap { try? ControlGroup("system.slice/\($0)") }.filter { $0.id != nil }
  }

  public struct Options: Sendable {
    /// The slice that the service is in now.
    public var slice = "system.slice"
    /// `UnitFacts.resourceShares`
    public var resourceShares: [String] = []
    /// Arguments of `mesh-node run` and `mesh-node workload withdraw`.
    public var run: [String] = []
    public var withdraw: [String] = []
    public var failsClosed = false
    /// A replacement `nsswitch.conf` for the service, if the host's is unsuitable.
    public var nameServiceSwitch: String?
    public var hidesNSCD = false

    public init() {}
  }

  /// The contents of the files to write, by path: a drop-in for each unit concerned, the options file from which the helper
  /// units read their arguments, and a replacement `nsswitch.conf` if one is needed.
  public func files(_ options: Options) -> [String: String] {
    let slice = slice(below: options.slice)
    let run = ["--cgroup=\(slices(below: options.slice).joined(separator: "/"))"] + options.run
    var dropIns = [service: serviceDropIn(options), workloadService: ["[Service]", "Slice=\(slice)"]]
    // If this unit times out, the service's start fails permanently, and after a power cut the node's peers may take minutes.
    if options.failsClosed { dropIns[workloadService]?.append("TimeoutStartSec=5min") }
    if !options.resourceShares.isEmpty { dropIns[slice] = ["[Slice]"] + options.resourceShares }
    if kind != .service {
      dropIns[name] = triggerDropIn(options)
      dropIns[workloadService]? += ["", "[Unit]", "Description=Mesh workload of \(name)", "PartOf=\(name)"]
      let withdrawal = ["[Unit]", "Description=Withdrawal of \(name) from the mesh", "PartOf=\(name)", "After=\(name)"]
      dropIns[withdrawService] = withdrawal + (isTemplate ? [] : ["After=\(service)"])
    }
    for socket in sockets {
      dropIns[socket, default: ["[Unit]", "Wants=\(workloadService)"]] += ["", "[Socket]", "Slice=\(slice)"]
    }
    var lines = Dictionary(uniqueKeysWithValues: dropIns.map { (Self.dropInPath(of: $0.key), $0.value) })
    lines[optionsFile.path] = [
      OptionsFile.line("RUN_OPTIONS", run), OptionsFile.line("WITHDRAW_OPTIONS", options.withdraw), GuardedPorts.all.assignment,
      "\(GuardedPorts.socketsVariable)=true",
    ]
    var files = lines.mapValues { ([header] + $0).joined(separator: "\n") + "\n" }
    files[Self.nameServicePath(beside: dropInPath)] = options.nameServiceSwitch
    return files
  }

  /// Whether the service is a template unit, as for a socket with `Accept=yes`, which has an instance per connection.
  public var isTemplate: Bool { service.hasSuffix("@\(Self.suffix)") }

  private func serviceDropIn(_ options: Options) -> [String] {
    var lines = ["[Unit]", "\(options.failsClosed ? "Requires" : "Wants")=\(workloadService)", "After=\(workloadService)"]
    if kind == .service, !isPersistent { lines.append("Wants=\(withdrawService)") }
    lines += ["", "[Service]", "Slice=\(slice(below: options.slice))"]
    if options.nameServiceSwitch != nil {
      lines.append("BindReadOnlyPaths=\(Self.nameServicePath(beside: dropInPath)):\(NameServiceSwitch.path)")
    }
    if options.hidesNSCD { lines.append("InaccessiblePaths=-\(NameServiceSwitch.nscdDirectory)") }
    return lines
  }

  private func triggerDropIn(_ options: Options) -> [String] {
    let lines = ["[Unit]", "Wants=\(workloadService) \(withdrawService)"]
    guard kind == .socket, options.failsClosed else { return lines }
    // Sockets normally open before any service, even the node, and would queue plaintext. Opt out of that ordering.
    return lines + [
      "DefaultDependencies=no", "Requires=sysinit.target \(workloadService)", "After=sysinit.target \(workloadService)",
      "Conflicts=shutdown.target", "Before=shutdown.target",
    ]
  }

  /// The slice that the service moves into.
  public func slice(below parent: String) -> String { slices(below: parent).last ?? parent }

  /// The slices from the outermost down to the unit's own. Dashes in a slice's name separate its ancestors (systemd.slice(5)).
  private func slices(below parent: String) -> [String] {
    func escaped(_ character: Character) -> String {
      switch character {
      case "-": #"\x2d"#
      case "@": #"\x40"#
      default: String(character)
      }
    }
    let stem = service.dropLast(Self.suffix.count + (isTemplate ? 1 : 0))
    let meshPart = "mesh_" + stem.map(escaped).joined()
    var parts = parent.dropLast(Self.sliceSuffix.count).split(separator: "-").map(String.init)
    // If the unit is attached already, `parent` is its own slice.
    if parts.last != meshPart { parts.append(meshPart) }
    return parts.indices.map { parts[...$0].joined(separator: "-") + Self.sliceSuffix }
  }
}
