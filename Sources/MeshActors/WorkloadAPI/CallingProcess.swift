import Glibc
import Primitives
import Transport

/// A process of this host as others find it in /proc.
struct CallingProcess {
  let id: pid_t

  /// This process and those that it descends from, nearest first.
  var lineage: [pid_t] {
    var (list, next) = ([id], id)
    while let parent = Self.parent(of: next), parent > 1, list.count < WorkloadLimits.lineageMax {
      list.append(parent)
      next = parent
    }
    return list
  }

  /// `4711 (name) S 4700 …`; a name may hold blanks and brackets.
  private static func parent(of process: pid_t) -> pid_t? {
    let line = text(process, "stat")
    guard let end = line.lastIndex(of: ")") else { return nil }
    let fields = line[end...].split(separator: " ")
    return fields.count > 2 ? pid_t(fields[2]) : nil
  }

  /// The systemd unit that it runs in; nil outside of a service, where a control group has more than one program's processes.
  var service: String? {
    for line in Self.text(id, "cgroup").split(separator: "\n") {
      guard let path = line.split(separator: ":", maxSplits: 2, omittingEmptySubsequences: false).last,
        let unit = path.split(separator: "/").last(where: { $0.hasSuffix(".service") }), !unit.hasPrefix("user@")
      else { continue }
      return String(unit)
    }
    return nil
  }

  private static func text(_ process: pid_t, _ file: String) -> String {
    let descriptor = open("/proc/\(process)/\(file)", O_RDONLY | O_CLOEXEC)
    guard descriptor >= 0 else { return "" }
    defer { close(descriptor) }
    var bytes = [UInt8](repeating: 0, count: 4096)
    let count = read(descriptor, &bytes, bytes.count)
    return String(decoding: bytes.prefix(max(0, count)), as: UTF8.self)
  }
}

/// The process that has registered a workload.
public struct Registrar: Sendable, Hashable {
  public let process: pid_t
  public let workload: WorkloadKey
  public let account: AccountKey
}

extension [Registrar] {
  /// The registrar that a process descends from, or else those in its systemd service.
  public func owning(_ process: pid_t) -> [Registrar] {
    guard process > 0, !isEmpty else { return [] }
    let caller = CallingProcess(id: process)
    if let ancestor = ancestor(of: process) { return [ancestor] }
    guard let service = caller.service, service != CallingProcess(id: getpid()).service else { return [] }
    return filter { CallingProcess(id: $0.process).service == service }
  }

  /// The nearest registrar among the process and its ancestors.
  func ancestor(of process: pid_t) -> Registrar? {
    guard process > 0, !isEmpty else { return nil }
    for ancestor in CallingProcess(id: process).lineage {
      if let known = first(where: { $0.process == ancestor }) { return known }
    }
    return nil
  }
}
