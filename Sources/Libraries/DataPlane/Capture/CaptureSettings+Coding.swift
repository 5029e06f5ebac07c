import Networking

// What is read from a file ends up in packet rules, so it passes the same checks as a command's options.

extension ControlGroup: Codable {
  public init(from decoder: any Decoder) throws { try self.init(String(from: decoder)) }
  public func encode(to encoder: any Encoder) throws { try description.encode(to: encoder) }
}

extension Exclusion: Codable, CustomStringConvertible {
  public var description: String {
    switch self {
    case .port(let port): "\(port)"
    case .addresses(let block): "\(block)"
    }
  }

  public init(from decoder: any Decoder) throws {
    guard let first = try Self.parse([String(from: decoder)]).first else { throw CaptureError("an exclusion is empty") }
    self = first
  }

  public func encode(to encoder: any Encoder) throws { try description.encode(to: encoder) }
}

extension IPAddress: Codable {
  public init(from decoder: any Decoder) throws {
    let text: String = try String(from: decoder)
    guard let address = IPAddress(text) else { throw CaptureError("'\(text)' is not an IP address") }
    self = address
  }

  public func encode(to encoder: any Encoder) throws { try description.encode(to: encoder) }
}
