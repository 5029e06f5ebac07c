/// The purpose of a mesh port connection, from its PROXY header's authority. It is unauthenticated and grants nothing.
public enum MeshPortPurpose: Sendable, Hashable {
  /// A gateway passes a client's TLS on to the port with this server name.
  case workload(serverName: [UInt8])
  /// A border node forwards TLS from a client in another site, which must belong to this trust domain.
  case workloadForSite(serverName: [UInt8], trustDomain: [UInt8])
  /// A node of this site connects to a border node, which relays traffic to other sites.
  case border
  /// A joining host asks for its own source address as this node sees it.
  case reflection

  private static let slash: UInt8 = 0x2F

  public init(authority: [UInt8]) {
    if let plain = [Self.border, .reflection].first(where: { $0.authority == authority }) {
      self = plain
    } else if let slash = authority.firstIndex(of: Self.slash) {
      self = .workloadForSite(serverName: Array(authority[..<slash]), trustDomain: Array(authority[(slash + 1)...]))
    } else {
      self = .workload(serverName: authority)
    }
  }

  public var authority: [UInt8] {
    switch self {
    case .workload(let name): name
    case .workloadForSite(let name, let domain): name + [Self.slash] + domain
    case .border: Array("border.mesh".utf8)
    case .reflection: Array("reflection.mesh".utf8)
    }
  }
}
