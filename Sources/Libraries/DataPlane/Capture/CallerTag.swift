import Glibc
import Primitives

/// Who has sent a SYN over loopback. The kernel knows the sender only on output, and the listener only on input, so the packet's
/// priority carries the one to the other. A program needs CAP_NET_ADMIN or CAP_NET_RAW to set such a priority itself.
enum CallerTag: Hashable, Sendable, CustomStringConvertible {
  /// Root, or the node.
  case privileged
  case user(uid_t)
  /// A captured workload, by the id of its control group.
  case group(UInt64)

  var description: String {
    let value: UInt32 =
      switch self {
      case .privileged: 0x6D65_7306
      case .user(let user): 0x8000_0000 | user
      case .group(let id): 0x4000_0000 | UInt32(id & 0x1FFF_FFFF)
      }
    return "\(String(value >> 16, radix: 16)):\(String(value & 0xFFFF, radix: 16))"
  }

  /// The chain that sets the tags. The last matching rule decides, so a captured workload is itself, whatever its user.
  ///
  /// - Parameter groups: parents before their children.
  static func chain(users: Set<uid_t>, node: uid_t, groups: [(group: ControlGroup, id: UInt64)]) -> Chain {
    let byUser = users.union([0, node]).sorted().map { "\($0) : \($0 == 0 || $0 == node ? privileged : user($0))" }
    let byGroup = groups.map { "\($0.group.match) meta priority set \(group($0.id))\($0.group.ruleComment)" }
    return Chain("callers", nil, ["meta priority set meta skuid map { \(byUser.joined(separator: ", ")) }"] + byGroup)
  }

  /// Follows a match for SYNs.
  static let entry: String = "oif \"lo\" goto callers"
}
