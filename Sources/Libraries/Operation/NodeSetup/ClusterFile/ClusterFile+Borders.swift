import MeshObjects
import Primitives
import Sites

extension BorderSettings {
  init?(of object: inout ClusterFileObject) throws(ClusterFileError) {
    var isBorder = true
    var address: BorderAddress? = nil
    switch try object.optionalObject("border")?.value {
    case nil: isBorder = false
    case .bool(let flag): isBorder = flag
    case .string(let text) where BorderAddress(text) != nil: address = BorderAddress(text)
    default:
      throw object.problem(
        "border",
        "write where other sites reach this node, such as \"mesh.example:15443\", or true for a border that only dials")
    }
    let port: UInt16? = try object.optionalNumber("borderPort", in: 1...65535).map { UInt16($0) }
    guard port == nil || address != nil else { throw object.problem("borderPort", "goes with \"border\": \"HOST:PORT\"") }
    guard isBorder else { return nil }
    self.init(address: address, port: port)
  }
}

extension ClusterFile {
  func checkBorders() throws(ClusterFileError) {
    for node in nodes {
      guard let port = node.border?.port ?? node.border?.address?.port,
        [ports.mesh, ports.link, ports.metrics, ports.health].contains(port)
      else { continue }
      throw ClusterFileError(
        "\(path):\(node.line): the border of \(node.name) needs a port of its own, such as 15443; the node uses \(port)")
    }
  }
}
