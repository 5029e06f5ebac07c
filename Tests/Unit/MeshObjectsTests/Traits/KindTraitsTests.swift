import FoundationEssentials
import Primitives
import TestSupport
import Testing

@testable import MeshObjects

/// Every kind in every version against the table of duties. The ring `kubernetes` applies the same samples with kubectl and Helm.
@Suite struct KindTraitsTests {
  private struct Sample {
    let apiVersions: [String]
    let object: [String: JSONValue]

    func text(_ apiVersion: String, kind: String? = nil, in namespace: String = "default") -> String {
      var members = object
      members["apiVersion"] = .string(apiVersion)
      members["kind"] = kind.map(JSONValue.string) ?? members["kind"]
      members["metadata"] = .object(["name": .string("sample"), "namespace": .string(namespace)])
      return String(decoding: JSONValue.object(members).text, as: UTF8.self)
    }
  }

  private func sample(_ kind: ObjectKind) throws -> Sample {
    let file = Repository.root.appending(path: "Tests/Support/Kinds/samples.json")
    let all = try JSONValue(parsing: [UInt8](try Data(contentsOf: file)), limits: ConfigLimits.keySet).array ?? []
    let samples = all.compactMap { item -> Sample? in
      guard case .object(let members)? = item["object"] else { return nil }
      return Sample(apiVersions: item["apiVersions"]?.array?.compactMap(\.string) ?? [], object: members)
    }
    return try #require(
      samples.first { $0.apiVersions.first == kind.apiVersion && $0.object["kind"]?.string == kind.documentKind },
      "add one to Tests/Support/Kinds/samples.json")
  }

  private func object(_ kind: ObjectKind) throws -> MeshObject {
    try #require(Fixture.changeSet(try sample(kind).text(kind.apiVersion)).objects.first)
  }

  @Test(arguments: ObjectKind.allCases) func `every version is read as the same object`(_ kind: ObjectKind) throws {
    let sample = try sample(kind)
    #expect(sample.apiVersions == kind.versions.map { kind.group.isEmpty ? $0 : "\(kind.group)/\($0)" })
    for version in sample.apiVersions {
      let changeSet = Fixture.changeSet(sample.text(version))
      #expect(!changeSet.hasErrors, "\(changeSet.findings)")
      #expect(changeSet.objects == [try object(kind)] && changeSet.objects.first?.key.kind == kind)
    }
  }

  @Test(arguments: ObjectKind.allCases) func `a misspelling is refused with the right name`(_ kind: ObjectKind) throws {
    let (sample, name) = (try sample(kind), kind.documentKind)
    func hint(_ apiVersion: String, _ written: String) -> String {
      Fixture.changeSet(sample.text(apiVersion, kind: written)).findings.first { $0.severity == .error }?.hint ?? "no error"
    }
    let slips = [
      name.lowercased(), name.uppercased(), ObjectKind.plural(of: name.lowercased()), String(name.dropLast()), name + "e",
      "\(name.dropLast(2))\(name.suffix(1))",
    ]
    for version in sample.apiVersions {
      for slip in slips { #expect(hint(version, slip) == "did you mean '\(name)'?", "\(slip)") }
    }
    #expect(hint(kind.group.isEmpty ? "v9" : "\(kind.group)/v9", name).contains(kind.apiVersion))
    var wrong = Set(ObjectKind.allCases.map(\.apiVersion) + ["apps/v1"]).filter { version in
      ObjectKind(group: version.contains("/") ? String(version.prefix { $0 != "/" }) : "", documentKind: name) == nil
    }
    if !kind.group.isEmpty { wrong.formUnion([kind.group, "\(kind.group.dropLast())/v1", kind.apiVersion.uppercased()]) }
    for version in wrong {
      #expect(hint(version, name).contains("apiVersion: ") && hint(version, name).contains(kind.apiVersion), "\(version)")
    }
    if !kind.group.isEmpty { #expect(hint("\(kind.group.dropLast())/v1", name + "e").contains("'\(name)' with apiVersion")) }
  }

  @Test(arguments: [
    ("gateway.envoyproxy.io/v1alpha1", "EnvoyProxy"), ("gateway.envoyproxy.io/v1alpha1", "Backend"),
    ("metallb.io/v1beta1", "BGPAdvertisement"), ("metallb.io/v1beta1", "AddressPool"),
    ("flagger.app/v1beta1", "MetricTemplate"),
    ("cert-manager.io/v1", "CertificateRequest"), ("certmanager.k8s.io/v1alpha1", "Certificate"),
    ("cert.gardener.cloud/v1alpha1", "Issuer"), ("gateway.networking.x-k8s.io/v1alpha1", "XListenerSet"),
    ("metallb.io/v1beta1", "SomethingNew"),
  ])
  func `other kinds of the same products are skipped`(apiVersion: String, kind: String) {
    let changeSet = Fixture.changeSet("apiVersion: \(apiVersion)\nkind: \(kind)\nmetadata: {name: x}\n")
    #expect(changeSet.skipped.count == 1 && !changeSet.hasErrors, "\(changeSet.findings)")
  }

  @Test(arguments: ObjectKind.allCases) func `a team may write what the table says`(_ kind: ObjectKind) throws {
    var settings = ReferenceRules.Settings()
    settings.teams = ["team"]
    let changeSet = Fixture.changeSet(try sample(kind).text(kind.apiVersion, in: "team"))
    let findings = Plan(applying: changeSet, to: [], settings: settings).findings
    let isRefused = findings.contains { $0.code == Finding.Code.beyondTeam && $0.severity == .error }
    switch kind.traits.team {
    case .refused: #expect(isRefused)
    case .clusterWide: #expect(changeSet.objects.map(\.key.namespace) == [""])
    case .free, .confined: #expect(!isRefused, "\(findings)")
    }
  }

  @Test(arguments: ObjectKind.allCases) func `a guard is never dropped, for its size or by a safe start`(_ kind: ObjectKind)
    throws
  {
    guard kind.traits.isGuard else { return }
    #expect(StoredObject(try object(kind), created: 1).fallback != nil)
    #expect(kind.traits.safeStart.closes != .nothing && kind.traits.safeStart.withoutTarget != .nothing)
  }

  @Test(arguments: ObjectKind.allCases) func `a guard that is attached to nothing says so`(_ kind: ObjectKind) throws {
    guard kind.traits.isGuard else { return }
    var settings = ReferenceRules.Settings()
    settings.workloads = [ReferenceRules.Settings.Workload(namespace: "default", labels: ["app": "other"])]
    let gaps = GuardCoverage([StoredObject(try object(kind), created: 1)], settings: settings).all
    #expect(gaps.contains { $0.effect == .unattached })
  }
}
