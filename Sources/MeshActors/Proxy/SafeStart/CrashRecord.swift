import Primitives

/// How a process of this node has ended, or is about to. The signal handler of `CLinuxCrash.c` writes the same text.
struct CrashRecord: Equatable, Sendable {
  enum Kind: String {
    case crash
    /// The process hung at a revision, regardless of what finally ended it.
    case stuck
    /// The process used a lot of memory. This counts as a crash only if the kernel has OOM-killed a process since.
    case memory
  }

  var kind: Kind
  /// The revision that was compiled or served, and the one that was served before it.
  var revision: UInt64
  var previous: UInt64
  /// The `ExtensionFilter.name` of the filter that was running, if any.
  var filter: String?
  var cause: String
  /// The kernel's OOM kill count when a `memory` record was written.
  var kills: KillCount?

  /// The number of OOM kills since a particular boot.
  struct KillCount: Equatable, Sendable {
    var boot: String
    var count: Int
  }

  /// The crash that the next process infers from this record; nil if there is none, as after kill -9 or a power cut.
  func settled(by now: KillCount?) -> CrashRecord? {
    guard kind == .memory else { return self }
    guard let kills, let now, kills.boot == now.boot, now.count > kills.count else { return nil }
    return CrashRecord(kind: .crash, revision: revision, previous: previous, filter: filter, cause: cause)
  }
}

extension CrashRecord: CustomStringConvertible {
  init?(bytes: some Collection<UInt8>) {
    let fields = bytes.prefix { $0 != 0 }.split(separator: ASCII.tab, omittingEmptySubsequences: false)
      .map { String(decoding: $0, as: UTF8.self) }
    guard fields.count >= 5, let kind = Kind(rawValue: fields[0]), let revision = UInt64(fields[1]),
      let previous = UInt64(fields[2])
    else { return nil }
    self.init(kind: kind, revision: revision, previous: previous, filter: fields[3].isEmpty ? nil : fields[3], cause: fields[4])
    if fields.count >= 7, let count = Int(fields[6]) { kills = KillCount(boot: fields[5], count: count) }
  }

  var bytes: [UInt8] {
    let fields = [kind.rawValue, "\(revision)", "\(previous)", filter ?? "", cause]
    return Array((fields + (kills.map { [$0.boot, "\($0.count)"] } ?? [])).joined(separator: "\t").utf8)
  }

  var description: String { "at revision \(revision)\(filter.map { " in \($0)" } ?? ""): \(cause)" }
}
