import Glibc

/// How much of its memory limit this process uses, together with the processes that share its control groups.
package enum MemoryGauge {
  package static func residentBytes() -> Int {
    KernelText.read("/proc/self/statm", isShort: true) { text in (text.secondNumber() ?? 0) * pageBytes }
  }

  /// How many processes of the host the kernel has killed for want of memory since it booted.
  package static var kills: (boot: String, count: Int)? {
    guard let boot, let count = KernelText.read("/proc/vmstat", { $0.number(after: "oom_kill ") }) else { return nil }
    return (boot, count)
  }

  private static let boot = KernelText.read("/proc/sys/kernel/random/boot_id", isShort: true) { $0.line(after: "") }
  static let pageBytes = sysconf(Int32(_SC_PAGESIZE))

  // MARK: Limits

  /// The smallest of the control groups' limits and the host's memory.
  package static func limit() -> Int { ownGroups.compactMap(\.limit).reduce(sysconf(Int32(_SC_PHYS_PAGES)) * pageBytes, min) }

  /// How full the fullest of the groups is, in percent of its limit: at 100 the kernel kills a process in it.
  static func fullestGroup(_ groups: [ControlGroup] = ownGroups) -> Int { groups.reduce(0) { max($0, $1.percent) } }

  /// The control groups of this process (version 2), from its own up: each limits all below it.
  static let ownGroups: [ControlGroup] = {
    // `0::/path`
    let entry = KernelText.read("/proc/self/cgroup") { $0.line(after: "0::") }
    guard var path = entry?[...] else { return [] }
    var groups: [ControlGroup] = []
    while path.count > 1, let slash = path.lastIndex(of: "/") {
      groups.append(ControlGroup("/sys/fs/cgroup" + path))
      path = path[..<slash]
    }
    return groups + [ControlGroup("/sys/fs/cgroup")]
  }()
}

/// The files of a control group that tell its memory.
struct ControlGroup {
  let statistics: String
  private let current: String
  private let maximum: String

  init(_ directory: String) {
    statistics = directory + "/memory.stat"
    current = directory + "/memory.current"
    maximum = directory + "/memory.max"
  }

  /// The memory limit; nil if it is `max` (unlimited).
  var limit: Int? { KernelText.read(maximum, isShort: true) { $0.firstNumber() }.flatMap { $0 > 0 ? $0 : nil } }

  /// Usage as a percentage of the limit, excluding reclaimable page and dentry caches.
  var percent: Int {
    guard let limit, let used = KernelText.read(current, isShort: true, { $0.firstNumber() }) else { return 0 }
    let reclaimable = KernelText.read(statistics) { text in
      (text.number(after: "inactive_file ") ?? 0) + (text.number(after: "active_file ") ?? 0)
        + (text.number(after: "slab_reclaimable ") ?? 0)
    }
    return max(0, used - reclaimable) / max(1, limit / 100)
  }
}
