import Cluster
import Consensus
import FoundationEssentials
import Glibc
import Membership
import MeshObjects
import Primitives
import Sites
import SnapshotModel

/// An error in a cluster file, with its position and the remedy.
public struct ClusterFileError: Error, CustomStringConvertible {
  public let description: String
  public init(_ description: String) { self.description = description }
}

/// `cluster.json`: the one file that all hosts share. Unknown keys are errors.
public struct ClusterFile: Sendable {
  public struct Node: Sendable, Hashable {
    public var name: NodeName
    /// The host's own address: the file's `listen`, or else its `address`.
    public var address: String
    /// The file's `address`, if it differs from `listen`.
    public var publicAddress: String?
    public var border: BorderSettings?
    /// An address of the other family, on a dual-stack host.
    public var secondAddress: String?
    public var locality: String
    /// Runs the default gateway (labels `istio: ingressgateway`).
    public var gateway: Bool
    var gateways: [GatewayDefinition] = []
    public var line: Int
  }

  /// Path as given, for messages.
  public let path: String
  /// Directory that relative paths in the file start from.
  public let directory: String
  public var cluster: DNSLabel
  public var trustDomain = "cluster.local"
  /// The suffix of the names of services: `reviews.default.svc.cluster.local`.
  public var domain = "cluster.local"
  public var voters = 3
  /// How long a node may be dead before the cluster forgets it; 0: for ever.
  public var forgetDeadNodesSeconds: UInt64 = 0
  /// The path of each node's data directory, in which `{node}` stands for its name.
  public var dataDirectory = ".mesh/{node}"
  public var joinSecretFile = ".mesh/join-secret"
  public var nodes: [Node]
  /// Files and folders applied when the cluster has no configuration yet.
  public var config: [String] = []
  public var ports = MeshPorts()
  public var certificates = CertificateLifetimes()
  public var configuration = ConfigurationPolicy()
  public var kubernetesAPI = KubernetesSettings()
  /// The limits of each node's resources and timeouts; absent fields keep the defaults.
  public var limits = NodeLimits()
  /// The JWKS hosts that are exempt from address restrictions.
  public var keySetHosts: [String] = []
  /// The WebAssembly module servers and registries that may be reached at any address.
  public var moduleHosts: [String] = []
  public var hostGrants = HostGrants()
  public var dnsHooks = DNSHooks()
  /// The OCI registries that are accessed without TLS.
  public var insecureRegistries: [String] = []
  /// The path of the Wasmtime library; nil searches the default locations.
  public var wasmtimeLibrary: String?
  /// The program that moves a gateway VIP in a cloud; nil uses ARP and neighbour discovery.
  public var addressHook: String?
  /// True if the node joined with a token. The other nodes in its file are then only seeds.
  public var hasJoined = false
  /// Whether nodes record the callers of their workloads and the operations called.
  public var callRecord = true
  /// "stdout", "off", or a file name.
  public var accessLog: String = "off"
  /// "stdout", "off", or a file name with `{node}`; nil: a file in the node's data directory.
  public var auditLog: String?
  public static let auditLogName = "mesh-audit.log"
  /// The Unix group that may use the admin socket. If nil, only root and the node's own user may.
  public var adminGroup: String?
  /// The Unix group that may read the state of the mesh.
  public var viewerGroup: String?
  public var workloadUsers: [WorkloadGrant] = []
  /// The machines outside the cluster that may read the metrics port.
  public var scrapers: [AddressBlock] = []

  public init(readingFile path: String) throws(ClusterFileError) {
    let bytes: [UInt8]
    do { bytes = try readFile(path, bytesMax: FileLimits.clusterFileBytesMax) } catch {
      throw ClusterFileError(
        "\(path): \(error)\nName a cluster file that you can read with --config FILE.")
    }
    try self.init(parsing: bytes, path: path)
  }

  public init(parsing bytes: [UInt8], path: String) throws(ClusterFileError) {
    let (documents, error) = YAMLParser.parse(bytes)
    if let error { throw ClusterFileError("\(path):\(error.position.line):\(error.position.column): \(error.reason)") }
    guard let document = documents.first, documents.count == 1 else {
      throw ClusterFileError("\(path): expected one JSON object, found \(documents.count)")
    }
    self.path = path
    directory = path.contains("/") ? String(path[..<(path.lastIndex(of: "/") ?? path.startIndex)]) : "."
    var object = try ClusterFileObject(document, path: path, what: "the cluster file")
    cluster = try object.label("cluster")
    nodes = try object.list("nodes").map { node throws(ClusterFileError) in try Node(node, path: path) }
    try readDomains(from: &object)
    try readMembership(from: &object)
    try readHostSettings(from: &object)
    try readSections(from: &object)
    try object.finish()
    try checkNodes()
  }

