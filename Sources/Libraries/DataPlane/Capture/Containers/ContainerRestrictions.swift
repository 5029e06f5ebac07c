import Primitives

/// What the node last said about the containers of one attachment. It is stored, since containers start without a node too.
///
/// A service is remembered after its containers are removed, because Compose makes them anew.
public struct ContainerRestrictions: Codable, Equatable, Sendable {
  /// One kind of container that the node is asked about.
  public struct Subject: Equatable, Sendable {
    public let service: String
    /// The arguments of `attach --pid` that are particular to the service.
    public let arguments: [String]
  }

  private struct Service: Codable, Equatable, Sendable {
    /// The `Subject.arguments` of its latest containers.
    var variants: [[String]] = []
    /// The ports that its containers have declared or listened on.
    var ports: PortSet = .empty
    /// Nil until the node has answered.
    var restriction: Restriction?
  }

  /// Names the only service of an attachment. In a Compose project, it stands for a service that no policy selects.
  public static let anyService: String = ""
  public static let subjectsMax: Int = 1024

  private var services: [String: Service] = [:]

  public init() {}

  /// Stands in for a stored file that cannot be read.
  public static var unknown: ContainerRestrictions {
    var all = ContainerRestrictions()
    all.services[anyService] = Service(restriction: .everything)
    return all
  }

  public var subjects: [Subject] {
    let all: [Subject] = services.keys.sorted().flatMap { name in
      (services[name]?.variants ?? []).map { Subject(service: name, arguments: $0) }
    }
    return Array(all.prefix(Self.subjectsMax))
  }

  /// - Parameter present: by service, the arguments of each of its containers.
  public mutating func note(_ present: [String: Set<[String]>]) {
    for (name, variants) in present {
      services[name, default: Service()].variants = variants.sorted { $0.lexicographicallyPrecedes($1) }
    }
    if services.values.reduce(0, { $0 + $1.variants.count }) > Self.subjectsMax {
      services = services.filter { present[$0.key] != nil }
    }
  }

  public mutating func note(ports: PortSet, of service: String) {
    guard let known = services[service]?.ports else { return }
    services[service]?.ports = known.union(ports)
  }

  public mutating func forget(_ names: Set<String>) { services = services.filter { !names.contains($0.key) } }

  /// Takes the node's answer, which has a restriction for each subject.
  public mutating func take(_ answer: [Restriction], about subjects: [Subject]) {
    let byService = Dictionary(zip(subjects.map(\.service), answer)) { $0.union($1) }
    for (name, restriction) in byService { services[name]?.restriction = restriction }
  }

  /// A service about which the node has said nothing is closed wherever another one is.
  public func restriction(of service: String) -> Restriction {
    services[service]?.restriction ?? services.values.compactMap(\.restriction).reduce(Restriction()) { $0.union($1) }
  }

  /// The ports for the gate. It also delays containers that are not attached, so it has only ports that are known to be in use.
  public func portsInUse(closedBy restriction: (_ service: String) -> Restriction) -> PortSet {
    services.reduce(PortSet.empty) { $0.union($1.value.ports.intersection(restriction($1.key).ports)) }
  }
}

extension Restriction {
  /// The restriction of `--fail-closed`.
  public static let everything: Restriction = Restriction(ports: .all, isRegistryOnly: true)

  public func union(_ other: Restriction) -> Restriction {
    Restriction(ports: ports.union(other.ports), isRegistryOnly: isRegistryOnly || other.isRegistryOnly)
  }
}
