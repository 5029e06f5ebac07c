/// A set of TCP ports, stored as ranges.
public struct PortSet: Sendable, Hashable {
  private var numbers: RangeSet<Int>

  public static let empty: PortSet = PortSet(ranges: [])
  public static let all: PortSet = PortSet(ranges: [1...UInt16.max])

  public init(ranges: some Sequence<ClosedRange<UInt16>>) {
    numbers = RangeSet(ranges.map { Int($0.lowerBound)..<Int($0.upperBound) + 1 })
    numbers.remove(contentsOf: 0..<1)
  }

  public init(_ ports: some Sequence<UInt16>) { self.init(ranges: ports.map { $0...$0 }) }

  private init(numbers: RangeSet<Int>) { self.numbers = numbers }

  /// In ascending order, with a gap between any two.
  public var ranges: [ClosedRange<UInt16>] { numbers.ranges.map { UInt16($0.lowerBound)...UInt16($0.upperBound - 1) } }
  public var isEmpty: Bool { numbers.isEmpty }

  public func contains(_ port: UInt16) -> Bool { numbers.contains(Int(port)) }
  public func union(_ other: PortSet) -> PortSet { PortSet(numbers: numbers.union(other.numbers)) }
  public func intersection(_ other: PortSet) -> PortSet { PortSet(numbers: numbers.intersection(other.numbers)) }
  public func subtracting(_ other: PortSet) -> PortSet { PortSet(numbers: numbers.subtracting(other.numbers)) }
}

extension PortSet: Codable {
  public init(from decoder: any Decoder) throws { self.init(ranges: try [ClosedRange<UInt16>](from: decoder)) }
  public func encode(to encoder: any Encoder) throws { try ranges.encode(to: encoder) }
}