  private mutating func readDomains(from object: inout ClusterFileObject) throws(ClusterFileError) {
    if let domain = try object.optionalString("trustDomain") { trustDomain = domain }
    do { try SPIFFEID.checkTrustDomain(trustDomain.utf8) } catch { throw object.problem("trustDomain", error.description) }
    if let name = try object.optionalString("domain") {
      guard name.split(separator: ".", omittingEmptySubsequences: false).allSatisfy({ (try? DNSLabel(String($0))) != nil })
      else {
        throw object.problem("domain", "'\(name)' is not a domain such as cluster.local")
      }
      domain = name
    }
  }

  private mutating func readMembership(from object: inout ClusterFileObject) throws(ClusterFileError) {
    if let number = try object.optionalNumber("voters", in: 1...7) { voters = Int(number) }
    guard [1, 3, 5, 7].contains(voters) else {
      throw object.problem("voters", "use 1, 3, 5 or 7: an odd number keeps a quorum")
    }
    let periods = ClusterSettings.lifetimeSeconds
    forgetDeadNodesSeconds = try object.optionalNumber("forgetDeadNodesSeconds", in: 0...periods.upperBound) ?? 0
    guard forgetDeadNodesSeconds == 0 || periods.contains(forgetDeadNodesSeconds) else {
      throw object.problem("forgetDeadNodesSeconds", "use 0 for never, or at least \(periods.lowerBound): a restart takes time")
    }
  }

  /// Reads where a node keeps its files, and what it may reach, run and allow on its host.
  private mutating func readHostSettings(from object: inout ClusterFileObject) throws(ClusterFileError) {
    if let text = try object.optionalString("dataDirectory") { dataDirectory = text }
    guard dataDirectory.contains("{node}") else {
      throw object.problem("dataDirectory", "must contain {node}, so that nodes on one machine do not share a directory")
    }
    if let text = try object.optionalString("joinSecretFile") { joinSecretFile = text }
    config = try object.optionalStrings("config") ?? []
    keySetHosts = try object.optionalStrings("keySetHosts") ?? []
    moduleHosts = try object.optionalStrings("moduleHosts") ?? []
    hostGrants = try HostGrants(of: &object)
    dnsHooks = try DNSHooks(of: &object)
    object.ignore("hardened")
    insecureRegistries = try object.optionalStrings("insecureRegistries") ?? []
    wasmtimeLibrary = try object.optionalString("wasmtimeLibrary")
    addressHook = try object.optionalString("addressHook")
    if let text = try object.optionalString("accessLog") { accessLog = text }
    auditLog = try object.optionalString("auditLog")
    adminGroup = try object.optionalString("adminGroup")
    viewerGroup = try object.optionalString("viewerGroup")
    workloadUsers = try Self.grants(of: &object, path: path)
    for text in try object.optionalStrings("scrapers") ?? [] {
      guard let block = AddressBlock(text) else {
        throw object.problem("scrapers", "\(JSONText.quoted(text)) is neither an IP address nor a block such as 192.0.2.0/24")
      }
      scrapers.append(block)
    }
    if let flag = try object.optionalBool("callRecord") { callRecord = flag }
    if let flag = try object.optionalBool("joined") { hasJoined = flag }
  }

  /// Reads the nested objects that have a type of their own.
  private mutating func readSections(from object: inout ClusterFileObject) throws(ClusterFileError) {
    if let node = try object.optionalObject("ports") { ports = try MeshPorts(node, path: path) }
    if let node = try object.optionalObject("certificates") { certificates = try CertificateLifetimes(node, path: path) }
    if let node = try object.optionalObject("kubernetesAPI") { kubernetesAPI = try KubernetesSettings(node, path: path) }
    if let node = try object.optionalObject("limits") { limits = try NodeLimits(node, path: path) }
    if let node = try object.optionalObject("configuration") { configuration = try ConfigurationPolicy(node, path: path) }
  }

  private func checkNodes() throws(ClusterFileError) {
    guard !nodes.isEmpty else { throw ClusterFileError("\(path): nodes: name at least one node") }
    guard nodes.count <= FileLimits.clusterFileNodesMax else {
      throw ClusterFileError("\(path): nodes: at most \(FileLimits.clusterFileNodesMax)")
    }
    for (index, node) in nodes.enumerated() {
      if let earlier = nodes[..<index].first(where: { $0.name == node.name }) {
        throw ClusterFileError("\(path):\(node.line): node name '\(node.name)' is already used in line \(earlier.line)")
      }
    }
    try checkAddresses()
    try checkBorders()
  }

