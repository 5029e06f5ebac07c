import Testing

@testable import MeshCompiler
@testable import MeshObjects
@testable import SnapshotModel

@Suite struct RouteRuleTests {
  private static let forward: String = "route: [{destination: {host: web}}]"

  private static func abort(_ status: String, percent: Int = 100) -> String {
    "fault: {abort: {\(status), percentage: {value: \(percent)}}}, \(forward)"
  }

  private static func compile(_ rule: String) throws -> (written: VirtualService.HTTPRoute, compiled: Route) {
    let text = Fixture.object("VirtualService", "v", spec: "hosts: [web]\nhttp: [{\(rule)}]")
    let snapshot = try Fixture.compile(text, [Fixture.workload("web", port: 80)]).snapshot
    let written = Fixture.changeSet(text).objects.flatMap { object -> [VirtualService.HTTPRoute] in
      if case .virtualService(let service) = object.spec { service.http } else { [] }
    }
    return (try #require(written.first), try #require(snapshot.routes("web.default.svc.cluster.local", 80).first))
  }

  private static let restrictions: [(String, RouteRestriction?)] = [
    (abort("httpStatus: 403"), .denial), (abort("grpcStatus: UNAUTHENTICATED"), .denial),
    (abort("httpStatus: 404"), .concealment), (abort("grpcStatus: UNIMPLEMENTED"), .concealment),
    (abort("httpStatus: 503"), nil), (abort("httpStatus: 429"), nil), (abort("grpcStatus: UNAVAILABLE"), nil),
    (abort("httpStatus: 403", percent: 50), nil), ("directResponse: {status: 401}", .denial),
    ("directResponse: {status: 418}", .concealment), ("directResponse: {status: 503}", .concealment),
    ("directResponse: {status: 200}", nil),
  ]

  @Test(arguments: restrictions) func `fault injection restricts no access`(rule: String, wanted: RouteRestriction?) throws {
    let (written, compiled) = try Self.compile(rule)
    #expect(written.restriction == wanted)
    #expect(compiled.restriction == wanted)
  }

  @Test(arguments: [
    ("exact: '*'", true), ("prefix: '*'", true), ("regex: '[*]'", false), ("prefix: '*.a.test'", false),
    ("regex: 'https://.*'", false),
  ])
  func `an origin that matches the asterisk admits every origin`(origin: String, admitsAll: Bool) throws {
    let route = try Self.compile("corsPolicy: {allowOrigins: [{\(origin)}]}, \(Self.forward)").compiled
    #expect((route.cors?.allowOrigins == [.present]) == admitsAll)
  }
}
