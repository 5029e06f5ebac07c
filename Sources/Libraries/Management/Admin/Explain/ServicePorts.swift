import Primitives
import SnapshotModel

/// The ports of the service being explained, used when the request specifies none of them.
struct ServicePorts {
  private let name: String
  private let service: Service

  /// - Parameter namespace: the caller's namespace, in which a short name is looked up.
  init?(of host: String, in namespace: String, _ snapshot: MeshSnapshot) {
    let name = host.hasSuffix(".") ? String(host.dropLast()) : host
    var beginnings = ["\(name).\(namespace).svc."]
    if name.contains(".") { beginnings.append("\(name).svc.") }
    if name.hasSuffix(".svc") { beginnings.append("\(name).") }
    let found = snapshot.firstService { service in
      service.host == name || service.addresses.contains(name) || beginnings.contains(where: service.host.hasPrefix)
    }
    guard let found, !snapshot.services[found].ports.isEmpty else { return nil }
    self.name = name
    service = snapshot.services[found]
  }

  func contains(_ port: UInt16) -> Bool { service.port(port) != nil }

  /// `reviews has port 9080`
  var words: String {
    let numbers = service.ports.map(\.number).sorted().map { "\($0)" }
    return "\(name) has \(numbers.count == 1 ? "port" : "ports") \(numbers.joined(separator: ", "))"
  }
}
