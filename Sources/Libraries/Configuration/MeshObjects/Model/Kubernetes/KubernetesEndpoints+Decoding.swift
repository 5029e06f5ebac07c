import Primitives

struct EndpointsFields: FieldDecodable {
  let value: KubernetesEndpoints
  init(_ fields: inout Fields) {
    value = KubernetesEndpoints(serviceName: nil, groups: fields.list("subsets", Self.readSubset))
    fields.ignoreUnread()
  }

  private static func readSubset(_ fields: inout Fields) -> KubernetesEndpoints.Group {
    let ready = fields.list("addresses") { readAddress(&$0, isReady: true) }
    let waiting = fields.list("notReadyAddresses") { readAddress(&$0, isReady: false) }
    return KubernetesEndpoints.Group(addresses: ready + waiting, ports: fields.list("ports"))
  }

  private static func readAddress(_ fields: inout Fields, isReady: Bool) -> KubernetesEndpoints.Address {
    let hostname = fields.endpointHostname()
    let ip = fields.requiredString("ip")
    if !ip.isEmpty && !AddressForm.isAddress(ip) { fields.error("ip", "'\(ip.prefix(80))' is not an IP address") }
    fields.ignoreUnread()
    return KubernetesEndpoints.Address(address: AddressForm.canonical(ip), isReady: isReady, zone: "", hostname: hostname)
  }
}

struct EndpointSliceFields: FieldDecodable {
  let value: KubernetesEndpoints
  private enum AddressType: String, CaseIterable {
    case ipv4 = "IPv4"
    case ipv6 = "IPv6"
    case name = "FQDN"
  }
  init(_ fields: inout Fields) {
    let type = fields.name("addressType") as AddressType?
    if type == nil && !fields.report.hasErrors { fields.error("addressType", "required") }
    let addresses: [KubernetesEndpoints.Address] = Array(fields.list("endpoints", Self.readEndpoint).joined())
    let ports: [KubernetesEndpoints.Port] = fields.list("ports")
    fields.ignoreUnread()
    if type != .name {
      for address in addresses where !AddressForm.isAddress(address.address) {
        fields.error("endpoints", "'\(address.address.prefix(80))' is not an IP address")
      }
    }
    value = KubernetesEndpoints(
      serviceName: nil, groups: [KubernetesEndpoints.Group(addresses: addresses, ports: ports)])
  }

  private static func readEndpoint(_ fields: inout Fields) -> [KubernetesEndpoints.Address] {
    let addresses = fields.strings("addresses").map(AddressForm.canonical)
    var isReady = true
    fields.object("conditions") { conditions in
      isReady = conditions.bool("ready") ?? true
      conditions.ignoreUnread()
    }
    let zone = fields.string("zone") ?? ""
    let hostname = fields.endpointHostname()
    fields.ignoreUnread()
    return addresses.map { KubernetesEndpoints.Address(address: $0, isReady: isReady, zone: zone, hostname: hostname) }
  }
}

extension KubernetesEndpoints.Port: FieldDecodable {
  init(_ fields: inout Fields) {
    name = fields.string("name") ?? ""
    port = fields.port("port") ?? 0
    fields.ignoreUnread()
  }
}

extension Fields {
  fileprivate mutating func endpointHostname() -> String {
    guard let written = string("hostname"), !written.isEmpty else { return "" }
    do throws(NameError) { return try DNSLabel(written).string } catch {
      report.errorUnlessStored(path / "hostname", error.description, hint: nil)
      return ""
    }
  }
}
