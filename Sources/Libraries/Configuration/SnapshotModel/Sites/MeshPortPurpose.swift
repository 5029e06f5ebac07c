/// What a PROXY header at the mesh port asks for, in its authority. Anybody can write it, so no case grants anything.
public enum MeshPortPurpose: Sendable, Hashable {
  /// A gateway passes a client's TLS on to the port with this server name.
  case workload(serverName: [UInt8])
  /// A border does, for a client that has to be of this trust domain.
  case workloadForSite(serverName: [UInt8], trustDomain: [UInt8])
  /// A node of this site calls the border.
  case border
  /// A host that is about to join asks from which address it comes.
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
