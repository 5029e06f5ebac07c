import AdminProtocol
import MeshObjects
import Primitives

/// Reads and changes the port of Bookinfo's Gateway.
struct DemoGateway {
  static let name: String = "bookinfo-gateway"
  static let standardPort: UInt16 = 8080
  /// These limits exceed any object that a node stores.
  private static let limits = JSONValue.Limits(bytes: 16 << 20, depth: 128, values: 1 << 20)

  /// The Gateway as stored in the cluster; nil if there is none.
  private let stored: JSONValue?
  /// The names of all other Gateways, of both APIs, by the ports that they open.
  private(set) var others: [UInt16: String] = [:]
  private let client: AdminClient

  init(asking client: AdminClient) throws {
    self.client = client
    let kinds = [ObjectKind.gateway, .kubernetesGateway].map(\.rawValue).joined(separator: ",")
    var stored: JSONValue?
    for object in try client.objects("kind=\(queryEscaped(kinds))&form=json") {
      let document = try JSONValue(parsing: Array(object.json.utf8), limits: Self.limits)
      if object.objectKind == .gateway, object.namespace == "default", object.name == Self.name {
        stored = document
      } else {
        for port in Self.ports(of: document) { others[port] = "\(object.namespace)/\(object.name)" }
      }
    }
    self.stored = stored
  }

  var port: UInt16? { stored.flatMap { Self.ports(of: $0).first } }

  /// Moves Bookinfo's Gateway to the port. Does nothing if the Gateway is absent or already uses it.
  @discardableResult
  func move(to port: UInt16) throws -> ApplyReport? {
    guard let stored, self.port != port else { return nil }
    return try client.apply([ConfigSource(name: Self.name, bytes: Self.document(stored, on: port).text)])
  }

  static func port(among objects: [MeshObject]) -> UInt16? {
    objects.lazy.compactMap(document).first.flatMap { ports(of: $0).first }
  }

  /// An object as it is applied: Bookinfo's Gateway gets the port, and others stay as they are.
  static func source(of object: MeshObject, port: UInt16) -> ConfigSource {
    ConfigSource(name: "\(object.key)", bytes: document(of: object).map { document($0, on: port).text } ?? object.canonical)
  }

  private static func document(of object: MeshObject) -> JSONValue? {
    object.key.kind == .gateway && object.key.name == name
      ? try? JSONValue(parsing: object.canonical, limits: limits) : nil
  }

  private static func ports(of gateway: JSONValue) -> [UInt16] {
    let servers = gateway["spec"]?["servers"]?.array?.map { $0["port"]?["number"] } ?? []
    let listeners = gateway["spec"]?["listeners"]?.array?.map { $0["port"] } ?? []
    return (servers + listeners).compactMap { $0?.unsigned.flatMap(UInt16.init(exactly:)) }
  }

  private static func document(_ gateway: JSONValue, on port: UInt16) -> JSONValue {
    replacing(["spec", "servers", "port", "number"], in: gateway, with: .number("\(port)"))
  }

  /// Replaces the value at the path. Where the path crosses a list, it follows the first item.
  private static func replacing(_ path: ArraySlice<String>, in value: JSONValue, with new: JSONValue) -> JSONValue {
    guard let key = path.first else { return new }
    switch value {
    case .array(let items): return .array(items.prefix(1).map { replacing(path, in: $0, with: new) } + items.dropFirst())
    case .object(var members):
      members[key] = replacing(path.dropFirst(), in: members[key] ?? .null, with: new)
      return .object(members)
    default: return value
    }
  }
}
