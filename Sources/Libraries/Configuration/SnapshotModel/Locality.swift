/// `region/zone/subzone`; empty parts match anything less specific.
public struct Locality: Sendable, Hashable, Comparable, CustomStringConvertible {
  public var region: String
  public var zone: String
  public var subzone: String

  public init(parsing text: String) {
    let parts = text.split(separator: "/", maxSplits: 2, omittingEmptySubsequences: false).map(String.init)
    region = parts.first ?? ""
    zone = parts.count > 1 ? parts[1] : ""
    subzone = parts.count > 2 ? parts[2] : ""
  }

  public var description: String { "\(region)/\(zone)/\(subzone)" }
  public static func < (a: Locality, b: Locality) -> Bool { a.description < b.description }
}
