import Primitives

/// Names the containers of one attachment, also those that are yet to be made.
public enum ContainerSelector: Hashable, Sendable, CustomStringConvertible {
  case name(String)
  case label(key: String, value: String)

  private static func isPlain(_ byte: UInt8) -> Bool {
    ASCII.isLowerAlphanumeric(ASCII.lowercased(byte)) || "_.-".utf8.contains(byte)
  }

  public init(name: String) throws(CaptureError) {
    guard name.utf8.allSatisfy(Self.isPlain), name.first.map({ $0.isLetter || $0.isNumber }) == true,
      name.utf8.count <= CaptureLimits.unitNameBytesMax
    else {
      throw CaptureError(
        "a container's name has 1 to \(CaptureLimits.unitNameBytesMax) letters, digits and _.-, unlike \(name.debugDescription)"
      )
    }
    self = .name(name)
  }

  public init(label: String) throws(CaptureError) {
    let parts = label.split(separator: "=", maxSplits: 1, omittingEmptySubsequences: false)
    guard parts.count == 2, parts[0].first.map({ $0.isLetter || $0.isNumber }) == true,
      parts.allSatisfy({ $0.utf8.allSatisfy { Self.isPlain($0) || $0 == UInt8(ascii: "/") } }),
      label.utf8.count <= CaptureLimits.unitNameBytesMax
    else {
      throw CaptureError(
        "a container's label is KEY=VALUE, in at most \(CaptureLimits.unitNameBytesMax) letters, digits and _.-/, "
          + "not \(label.debugDescription)")
    }
    self = .label(key: String(parts[0]), value: String(parts[1]))
  }

  init(instance: String) throws(CaptureError) {
    if instance.contains(":") {
      try self.init(label: instance.replacing("::", with: "=").replacing(":2f", with: "/"))
    } else {
      try self.init(name: instance)
    }
  }

  /// For names of units and files. No container has a colon in its name.
  var instance: String {
    switch self {
    case .name(let name): name
    case .label(let key, let value): [key, value].map { $0.replacing("/", with: ":2f") }.joined(separator: "::")
    }
  }

  public var description: String {
    switch self {
    case .name(let name): "container \(name)"
    case .label(let key, let value): "each container with the label \(key)=\(value)"
    }
  }

  /// As `attach` and `detach` take it.
  public var option: String {
    switch self {
    case .name(let name): "--container=\(name)"
    case .label(let key, let value): "--container-label=\(key)=\(value)"
    }
  }

  /// The default of `--service`.
  public var serviceName: String {
    switch self {
    case .name(let name): ServiceName.made(of: name)
    case .label(let key, let value): ServiceName.made(of: value.isEmpty ? key : value)
    }
  }

  public func matches(name: String, labels: [String: String]) -> Bool {
    switch self {
    case .name(let wanted): name == wanted
    case .label(let key, let value): labels[key] == value
    }
  }
}
