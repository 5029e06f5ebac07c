import MeshObjects
import Testing

@testable import FuzzTargets

/// Objects that validation refuses for their form would leave the target `configuration` nothing to hold.
@Suite struct DrawnObjectsTests {
  @Test func `most drawn objects are well-formed, and some of every kind that requests pass`() {
    var drawn = DrawnObjects([], backend: 1)
    let sets = (0..<120).map { _ in ChangeSet([ConfigSource(name: "", text: drawn.next())]) }
    let errors: [String] = sets.compactMap { set in set.findings.first { $0.severity == .error }?.description }
    #expect(errors.count <= 24, "\(errors)")
    let kinds: Set<ObjectKind> = [
      .virtualService, .destinationRule, .service, .serviceEntry, .gateway, .httpRoute, .kubernetesGateway,
      .authorizationPolicy,
      .envoyFilter, .trafficExtension, .sidecar,
    ]
    #expect(Set(sets.flatMap(\.objects).map(\.key.kind)) == kinds, "\(errors)")
  }

  @Test func `every kind is drawn, and mostly well-formed`() {
    let sets = ObjectKind.allCases.indices.flatMap { index in
      (0..<2).map { (seed: UInt8) in
        var drawn = DrawnObjects([1, UInt8(index), seed], backend: 1)
        return ChangeSet([ConfigSource(name: "", text: drawn.nextOfAnyKind())])
      }
    }
    let errors: [String] = sets.compactMap { set in set.findings.first { $0.severity == .error }?.description }
    #expect(errors.count <= sets.count / 5, "\(errors)")
    #expect(Set(ObjectKind.allCases).subtracting(sets.flatMap(\.objects).map(\.key.kind)) == [], "\(errors)")
  }
}
