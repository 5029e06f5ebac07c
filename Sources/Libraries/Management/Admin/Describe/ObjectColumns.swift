import AdminProtocol
import Glibc
import KubernetesAPI
import MeshObjects
import Primitives

/// The columns that `get` adds for objects of one kind.
public enum ObjectColumns {
  /// A column without any value is left out: kubectl has some that only the Kubernetes API fills.
  public static func columns(of objects: [StoredObjectInfo], _ kind: ObjectKind, gateways: [GatewayInfo]) -> [(
    head: String, cells: [String]
  )] {
    let table = KindColumns(of: kind, documents: objects.map(\.json))
    var columns = table.columns(at: Int64(time(nil)))
    if kind == .gateway { columns.insert(("ADDRESS", table.documents.map { addresses(of: $0, among: gateways) }), at: 0) }
    return columns.filter { !$0.cells.allSatisfy(\.isEmpty) }
  }

  private static func addresses(of gateway: JSONValue, among gateways: [GatewayInfo]) -> String {
    guard case .object(let selector) = gateway["spec"]?["selector"] ?? .object([:]) else { return "" }
    let selected = gateways.filter { candidate in selector.allSatisfy { candidate.labels[$0.key] == $0.value.string } }
    return Set(selected.flatMap(\.addresses)).sorted().joined(separator: ",")
  }
}
