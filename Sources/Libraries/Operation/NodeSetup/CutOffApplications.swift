/// The applications that keep running when their node stops.
public struct CutOffApplications {
  private static let namedMax: Int = 10

  private let names: [String]

  public init(named names: [String]) { self.names = names }

  public var warning: String? {
    guard !names.isEmpty else { return nil }
    let more = names.count > Self.namedMax ? " and \(names.count - Self.namedMax) more" : ""
    return
      "\(names.prefix(Self.namedMax).joined(separator: ", "))\(more) \(names.count == 1 ? "keeps" : "keep") running without the node, "
      + "and open connections end; to a database cluster that is a network partition. "
      + "To stop the applications first, use: mesh-node node maintenance begin"
  }
}
