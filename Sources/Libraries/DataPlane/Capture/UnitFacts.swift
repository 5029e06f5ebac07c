import Glibc
import Networking
import Primitives

/// The properties of a systemd unit that decide whether and how it is attached.
public struct UnitFacts: Sendable {
  private static let containerEngines: Set<Substring> = ["docker", "docker-compose", "podman", "podman-compose", "nerdctl"]
  private static let startingVerbs: Set<Substring> = ["run", "start", "up", "play"]

  /// The values of each property. A property may have several lines, as `ExecStart` has one for each command.
  private var properties: [Substring: [Substring]] = [:]

  /// - Parameter shown: the output of `systemctl show UNIT`.
  public init(shown: String) {
    for line in shown.split(separator: "\n") {
      let parts = line.split(separator: "=", maxSplits: 1)
      if parts.count == 2 { properties[parts[0], default: []].append(parts[1]) }
    }
  }

  /// - Parameter shown: the output of `systemctl show` for several units.
  public static func all(shown: String) -> [UnitFacts] { shown.split(separator: "\n\n").map { UnitFacts(shown: String($0)) } }

  public subscript(name: Substring) -> String { properties[name]?.last.map(String.init) ?? "" }

  /// The items of a list, which may have several lines.
  public func words(_ name: Substring) -> [String] {
    properties[name, default: []].flatMap { $0.split(separator: " ") }.map(String.init)
  }

  /// The slices that contain the unit, innermost first. Dashes in a slice's name separate its ancestors (systemd.slice(5)).
  public var slices: [String] {
    let parts = self["Slice"].dropLast(".slice".count).split(separator: "-")
    return parts.indices.reversed().map { parts[...$0].joined(separator: "-") + ".slice" } + ["-.slice"]
  }

  /// Why attaching the service would not capture its application, and what to attach instead; nil when it would.
  public var obstacle: String? { ownNetwork ?? wrapper ?? container ?? escapedProcess }

  /// A stop of the service may leave its other processes running, as Patroni's leaves PostgreSQL.
  public var leavesProcesses: Bool { ["process", "none"].contains(self["KillMode"]) }

  /// The service that a socket or timer starts: a template with `Accept=yes`. nil when it starts another kind of unit.
  public var triggeredService: String? {
    if self["Accept"] == "yes" { return self["Id"].dropLast(".socket".count).prefix { $0 != "@" } + "@.service" }
    return self["Triggers"].split(separator: " ").first { $0.hasSuffix(".service") }.map(String.init)
  }

  /// The TCP addresses of a socket unit, from lines like `[::]:7000 (Stream)`.
  public var listeners: [SocketAddress] {
    properties["Listen", default: []].filter { $0.hasSuffix(" (Stream)") }.compactMap {
      try? SocketAddress(parsing: String($0.prefix { $0 != " " }))
    }.filter { $0.port != nil }
  }

  /// The resource settings that are relative to sibling cgroups or capped by the parent, and so must also be set on the service's
  /// slice.
  public var resourceShares: [String] {
    let weights = ["CPUWeight", "CPUShares", "IOWeight", "BlockIOWeight", "MemoryLow"].flatMap { [$0, "Startup\($0)"] }
    let names = weights + ["MemoryMin", "IODeviceWeight", "BlockIODeviceWeight", "IODeviceLatencyTargetUSec"]
    return names.flatMap { name in
      properties[name[...], default: []].filter { !["[not set]", "0", "\(UInt64.max)"].contains($0) }
        .map { "\(name.replacing("USec", with: "Sec"))=\($0)" }
    }
  }

  private var service: String { self["Id"] }

  /// The arguments of each command, from `{ path=/bin/true ; argv[]=/bin/true ; ignore_errors=no ; … }`.
  private var commands: [[Substring]] {
    properties["ExecStart", default: []].map { command in
      let arguments = command.split(separator: "argv[]=").dropFirst().first?.split(separator: " ; ignore_errors=").first
      return arguments?.split(separator: " ") ?? []
    }
  }

  private static func program(_ path: Substring) -> Substring { path.split(separator: "/").last ?? path }

  private var ownNetwork: String? {
    let path = self["NetworkNamespacePath"]
    if !path.isEmpty { return Self.isThisNetwork(path) == true ? nil : inOwnNetwork("NetworkNamespacePath=") }
    if self["PrivateNetwork"] == "yes" { return inOwnNetwork("PrivateNetwork=") }
    return commands.contains { $0.map(Self.program).contains(["ip", "netns", "exec"]) } ? inOwnNetwork("ip netns exec") : nil
  }

  private func inOwnNetwork(_ cause: String) -> String {
    "\(service) has a network of its own (\(cause)); attach that network while it runs: "
      + "mesh-node attach --pid $(systemctl show --value -p MainPID \(service)) --service NAME --port PORT"
  }

  /// Detects wrapper units, such as Debian's postgresql.service and openvpn.service, which only control template instances.
  private var wrapper: String? {
    guard commands.allSatisfy({ $0.first.map(Self.program) == "true" }) else { return nil }
    let parts = self["ConsistsOf"].split(separator: " ").filter {
      (try? AttachedUnit(String($0))) != nil && $0.hasSuffix(".service")
    }
    let instead =
      parts.isEmpty ? "the unit that runs it (systemctl status PID names that)" : parts.sorted().joined(separator: " or ")
    return "\(service) runs no application itself; attach \(instead)"
  }

  /// Detects a unit that starts a container, which runs in the engine's cgroup and network rather than the unit's.
  private var container: String? {
    for command in commands {
      guard let engine = command.map(Self.program).first(where: Self.containerEngines.contains),
        command.contains(where: Self.startingVerbs.contains)
      else { continue }
      let options = command.joined(separator: "=")
      let isOnHost = options.contains("--network=host") || options.contains("--net=host")
      if isOnHost, options.contains("--cgroups=split") || options.contains("--cgroups=disabled") { continue }
      let inspect = "\(engine.prefix { $0 != "-" }) inspect -f"
      let instead =
        if isOnHost {
          "run --capture host --cgroup PATH, with the path in /proc/$(\(inspect) '{{.State.Pid}}' CONTAINER)/cgroup"
        } else if engine == "nerdctl" {
          "attach --pid $(\(inspect) '{{.State.Pid}}' CONTAINER) --service NAME --port PORT"
        } else {
          "attach --container NAME"
        }
      return "\(service) starts a container, which runs outside the unit; capture the container: mesh-node \(instead)"
    }
    return nil
  }

  /// Detects a running main process that has escaped the unit, regardless of the unit's settings.
  private var escapedProcess: String? {
    guard let process = pid_t(self["MainPID"]), process > 0 else { return nil }
    if Self.isThisNetwork("/proc/\(process)/ns/net") == false { return inOwnNetwork("process \(process) is in it") }
    // A job that has just ended still names a group, which no longer exists.
    guard let actual = ControlGroup(ofProcess: process), actual.id != nil else { return nil }
    guard let own = try? ControlGroup(self["ControlGroup"]), !own.contains(actual) else { return nil }
    return "the main process of \(service) has moved to the control group \(actual), as PAMName= and su make it; "
      + "capture its user: mesh-node run --capture host --user NAME"
  }

  /// Whether the path refers to this process's network namespace; nil if the namespace does not exist.
  private static func isThisNetwork(_ path: String) -> Bool? {
    guard let other = FileIdentity(path: path), let own = FileIdentity(path: "/proc/self/ns/net") else { return nil }
    return other == own
  }
}
