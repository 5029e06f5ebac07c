import AdminProtocol
import BookinfoConfiguration
import MeshObjects
import Primitives

/// The command that deletes what `demo --bookinfo` leaves in a cluster, and none of the user's own objects.
struct BookinfoCleanUp {
  /// This example has a route for each service, under the names that all examples use.
  private static let example: String = "examples/all-v1.yaml"

  private let keys: Set<ObjectKey>
  /// The user's own objects: they had one of these names before the demo, and match neither Bookinfo nor its examples.
  private let foreign: Set<ObjectKey>

  /// Call this before the demo creates anything.
  init(_ objects: [MeshObject], asking client: AdminClient) throws {
    let files: [(path: String, objects: [MeshObject])] = BookinfoConfiguration.files.map {
      ($0.path, ChangeSet([ConfigSource(name: $0.path, bytes: $0.bytes)]).objects)
    }
    func content(_ object: MeshObject) -> [UInt8] { DemoGateway.source(of: object, port: DemoGateway.standardPort).bytes }
    let known: Set<[UInt8]> = Set((objects + files.flatMap(\.objects)).map(content))
    let named: Set<ObjectKey> = Set((objects + files.filter { $0.path == Self.example }.flatMap(\.objects)).map(\.key))
    let others: [ObjectKey] = try client.objects("namespace=default&form=json").compactMap { info -> ObjectKey? in
      guard let kind = info.objectKind, case let key = ObjectKey(kind: kind, namespace: info.namespace, name: info.name),
        named.contains(key)
      else { return nil }
      let stored: MeshObject? = try? MeshObject.decode(canonical: Array(info.json.utf8))
      return stored.map(content).map(known.contains) == true ? nil : key
    }
    keys = named
    foreign = Set(others)
  }

  /// - Parameter folder: where Bookinfo's files are, if anywhere.
  func advice(folder: String?) -> [String] {
    func names(_ keys: Set<ObjectKey>) -> [String] { keys.sorted().map { "\($0.kind.rawValue.lowercased())/\($0.name)" } }
    var operands: [String] = names(keys.subtracting(foreign))
    if let folder, foreign.isEmpty { operands = [folder, "\(folder)/\(Self.example)"].map { "-f \(NextCommands.quoted($0))" } }
    let command: [String] = [
      "Bookinfo's objects stay in the cluster. Once it has ended on all hosts, delete them with:",
      "  mesh-node delete --ignore-not-found \(operands.joined(separator: " "))",
    ]
    return foreign.isEmpty ? command : command + ["That leaves out your own: \(names(foreign).joined(separator: ", "))"]
  }
}
