import AdminProtocol
import Capture
import Primitives

extension WorkloadRequest {
  /// The line that tells how to open the workload's private ports.
  var adviceOnPrivatePorts: String { Self.adviceOnPrivatePorts(of: service, in: namespace) }

  static func adviceOnPrivatePorts(of service: String, in namespace: String) -> String {
    "to admit workloads of other hosts to its private ports, name all its callers: "
      + "mesh-node policy allow CALLER... \(service) -n \(namespace)"
  }
}

extension Arguments {
  /// Re-attaching replaces all options, except those that say which ports are private.
  func keepingPrivatePorts(of earlier: OptionsFile) -> Arguments { adding(labels: earlier.privatePortLabels) }

  var keepingUnpublishedPortsPrivate: Arguments {
    adding(labels: ["\(PrivatePortLabel.unpublishedKey)=\(PrivatePortLabel.value(admitsContainers: false))"])
  }

  /// Adds each `KEY=VALUE` whose key no `--label` has.
  private func adding(labels: [String]) -> Arguments {
    let given = allValues("label")
    let added = labels.filter { label in !given.contains { $0.hasPrefix(label.prefix { $0 != "=" } + "=") } }
    var result = self
    if !added.isEmpty { result.values["label"] = added + given }
    return result
  }
}
