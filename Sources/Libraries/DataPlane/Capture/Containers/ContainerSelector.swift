import Primitives

/// Selects the containers that one `attach` covers, including those created later.
public enum ContainerSelector: Hashable, Sendable, CustomStringConvertible {
  case name(String)
  /// Selects the containers that have all these labels, which are sorted by key.
  case labels([Label])
  /// The containers of a Compose project.
  case project(String)

  public struct Label: Hashable, Sendable {
    public let key: String
    public let value: String
  }

  private static let projectSuffix: String = ":compose"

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

  public init(project: String) throws(CaptureError) {
    guard (try? ContainerSelector(name: project)) != nil else {
      throw CaptureError("\(project.prefix(100).debugDescription) is no name of a Compose project; see: docker compose ls")
    }
    self = .project(project)
  }

  public init(label: String) throws(CaptureError) { try self.init(labels: [label]) }

  public init(labels texts: [String]) throws(CaptureError) {
    let labels = try texts.map(Self.label).sorted { $0.key < $1.key }
    guard !labels.isEmpty, Set(labels.map(\.key)).count == labels.count,
      texts.joined().utf8.count <= CaptureLimits.unitNameBytesMax
    else {
      throw CaptureError(
        "the labels of a selector have different keys, and \(CaptureLimits.unitNameBytesMax) characters in all")
    }
    self = .labels(labels)
  }

  private static func label(_ label: String) throws(CaptureError) -> Label {
    let parts = label.split(separator: "=", maxSplits: 1, omittingEmptySubsequences: false)
    guard parts.count == 2, parts[0].first.map({ $0.isLetter || $0.isNumber }) == true,
      parts.allSatisfy({ $0.utf8.allSatisfy { Self.isPlain($0) || $0 == UInt8(ascii: "/") } }),
      label.utf8.count <= CaptureLimits.unitNameBytesMax
    else {
      throw CaptureError(
        "a container's label is KEY=VALUE, in at most \(CaptureLimits.unitNameBytesMax) letters, digits and _.-/, "
          + "not \(label.debugDescription)")
    }
    return Label(key: String(parts[0]), value: String(parts[1]))
  }

  /// Decodes what `instance` has encoded.
  init(instance: String) throws(CaptureError) {
    if instance.contains("::") {
      let texts = instance.replacing("::", with: "=").split(separator: ":2c")
      try self.init(labels: texts.map { String($0.replacing(":2f", with: "/")) })
    } else if instance.hasSuffix(Self.projectSuffix) {
      try self.init(project: String(instance.dropLast(Self.projectSuffix.count)))
    } else {
      try self.init(name: instance)
    }
  }

  /// The selector encoded for use in unit and file names. Container names cannot contain a colon, so a colon marks the other
  /// forms: `PROJECT:compose`, and `KEY::VALUE` for a label, with `:2c` between labels and `:2f` for a slash.
  var instance: String {
    switch self {
    case .name(let name): name
    case .labels(let labels): labels.map { "\($0.key)::\($0.value)".replacing("/", with: ":2f") }.joined(separator: ":2c")
    case .project(let name): name + Self.projectSuffix
    }
  }

  public var description: String {
    switch self {
    case .name(let name): "container \(name)"
    case .labels(let labels):
      "each container with the label \(labels.map { "\($0.key)=\($0.value)" }.joined(separator: " and "))"
    case .project(let name): "the Compose project \(name)"
    }
  }

  /// The selector as command-line arguments for `attach` and `detach`.
  public var arguments: [String] {
    switch self {
    case .name(let name): ["--container=\(name)"]
    case .labels(let labels): labels.map { "--container-label=\($0.key)=\($0.value)" }
    case .project(let name): ["--compose=\(name)"]
    }
  }

  public var option: String { arguments.joined(separator: " ") }

  /// The default of `--service`, or of a project's namespace.
  public var serviceName: String {
    switch self {
    case .name(let name), .project(let name): return ServiceName.made(of: name)
    case .labels(let labels):
      let label = labels.first { $0.key == ComposeLabel.service } ?? labels[0]
      if label.key == NomadTask.label { return NomadTask.serviceName(of: label.value) }
      return ServiceName.made(of: label.value.isEmpty ? label.key : label.value)
    }
  }

  /// Whether the selector names a Compose service without a project, and so may match containers of any project.
  public var spansProjects: Bool {
    guard case .labels(let labels) = self else { return false }
    return labels.contains { $0.key == ComposeLabel.service } && !labels.contains { $0.key == ComposeLabel.project }
  }

  public func matches(name: String, labels: [String: String]) -> Bool {
    switch self {
    case .name(let wanted): name == wanted
    case .labels(let wanted): wanted.allSatisfy { labels[$0.key] == $0.value }
    case .project(let wanted): labels[ComposeLabel.project] == wanted && labels[ComposeLabel.service] != nil
    }
  }
}
