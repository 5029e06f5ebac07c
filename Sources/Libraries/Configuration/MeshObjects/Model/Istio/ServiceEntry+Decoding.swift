import Primitives

extension ServiceEntry: FieldDecodable {
  init(_ fields: inout Fields) {
    var seen: Set<String> = []
    hosts = []
    for (index, host) in fields.strings("hosts").enumerated() {
      if seen.insert(host).inserted {
        hosts.append(host)
      } else {
        fields.report.warning((fields.path / "hosts")[index], "the host '\(host.prefix(80))' stands twice")
      }
    }
    addresses = fields.strings("addresses").map(AddressForm.canonical)
    ports = fields.list("ports")
    location = fields.name("location") ?? .meshExternal
    resolution = fields.name("resolution") ?? .none
    endpoints = fields.list("endpoints")
    workloadSelector = (fields.object("workloadSelector") as WorkloadSelector?)?.labels
    subjectAltNames = fields.strings("subjectAltNames")
    exportTo = fields.strings("exportTo")
  }
}

extension ServiceEntry.Port: FieldDecodable {
  private static let protocolNames = Gateway.PortProtocol.names + ["UDP"]

  init(_ fields: inout Fields) {
    number = fields.requiredPort("number")
    name = fields.requiredString("name")
    `protocol` = fields.protocolName("protocol", among: Self.protocolNames) ?? ""
    targetPort = fields.portUnlessZero("targetPort")
  }
}

extension WorkloadEntry: FieldDecodable {
  init(_ fields: inout Fields) { self.init(&fields, needsAddress: true) }

  /// A template needs no address, because each workload supplies its own.
  init(_ fields: inout Fields, needsAddress: Bool) {
    address = AddressForm.canonical(fields.string("address") ?? "")
    ports = fields.intMap("ports", in: 1...65535)
    labels = fields.stringMap("labels")
    locality = fields.string("locality") ?? ""
    weight = fields.int("weight", in: 0...Int(UInt32.max)) ?? 1
    serviceAccount = fields.string("serviceAccount") ?? ""
    network = fields.string("network") ?? ""
    if needsAddress && address.isEmpty && network.isEmpty { fields.error("address", "required") }
    for (name, text, maximum) in [
      ("address", address, 256), ("locality", locality, 2048), ("network", network, 2048),
      ("serviceAccount", serviceAccount, 253),
    ] where text.utf8.count > maximum { fields.error(name, "at most \(maximum) bytes") }
    if address.hasPrefix("unix://") {
      let path = address.dropFirst("unix://".count)
      if path.first != "/" && path.first != "@" { fields.error("address", "a Unix socket path starts with '/' or '@'") }
      if path.last == "/" { fields.error("address", "a Unix socket path does not end with '/'") }
      if path.utf8.count > ConfigLimits.socketPathBytesMax {
        fields.error("address", "the path of a Unix socket has at most \(ConfigLimits.socketPathBytesMax) bytes")
      }
      if !ports.isEmpty { fields.error("ports", "a Unix socket has no ports") }
    }
    for entry in ports where !NameForm.isLabel(entry.key.lowercased()) {
      fields.error("ports", "'\(entry.key.prefix(80))' is not a port name")
    }
  }
}
