import Primitives

/// Edits the mesh's container runtime entry in Docker's `daemon.json`, keeping all other settings.
public struct DockerDaemonFile: Sendable {
  public static let path: String = "/etc/docker/daemon.json"
  public static let runtime: String = "mesh"
  private static let limits = JSONValue.Limits(bytes: 1 << 20, depth: 32, values: 1 << 16)

  private var settings: [String: JSONValue]

  public init(_ bytes: [UInt8]) throws(CaptureError) {
    let text: [UInt8]
    do { text = try SavedText.utf8(bytes) } catch { throw CaptureError("\(Self.path) is \(error)") }
    let value: JSONValue
    do {
      value = try text.allSatisfy { $0 <= ASCII.space } ? .object([:]) : JSONValue(parsing: text, limits: Self.limits)
    } catch {
      throw CaptureError("\(Self.path) is \(error)")
    }
    guard case .object(let settings) = value else { throw CaptureError("\(Self.path) is no JSON object") }
    self.settings = settings
  }

  private var runtimes: [String: JSONValue] {
    get { if case .object(let runtimes)? = settings["runtimes"] { runtimes } else { [:] } }
    set { settings["runtimes"] = newValue.isEmpty ? nil : .object(newValue) }
  }

  /// Makes a script the runtime of new containers.
  public mutating func install(_ script: String) throws(CaptureError) {
    if let other = settings["default-runtime"]?.string, ![Self.runtime, "runc"].contains(other) {
      throw CaptureError(
        "\(Self.path) has the default runtime \(other.debugDescription), and the mesh's runtime starts runc; nothing was changed"
      )
    }
    runtimes[Self.runtime] = .object(["path": .string(script)])
    settings["default-runtime"] = .string(Self.runtime)
  }

  /// Stops using the mesh's runtime for new containers.
  ///
  /// - Parameter isInUse: true if a container still has that runtime. Its entry then stays, or the container could not start.
  public mutating func remove(isInUse: Bool) {
    // Set the default runtime explicitly: if the file names none, Docker keeps the old one on reload.
    if settings["default-runtime"]?.string == Self.runtime { settings["default-runtime"] = .string("runc") }
    if !isInUse { runtimes[Self.runtime] = nil }
  }

  public var text: String { Self.text(of: .object(settings), indent: "") + "\n" }

  private static func text(of value: JSONValue, indent: String) -> String {
    let inner = indent + "  "
    func block(_ open: String, _ lines: [String], _ close: String) -> String {
      lines.isEmpty ? open + close : "\(open)\n\(lines.map { inner + $0 }.joined(separator: ",\n"))\n\(indent)\(close)"
    }
    return switch value {
    case .null: "null"
    case .bool(let flag): "\(flag)"
    case .number(let digits): digits
    case .string(let string): JSONText.quoted(string)
    case .array(let items): block("[", items.map { text(of: $0, indent: inner) }, "]")
    case .object(let fields):
      block(
        "{", fields.sorted { $0.key < $1.key }.map { "\(JSONText.quoted($0.key)): \(text(of: $0.value, indent: inner))" }, "}")
    }
  }
}
