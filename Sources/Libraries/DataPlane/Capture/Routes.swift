import CLinux
import Glibc
import Networking
import Primitives

/// The routes that capturing needs in the calling thread's network namespace. Adding and removing are idempotent.
public enum Routes: CaseIterable, Sendable {
  /// Without a route, `connect` fails before any rule runs. The routes are not local, or a server on 0.0.0.0 would get the calls.
  case virtualAddresses
  /// Keeps replies to transparent connections on this host.
  case transparentReplies
  /// Makes the stand-in source address local, because rules against spoofing admit only local sources on loopback.
  case standIn

  private static let mainTable: UInt8 = 0
  private static let localTable: UInt8 = 255
  private static let replyTable: UInt8 = 115
  /// Ahead of the rules of VPNs and cloud agents.
  private static let replyPriority: UInt32 = 115

  public func add() throws(CaptureError) { try set(isPresent: true) }
  public func remove() throws(CaptureError) { try set(isPresent: false) }

  private func set(isPresent: Bool) throws(CaptureError) {
    for block in AddressBlock.virtual {
      let code = set(isPresent: isPresent, inFamilyOf: block)
      // IPv6 may be turned off.
      guard code == 0 || block.isV6 else { throw CaptureError("change the routes of captured traffic", code: -code) }
    }
  }

  private func set(isPresent: Bool, inFamilyOf block: AddressBlock) -> Int32 {
    let family = block.isV6 ? AF_INET6 : AF_INET
    switch self {
    case .virtualAddresses:
      return cl_set_loopback_route(isPresent, family, block.address, UInt8(block.bits), Self.mainTable)
    case .standIn:
      let address = TransparentProxy.standIn(isV6: block.isV6).bytes
      return cl_set_loopback_route(isPresent, family, address, UInt8(address.count * 8), Self.localTable)
    case .transparentReplies:
      let code = cl_set_loopback_route(isPresent, family, nil, 0, Self.replyTable)
      return code != 0 ? code : cl_set_mark_rule(isPresent, family, TransparentProxy.mark, Self.replyTable, Self.replyPriority)
    }
  }
}
