import FoundationEssentials
import Primitives
import Testing

@testable import Capture

@Suite struct ContainerRestrictionsTests {
  private static let allButWeb: Restriction = Restriction(ports: PortSet.all.subtracting(PortSet([80])))
  private static let database: Restriction = Restriction(ports: PortSet([5432]), isRegistryOnly: true)

  /// The services `db`, `open` and `web`, after the node's answer.
  private func project() -> ContainerRestrictions {
    var known = ContainerRestrictions()
    known.note(["db": [["db"]], "open": [["open"]], "web": [["web"]]])
    known.take([Self.database, Restriction(), Self.allButWeb], about: known.subjects)
    return known
  }

  @Test func `a service without containers is still asked about, and keeps its restriction over a boot`() throws {
    var known: ContainerRestrictions = project()
    known.note(["web": [["web"]]])
    let stored = try JSONDecoder().decode(ContainerRestrictions.self, from: JSONEncoder().encode(known))
    #expect(stored.subjects.map(\.service) == ["db", "open", "web"])
    #expect(stored.restriction(of: "db") == Self.database && stored.restriction(of: "open") == Restriction())
  }

  @Test func `a new service is closed wherever another is, until the node answers`() {
    var known: ContainerRestrictions = project()
    known.note(["added": [["added"]]])
    #expect(known.restriction(of: "added") == Restriction(ports: Self.allButWeb.ports, isRegistryOnly: true))
    known.take(known.subjects.map { _ in Restriction() }, about: known.subjects)
    #expect(known.restriction(of: "added") == Restriction() && known.restriction(of: "db") == Restriction())
  }

  @Test func `the versions of a service share their restrictions`() {
    var known = ContainerRestrictions()
    known.note(["db": [["v1"], ["v2"]]])
    known.take([Self.database, Restriction()], about: known.subjects)
    #expect(known.restriction(of: "db") == Self.database)
  }

  @Test func `the gate has only restricted ports that are in use`() {
    var known: ContainerRestrictions = project()
    known.note(ports: PortSet([80, 9000]), of: "web")
    known.note(ports: PortSet([8000]), of: "open")
    known.note(ports: PortSet([5432, 9187]), of: "db")
    #expect(known.portsInUse(closedBy: known.restriction(of:)) == PortSet([5432, 9000]))
    #expect(known.portsInUse { _ in .everything } == PortSet([80, 5432, 8000, 9000, 9187]))
  }

  @Test func `a seal closes calls to the outside only under REGISTRY_ONLY, and ports only if they are restricted`() throws {
    let rules = ContainerGuard(try ContainerSelector(name: "a"))
    let inbound: String = rules.seal(Self.allButWeb).definition
    #expect(inbound.contains("tcp dport { 1-79, 81-65535 } goto inbound_rules") && !inbound.contains("hook output"))
    let outbound: String = rules.seal(Restriction(isRegistryOnly: true)).definition
    #expect(outbound.contains("hook output") && !outbound.contains("tcp dport"))
  }
}
