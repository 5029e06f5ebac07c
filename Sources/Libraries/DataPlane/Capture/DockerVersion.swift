/// The version of Docker's daemon, such as `28.5.2` or `26.1.5+dfsg1`.
public struct DockerVersion: Sendable, CustomStringConvertible {
  public let description: String

  public init(_ text: String) { description = text }

  /// Whether this version loses its `host-gateway` address on a reload, until it is restarted (moby 52057).
  public var isSpoiledByReload: Bool {
    let numbers = description.split(separator: ".").prefix(2).compactMap { Int($0.prefix(while: \.isNumber)) }
    guard numbers.count == 2 else { return false }
    return numbers[0] == 28 || (numbers[0] == 29 && numbers[1] <= 2)
  }
}
