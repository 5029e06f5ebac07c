import CLinux
import Glibc

/// A session with the packet filter of the calling thread's network namespace, through the system's libnftables.
public final class Nftables {
  private let context: UnsafeMutableRawPointer
  /// The library's netlink socket. Owned tables last until its last copy is closed.
  public let socket: Int32

  public init() throws(CaptureError) {
    var made: UnsafeMutableRawPointer?
    let code = cl_nft_open(&made)
    guard let made else {
      if code == -ENOENT { throw CaptureError("capturing needs nftables' library: apt install libnftables1") }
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
    do { try run(commands + rules.replacement(reinjects: true)) } catch {
      try run(commands + rules.replacement(reinjects: false))
    }
  }

  /// Of the family `inet`.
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