  /// Resolves a path from the cluster file, relative to that file's directory.
  public func resolved(_ path: String) -> String { path.hasPrefix("/") ? path : "\(directory)/\(path)" }
  public func dataDirectory(of node: Node) -> String {
    resolved(dataDirectory.replacing("{node}", with: node.name.string))
  }
  public func adminSocketPath(of node: Node) -> String { dataDirectory(of: node) + "/admin.sock" }
  /// The socket lies next to the data directory, because other users cannot enter that directory.
  public func workloadSocketPath(of node: Node) -> String { dataDirectory(of: node) + ".sock" }
  public func xdsSocketPath(of node: Node) -> String { dataDirectory(of: node) + ".xds.sock" }
  public func registrationSocketPath(of node: Node) -> String { dataDirectory(of: node) + ".run.sock" }
  public var joinSecretPath: String { resolved(joinSecretFile) }
  /// The first `voters` nodes in the file. With fewer nodes there are fewer voters, always an odd number.
  public var initialVoters: [NodeName] {
    let count = min(voters, nodes.count)
    return nodes.prefix(count % 2 == 1 ? count : max(1, count - 1)).map(\.name)
  }
}

extension ClusterFile.Node {
  init(_ node: YAMLNode, path: String) throws(ClusterFileError) {
    var object = try ClusterFileObject(node, path: path, what: "a node")
    name = try object.label("name")
    address = try object.nodeAddress(object.string("address"), key: "address")
    if let text = try object.optionalString("secondAddress") {
      secondAddress = try object.nodeAddress(text, key: "secondAddress")
      guard AddressForm.isIPv6(text) != AddressForm.isIPv6(address) else {
        throw object.problem(
          "secondAddress", "a node has at most one IPv4 and one IPv6 address; '\(address)' is of the same family")
      }
    }
    border = try BorderSettings(of: &object)
    locality = try object.optionalString("locality") ?? ""
    guard locality.utf8.count <= MembershipLimits.localityBytesMax else {
      throw object.problem(
        "locality", "has \(locality.utf8.count) bytes; region/zone/subzone has at most \(MembershipLimits.localityBytesMax)")
    }
    gateway = try object.optionalBool("gateway") ?? false
    gateways = try Self.gateways(of: &object, path: path)
    line = node.position.line
    try readListen(of: &object)
    try object.finish()
  }
}

/// The rules that the configuration role applies beyond validation. They must be equal in the files of all nodes, as any node
/// may hold the role.
public struct ConfigurationPolicy: Sendable, Hashable {
  /// Objects may not route other namespaces' traffic to hosts outside their own namespace (ISTIO-SECURITY-2026-002).
  public var isolatesTenants = false

  public init() {}

  init(_ node: YAMLNode, path: String) throws(ClusterFileError) {
    var object = try ClusterFileObject(node, path: path, what: "configuration")
    if let flag = try object.optionalBool("tenantIsolation") { isolatesTenants = flag }
    try object.finish()
  }
}

/// Ports every node listens on.
public struct MeshPorts: Sendable, Hashable {
  public var mesh: UInt16 = 15008
  public var link: UInt16 = 15010
  public var metrics: UInt16 = 15020
  public var health: UInt16 = 15021
  /// The lowest port allocated to workloads' explicit outbound listeners.
  public var outboundFirst: UInt16 = 15100

  public init() {}

  init(_ node: YAMLNode, path: String) throws(ClusterFileError) {
    var object = try ClusterFileObject(node, path: path, what: "ports")
    let all: ClosedRange<UInt64> = 1...65535
    if let port = try object.optionalNumber("mesh", in: all) { mesh = UInt16(port) }
    if let port = try object.optionalNumber("link", in: all) { link = UInt16(port) }
    if let port = try object.optionalNumber("metrics", in: all) { metrics = UInt16(port) }
    if let port = try object.optionalNumber("health", in: all) { health = UInt16(port) }
    if let port = try object.optionalNumber("outboundFirst", in: 1...64000) { outboundFirst = UInt16(port) }
    try object.finish()
    let used = [mesh, link, metrics, health]
    guard Set(used).count == used.count else { throw object.problem("ports", "two of them are the same") }
  }
}

/// How long certificates live; leaves are renewed at half life.
public struct CertificateLifetimes: Sendable, Hashable {
  public var workload: Duration = .seconds(24 * 3600)
  public var node: Duration = .seconds(24 * 3600)
  public var authority: Duration = .seconds(3650 * 24 * 3600)

  public init() {}

  init(_ node: YAMLNode, path: String) throws(ClusterFileError) {
    var object = try ClusterFileObject(node, path: path, what: "certificates")
    let range: ClosedRange<UInt64> = 10...(3650 * 24 * 3600)
    if let seconds = try object.optionalNumber("workloadSeconds", in: range) { workload = .seconds(Int64(seconds)) }
    if let seconds = try object.optionalNumber("nodeSeconds", in: range) { self.node = .seconds(Int64(seconds)) }
    if let seconds = try object.optionalNumber("authoritySeconds", in: range) { authority = .seconds(Int64(seconds)) }
    try object.finish()
  }
}
