import Primitives

/// One version of an API group with its resources.
struct GroupVersion {
  let group: String
  let version: String
  let resources: [Resource]

  var name: String { group.isEmpty ? version : "\(group)/\(version)" }
  var path: String { group.isEmpty ? "api/\(name)" : "apis/\(name)" }
}

/// The documents below `/api` and `/apis` that tell clients which resources there are.
struct Discovery {
  static let aggregatedType = "application/json;g=apidiscovery.k8s.io;v=v2;as=APIGroupDiscoveryList"

  /// Charts test this version, and kubectl compares its own with it.
  static let version: JSONValue = [
    "major": "1", "minor": "33", "gitVersion": "v1.33.0+mesh", "gitCommit": "", "gitTreeState": "", "buildDate": "",
    "goVersion": "", "compiler": "swift", "platform": "linux",
  ]

  /// Sorted by name, as in Kubernetes, so `gateways` means the Gateway API's. A group's preferred version comes first.
  private let groups: [[GroupVersion]]
  var groupVersions: [GroupVersion] { groups.flatMap(\.self) }

  init(_ catalog: Catalog) {
    let served = Dictionary(grouping: catalog.resources.filter { !$0.versions.isEmpty }, by: \.group)
    groups = served.sorted { $0.key < $1.key }.map { group, resources in
      var seen: Set<String> = []
      return resources.flatMap(\.versions).filter { seen.insert($0).inserted }.map { version in
        GroupVersion(group: group, version: version, resources: resources.filter { $0.versions.contains(version) })
      }
    }
  }

  /// - Parameter path: without the leading slash.
  func document(at path: String) -> JSONValue? {
    let named = groups.filter { !$0[0].group.isEmpty }
    if path == "api" { return ["kind": "APIVersions", "versions": ["v1"], "serverAddressByClientCIDRs": []] }
    if path == "apis" { return ["kind": "APIGroupList", "apiVersion": "v1", "groups": .array(named.map(Self.group))] }
    if let versions = named.first(where: { path == "apis/\($0[0].group)" }) { return Self.group(versions) }
    guard let served = groupVersions.first(where: { $0.path == path }) else { return nil }
    return [
      "kind": "APIResourceList", "apiVersion": "v1", "groupVersion": .string(served.name),
      "resources": .array(served.resources.flatMap(Self.entries)),
    ]
  }

  func aggregated(isCore: Bool) -> JSONValue {
    let items = groups.filter { $0[0].group.isEmpty == isCore }.map { versions -> JSONValue in
      ["metadata": ["name": .string(versions[0].group)], "versions": .array(versions.map(Self.aggregated))]
    }
    return ["kind": "APIGroupDiscoveryList", "apiVersion": "apidiscovery.k8s.io/v2", "metadata": [:], "items": .array(items)]
  }

  private static let statusVerbs = JSONValue.strings(Resource.statusVerbs.map(\.rawValue))

  private static func group(_ versions: [GroupVersion]) -> JSONValue {
    let names = versions.map { ["groupVersion": .string($0.name), "version": .string($0.version)] as JSONValue }
    return [
      "kind": "APIGroup", "apiVersion": "v1", "name": .string(versions[0].group), "versions": .array(names),
      "preferredVersion": names[0],
    ]
  }

  private static func entries(_ resource: Resource) -> [JSONValue] {
    let entry: JSONValue = [
      "name": .string(resource.plural), "singularName": .string(resource.singular), "kind": .string(resource.kind),
      "namespaced": .bool(resource.isNamespaced), "verbs": .strings(resource.verbs.map(\.rawValue)),
      "shortNames": .strings(resource.shortNames), "categories": .strings(resource.categories),
    ]
    let status: JSONValue = [
      "name": "\(resource.plural)/status", "singularName": "", "kind": .string(resource.kind),
      "namespaced": .bool(resource.isNamespaced), "verbs": statusVerbs,
    ]
    return resource.hasStatusSubresource ? [entry, status] : [entry]
  }

  private static func aggregated(_ served: GroupVersion) -> JSONValue {
    let resources = served.resources.map { resource -> JSONValue in
      let kind = resource.groupVersionKind(served.version)
      let status: JSONValue = ["subresource": "status", "responseKind": kind, "verbs": statusVerbs]
      return [
        "resource": .string(resource.plural), "singularResource": .string(resource.singular), "responseKind": kind,
        "scope": .string(resource.scope), "verbs": .strings(resource.verbs.map(\.rawValue)),
        "shortNames": .strings(resource.shortNames), "categories": .strings(resource.categories),
        "subresources": .array(resource.hasStatusSubresource ? [status] : []),
      ]
    }
    return ["version": .string(served.version), "freshness": "Current", "resources": .array(resources)]
  }
}

extension Resource {
  var scope: String { isNamespaced ? "Namespaced" : "Cluster" }
}
