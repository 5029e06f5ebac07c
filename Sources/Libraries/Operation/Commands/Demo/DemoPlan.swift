import MeshObjects
import NodeSetup
import Primitives

/// Which processes the demo runs, and where.
struct DemoPlan: Sendable {
  struct Workload: Sendable, Hashable {
    let service: String
    let version: String
    let node: String
    let address: String
    let port: UInt16
    var name: String { "\(service)-\(version)" }
    var label: String { "\(name)@\(node)" }
  }

  let file: ClusterFile
  let nodes: [ClusterFile.Node]
  let workloads: [Workload]
  /// False where the nodes run already, and are not the demo's to start or kill.
  let startsNodes: Bool
  /// The folder of Bookinfo's configuration, as the user would type it.
  let configuration: String?
  /// The gateway port that serves the product page.
  let gatewayPort: UInt16
  /// The product page's port as written in the configuration files.
  let writtenPort: UInt16

  /// One version of a service and where it runs. `on` has the indexes of its nodes in the cluster file.
  typealias Placement = (service: String, version: String, port: UInt16, on: [Int])

  /// Every service has instances on two nodes, so that any one node may die.
  private static let threeNodes: [Placement] = [
    ("productpage", "v1", 9080, [0, 2]), ("details", "v1", 9081, [0, 1]), ("ratings", "v1", 9082, [1, 2]),
    ("reviews", "v1", 9083, [0, 2]), ("reviews", "v2", 9084, [0, 1]), ("reviews", "v3", 9085, [1, 2]),
  ]
  static let services: Set<String> = Set(threeNodes.map(\.service))

  /// As in Istio's Bookinfo.
  static func serviceAccount(of service: String) -> String { "bookinfo-\(service)" }

  init(file: ClusterFile, placement: [Placement] = threeNodes, gatewayPort: UInt16?) throws {
    let advice = "To run Bookinfo on nodes that run already: mesh-node demo --bookinfo"
    guard placement.flatMap(\.on).allSatisfy(file.nodes.indices.contains) else {
      throw CommandFailure("\(file.path): the demo needs three nodes, and the file lists \(file.nodes.count)\n\(advice)")
    }
    let nodes = Array(file.nodes.prefix(3))
    guard nodes.allSatisfy({ $0.address.hasPrefix("127.") }) else {
      throw CommandFailure(
        "\(file.path): the demo starts its nodes on this machine, so they need addresses such as 127.0.0.1\n\(advice)")
    }
    self.file = file
    self.nodes = nodes
    workloads = placement.flatMap { place in
      place.on.map {
        Workload(
          service: place.service, version: place.version, node: nodes[$0].name.string, address: nodes[$0].address,
          port: place.port)
      }
    }
    startsNodes = true
    configuration = DemoFiles.folder(of: file)
    writtenPort = DemoGateway.port(among: (try? Self.objects(of: file)) ?? []) ?? DemoGateway.standardPort
    self.gatewayPort = gatewayPort ?? writtenPort
  }

  /// Every service on each of the nodes, on loopback ports that are free.
  init(
    onRunning nodes: [ClusterFile.Node], of file: ClusterFile, configuration: String?, gatewayPort: UInt16,
    isFree: (_ address: String, _ port: UInt16) -> Bool
  ) {
    var workloads: [Workload] = []
    for node in nodes {
      let address = node.address.hasPrefix("127.") ? node.address : "127.0.0.1"
      for place in Self.threeNodes {
        let port = (place.port...UInt16.max).first { port in
          port != gatewayPort && !workloads.contains { $0.address == address && $0.port == port } && isFree(address, port)
        }
        workloads.append(
          Workload(
            service: place.service, version: place.version, node: node.name.string, address: address, port: port ?? place.port))
      }
    }
    self.file = file
    self.nodes = nodes
    self.workloads = workloads
    startsNodes = false
    self.configuration = configuration
    self.gatewayPort = gatewayPort
    writtenPort = gatewayPort
  }

  /// The objects with which a new cluster of this file begins.
  static func objects(of file: ClusterFile) throws -> [MeshObject] {
    file.config.isEmpty ? [] : try objects(in: ConfigSources.read(file.config.map(file.resolved)))
  }

  static func objects(in sources: [ConfigSource]) throws -> [MeshObject] {
    let changes = ChangeSet(sources)
    guard !changes.hasErrors else {
      let errors = changes.findings.filter { $0.severity == .error }.map(\.description)
      throw CommandFailure((["Bookinfo's configuration has errors; nothing was changed"] + errors).joined(separator: "\n"))
    }
    return changes.objects
  }

  /// A file of the examples that stand beside Bookinfo's configuration.
  func example(_ name: String) -> String { configuration.map { "\($0)/examples/\(name)" } ?? name }

  var gateways: [ClusterFile.Node] { nodes.filter(\.gateway) }
}
