import SnapshotModel

/// What a patch of an EnvoyFilter looks for in Envoy's configuration: checked for form, so that a misspelt field is found, and kept.
enum EnvoyFilterMatch {
  struct Proxy: FieldDecodable {
    init(_ fields: inout Fields) {
      if let version = fields.text("proxyVersion") { fields.checkPattern("proxyVersion", version) }
      _ = fields.stringMap("metadata")
    }
  }

  struct Cluster: FieldDecodable {
    init(_ fields: inout Fields) {
      for name in ["name", "service", "subset"] { _ = fields.string(name) }
      fields.portNumber()
    }
  }

  struct Listener: FieldDecodable {
    /// Empty: all.
    let ports: [UInt16]
    let subFilter: String?
    /// A condition that is written and selects nothing here.
    let ignored: String?

    init(_ fields: inout Fields) {
      let names = ["name", "portName", "listenerFilter"].filter { fields.string($0) != nil }
      let port = fields.int("portNumber", in: 0...Int(UInt32.max))
      let chain: Chain? = fields.object("filterChain")
      ports = [chain?.port ?? port ?? 0].filter { $0 != 0 }.map { UInt16(clamping: $0) }
      subFilter = chain?.filter?.subFilter?.name
      ignored = names.first ?? chain?.ignored.first
    }
  }

  private struct Chain: FieldDecodable {
    let ignored: [String]
    let port: Int?
    let filter: Filter?
    init(_ fields: inout Fields) {
      ignored = ["name", "sni", "transportProtocol", "applicationProtocols", "transportSocket"].filter {
        fields.string($0) != nil
      }
      port = fields.int("destinationPort", in: 0...Int(UInt32.max))
      filter = fields.object("filter")
    }
  }

  private struct Filter: FieldDecodable {
    let subFilter: Named?
    init(_ fields: inout Fields) {
      _ = fields.string("name")
      subFilter = fields.object("subFilter")
    }
  }

  private struct Named: FieldDecodable {
    let name: String?
    init(_ fields: inout Fields) { name = fields.string("name") }
  }

  struct Routes: FieldDecodable {
    private let host: Host?
    private let port: Int?
    /// What is written of which Gateway or configuration is meant, and does not choose here.
    private(set) var ignored: String?

    init(_ fields: inout Fields) {
      for name in ["name", "portName", "gateway"] where fields.text(name) != nil { ignored = name }
      port = fields.int("portNumber", in: 0...Int(UInt32.max))
      host = fields.object("vhost")
      if host?.domainName != nil { ignored = "vhost" }
    }

    /// Whether it means some hosts or routes and not all.
    var isNarrow: Bool { ignored != nil || port != nil || host?.name != nil || host?.route?.name != nil }

    func place(ofRoute isOfRoute: Bool) -> RateLimitPlace {
      let route = host?.route?.name.map { RateLimitPlace.Route.named($0) } ?? .any
      return RateLimitPlace(virtualHost: host?.name, port: port.flatMap { UInt16(exactly: $0) }, route: isOfRoute ? route : nil)
    }
  }

  private struct Host: FieldDecodable {
    let name: String?
    let domainName: String?
    let route: Route?
    init(_ fields: inout Fields) {
      name = fields.text("name")
      domainName = fields.text("domainName")
      route = fields.object("route")
    }
  }

  private struct Route: FieldDecodable {
    private enum Action: String, CaseIterable {
      case any = "ANY"
      case route = "ROUTE"
      case redirect = "REDIRECT"
      case directResponse = "DIRECT_RESPONSE"
    }
    let name: String?
    init(_ fields: inout Fields) {
      name = fields.text("name")
      _ = fields.name("action") as Action?
    }
  }

  struct Waypoint: FieldDecodable {
    init(_ fields: inout Fields) {
      _ = fields.port("portNumber")
      _ = fields.object("filter") as Filter?
      _ = fields.object("route") as Named?
    }
  }
}

extension Fields {
  fileprivate mutating func portNumber() { _ = int("portNumber", in: 0...Int(UInt32.max)) }
}
