import Problems
import Telemetry
import Testing

@testable import Inspection

@Suite struct LinkStatesTests {
  @Test func `failures from before a node's return are over, and later ones count`() {
    var mesh = CalledMesh()
    let (source, lost) = (CalledMesh.source("shop", "db"), CallResult(.request, status: 503, cause: .nodeLost))
    mesh.steps(2) { $0.call(source, 50, lost) }
    #expect(mesh.problems.map(\.code) == [.networkFailing])
    mesh.links.add(unreached: [], returned: ["n2": 0], of: "n1", at: mesh.now + 9_000)
    #expect(mesh.texts == [])
    mesh.steps(3) { $0.call(source, 50, lost) }
    #expect(mesh.problems.map(\.code) == [.networkFailing])
  }

  @Test func `the network to a forgotten node is not blamed`() {
    var mesh = CalledMesh()
    mesh.steps(2) { $0.call(CalledMesh.source("shop", "db"), 50, CallResult(.request, status: 503, cause: .nodeLost)) }
    mesh.links.removed = ["n3"]
    #expect(mesh.problems.map(\.code) == [.networkFailing])
    mesh.links.removed = ["n2"]
    #expect(mesh.texts == [])
  }
}
