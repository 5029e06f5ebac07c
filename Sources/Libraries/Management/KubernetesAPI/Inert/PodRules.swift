import Primitives

/// Validates the parts of an inert object's pod spec that views read, and the fields where templates often put a number instead
/// of a string. The rest is stored unchecked.
struct PodRules {
  private(set) var causes: [StatusError.Cause] = []

  init(_ object: JSONValue, as resource: Resource) {
    guard let path = resource.podSpecPath else { return }
    checkContainers(in: object[path: path[...]] ?? [:], at: path.joined(separator: "."))
    for field in ["labels", "annotations"] where path.count > 1 {
      let place = path.dropLast() + ["metadata", field]
      for (key, value) in object[path: place]?.members ?? [:] {
        requireString(value, at: "\(place.joined(separator: ".")).\(key)")
      }
    }
    for field in ["replicas", "completions"] {
      guard let count = object[at: "spec", field], count.unsigned.flatMap({ Int32(exactly: $0) }) == nil else { continue }
      refuse("spec.\(field)", "must be a whole number, and not negative")
    }
    guard resource.inertKind == .controller else { return }
    let selector = PodSelector(of: object)
    if selector.isEmpty {
      refuse("spec.selector", "required")
    } else if !selector.matches(object.templateLabels) {
      refuse("spec.template.metadata.labels", "must match spec.selector")
    }
  }

  private mutating func checkContainers(in pod: JSONValue, at path: String) {
    if pod.items(at: "containers").isEmpty { refuse("\(path).containers", "required") }
    for list in ["containers", "initContainers"] {
      for (index, container) in pod.items(at: list).enumerated() {
        let place = "\(path).\(list)[\(index)]"
        if container.string(at: "name").isEmpty { refuse("\(place).name", "required") }
        for (position, variable) in container.items(at: "env").enumerated() {
          requireString(variable["value"], at: "\(place).env[\(position)].value")
        }
        for field in ["command", "args"] {
          for (position, word) in container.items(at: field).enumerated() where word != .null {
            requireString(word, at: "\(place).\(field)[\(position)]")
          }
        }
      }
    }
  }

  private mutating func requireString(_ value: JSONValue?, at field: @autoclosure () -> String) {
    if let value, value.string == nil { refuse(field(), "must be a string; put it in quotes") }
  }

  private mutating func refuse(_ field: String, _ message: String) {
    if causes.count < KubernetesLimits.causesMax { causes.append(.init(field: field, message: message)) }
  }
}
