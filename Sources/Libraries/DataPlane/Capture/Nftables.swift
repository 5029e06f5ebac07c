import CLinux
import Glibc

/// A session with the packet filter of the calling thread's network namespace, through the system's libnftables.
public final class Nftables {
  private let context: UnsafeMutableRawPointer
  /// The library's netlink socket. Owned tables last until its last copy is closed.
  public let socket: Int32
  /// False if the kernel rejected the `HoldRules` rules that queue SYNs.
  public private(set) var holdsSYNs = true

  public init() throws(CaptureError) {
    var made: UnsafeMutableRawPointer?
    let code = cl_nft_open(&made)
    guard let made else {
      if code == -ENOENT { throw CaptureError("capturing needs nftables' library: install the package nftables") }
      throw CaptureError("open a netlink socket for nftables", code: -code)
    }
    context = made
    socket = code
  }

  deinit { cl_nft_close(context) }

  /// Runs commands as one transaction, and returns their output.
  @discardableResult
  public func run(_ commands: String) throws(CaptureError) -> String {
    var output: UnsafePointer<CChar>?
    let succeeded = cl_nft_run(context, commands, &output)
    let text = output.map { String(cString: $0) } ?? ""
    guard succeeded else {
      let firstError = text.split(separator: "\n").prefix(2).map { $0.drop(while: \.isWhitespace) }.joined(separator: ": ")
      throw CaptureError("nftables refuses the capture rules: \(firstError)")
    }
    return text
  }

  /// Replaces tables in one transaction, after `commands`.
  public func load(_ rules: Ruleset, after commands: String = "") throws(CaptureError) {
    let table = rules.table.name
    let places = PacketTable.Family.single.flatMap { family in rules.hold.groups.map { (family: family, group: $0) } }
    let enqueuing =
      hasQueue ? places.map { "add rule \($0.family) \(table) \($0.group.chain) \(Self.enqueue($0.group.queue))\n" } : []
    // A kernel without `dup` refuses the rules that reinject, so try again without them.
    do { try run(commands + rules.replacement(reinjects: true) + enqueuing.joined()) } catch {
      try run(commands + rules.replacement(reinjects: false) + enqueuing.joined())
    }
    holdsSYNs =
      hasQueue
      || places.allSatisfy {
        cl_queue_add_compatible_rule(socket, $0.family == .ip6, table, $0.group.chain, $0.group.queue) == 0
      }
  }

  private static func enqueue(_ queue: UInt16) -> String { "queue num \(queue) bypass" }

  /// Whether the kernel has nftables' `queue`. Some have only iptables' NFQUEUE, which needs a separate transaction.
  private lazy var hasQueue: Bool = {
    let probe = PacketTable(family: .ip, name: "mesh_probe", isOwned: false, chains: [Chain("probe", nil, [Self.enqueue(0)])])
    return (try? run(probe.definition + probe.removal)) != nil
  }()

  /// The names of the tables in the `inet` family.
  public func tableNames() throws(CaptureError) -> [String] {
    try run("list tables inet").split(separator: "\n").compactMap {
      $0.split(separator: " ").dropFirst(2).first.map(String.init)
    }
  }

  /// Whether this process has CAP_NET_ADMIN.
  public static var isPermitted: Bool {
    let netAdmin: UInt64 = 1 << 12
    let line = SystemFile.text("/proc/self/status")?.split(separator: "\n").first { $0.hasPrefix("CapEff:") }
    let effective = line?.split(separator: "\t").last.flatMap { UInt64($0, radix: 16) } ?? 0
    return effective & netAdmin != 0
  }
}
