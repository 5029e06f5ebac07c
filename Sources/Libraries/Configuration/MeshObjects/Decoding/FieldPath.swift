import Primitives

/// The path from an object's root to a field, such as `spec.http[0].match[1].uri`.
public struct FieldPath: Hashable, Sendable, CustomStringConvertible {
  enum Step: Hashable, Sendable {
    case field(String)
    case index(Int)
    /// A whole path received as text from another node. It is displayed, but never parsed.
    case written(String)
  }
  private(set) var steps: [Step] = []

  public static let root = FieldPath()
  package static let spec = FieldPath.root.field("spec")

  func field(_ name: String) -> FieldPath { appending(.field(name)) }
  package subscript(index: Int) -> FieldPath { appending(.index(index)) }
  /// `path / "route" / "weight"`
  package static func / (path: FieldPath, name: String) -> FieldPath { path.field(name) }

  public var isEmpty: Bool { steps.isEmpty }

  /// The name of the field; nil for the root and for an item of a list.
  var name: String? {
    if case .field(let name)? = steps.last { name } else { nil }
  }

  /// The path of the enclosing mapping. For a list item, that is the mapping which contains the list.
  var enclosing: FieldPath {
    var copy = self
    while case .index? = copy.steps.last { copy.steps.removeLast() }
    _ = copy.steps.popLast()
    return copy
  }

  private func appending(_ step: Step) -> FieldPath {
    var copy = self
    copy.steps.append(step)
    return copy
  }

  public var description: String {
    var text = ""
    for step in steps {
      switch step {
      case .index(let index): text += "[\(index)]"
      case .field(let name) where name.utf8.contains(ASCII.dot) || name.utf8.contains(ASCII.leftBracket): text += "[\(name)]"
      case .field(let name): text += text.isEmpty ? name : ".\(name)"
      case .written(let path): text += path
      }
    }
    return text
  }
}

/// A path is encoded as its text when sent between nodes.
extension FieldPath: Codable {
  public func encode(to encoder: any Encoder) throws {
    var container = encoder.singleValueContainer()
    try container.encode(description)
  }

  public init(from decoder: any Decoder) throws {
    let text = try decoder.singleValueContainer().decode(String.self)
    steps = text.isEmpty ? [] : [.written(text)]
  }
}

extension YAMLNode {
  /// Returns the source position of the field at `path`, or of its nearest ancestor that is present.
  func position(of path: FieldPath) -> SourcePosition {
    var node = self
    var position = self.position
    for step in path.steps {
      switch (step, node.value) {
      case (.field(let name), .mapping(let entries)):
        guard let entry = entries.first(where: { $0.key == name }) else { return position }
        position = entry.position
        node = entry.value
      case (.index(let index), .sequence(let items)) where items.indices.contains(index):
        node = items[index]
        position = node.position
      default:
        return position
      }
    }
    return position
  }
}
