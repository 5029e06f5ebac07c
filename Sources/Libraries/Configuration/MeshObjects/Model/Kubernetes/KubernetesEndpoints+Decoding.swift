import Primitives

/// `Endpoints`.
struct EndpointsFields: FieldDecodable {
  let value: KubernetesEndpoints
  init(_ fields: inout Fields) {
    let subsets: [Subset] = fields.list("subsets")
    fields.ignoreUnread()
    value = KubernetesEndpoints(
      serviceName: nil,
      groups: subsets.map { subset in
        let ready = subset.addresses.map {
          KubernetesEndpoints.Address(address: AddressForm.canonical($0.ip), isReady: true, zone: "", hostname: $0.hostname)
        }
        let waiting = subset.notReady.map {
          KubernetesEndpoints.Address(address: AddressForm.canonical($0.ip), isReady: false, zone: "", hostname: $0.hostname)
        }
        return KubernetesEndpoints.Group(addresses: ready + waiting, ports: subset.ports)
      })
  }

  private struct Subset: FieldDecodable {
    let addresses: [Item]
    let notReady: [Item]
    let ports: [KubernetesEndpoints.Port]
    init(_ fields: inout Fields) {
      addresses = fields.list("addresses")
      notReady = fields.list("notReadyAddresses")
      ports = fields.list("ports")
    }
  }
  private struct Item: FieldDecodable {
    let ip: String
    let hostname: String
    init(_ fields: inout Fields) {
      hostname = fields.endpointHostname()
      ip = fields.requiredString("ip")
      if !ip.isEmpty && !AddressForm.isAddress(ip) { fields.error("ip", "'\(ip.prefix(80))' is not an IP address") }
      fields.ignoreUnread()
    }
  }
}

/// `EndpointSlice`.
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
    let items: [Item] = fields.list("endpoints")
    let ports: [KubernetesEndpoints.Port] = fields.list("ports")
    fields.ignoreUnread()
    let addresses = items.flatMap { item in
      item.addresses.map {
        KubernetesEndpoints.Address(address: $0, isReady: item.isReady, zone: item.zone, hostname: item.hostname)
      }
    }
    if type != .name {
      for address in addresses where !AddressForm.isAddress(address.address) {
        fields.error("endpoints", "'\(address.address.prefix(80))' is not an IP address")
      }
    }
    value = KubernetesEndpoints(
      serviceName: nil, groups: [KubernetesEndpoints.Group(addresses: addresses, ports: ports)])
  }

  private struct Item: FieldDecodable {
    let addresses: [String]
    let isReady: Bool
    let zone: String
    let hostname: String
    init(_ fields: inout Fields) {
      addresses = fields.strings("addresses").map(AddressForm.canonical)
      let conditions: Conditions? = fields.object("conditions")
      isReady = conditions?.isReady ?? true
      zone = fields.string("zone") ?? ""
      hostname = fields.endpointHostname()
      fields.ignoreUnread()
    }
  }
  private struct Conditions: FieldDecodable {
    let isReady: Bool
    init(_ fields: inout Fields) {
      isReady = fields.bool("ready") ?? true
      fields.ignoreUnread()
    }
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
