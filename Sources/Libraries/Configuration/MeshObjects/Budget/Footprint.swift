import Primitives

/// What one object adds to the size of a snapshot, in bytes, told without looking at any other object.
///
/// Where the compiler builds something for each pair of two objects' items, both objects have a term of the same product:
/// a service gives its ports as the count, and a VirtualService for its host gives its routes as the size.
final class Footprint: Sendable {
  /// A place where the items of several objects multiply.
  struct Product: Hashable {
    enum Kind: UInt8 {
      /// By host: ports × routes and hash tables; clusters × subsets.
      case routes, subsets
      /// By gateway and host: servers × the routes of hosts that they cover; hosts × the routes of wildcards that cover them.
      case servers, wildcardRoutes
      /// Hosts or listeners that are compared pair by pair, at one byte a comparison.
      case comparisons
      /// By ServiceEntry: hosts and ports × attached routes.
      case entryRoutes
      /// By Secret or ConfigMap: its certificates × references to it.
      case authorities
      /// The same for a Secret's chain and key, for its users and API keys, and for a ConfigMap's parameters.
      case certificates, credentials, parameters
      /// By Gateway: its CA certificates × the HTTPS listeners of its ListenerSets.
      case listenerSets
      /// By namespace and kind: objects × the selectors of policies. By Gateway: routes × the selectors of its listeners.
      case selections
      /// By route or Gateway: its Gateways × the logins that target it.
      case ancestors
      /// Addresses of Gateways × pools and advertisements. By issuer: names of certificates × solvers.
      case addresses, solvers
      /// Ports of all services, and routes that depend on the client, × listeners of a Sidecar.
      case listenerPorts, listenerRoutes
      /// Ports of the widest service × ExternalName Services.
      case aliases
      /// Aliases of the trust domain × principals; targeted services × policies of their gateway.
      case principals, targets
    }

    let kind: Kind
    var scope = ""
    var name = ""
  }

  /// A contribution to one factor of the products of every scope and name.
  struct Term {
    /// The object of a `size` term is charged with the product.
    enum Factor { case count, size }

    let kind: Product.Kind
    let factor: Factor
    var scopes = [""]
    var names = [""]
    /// Whether the names are hosts that count under every wildcard above them instead of under themselves.
    var isForWildcardsAbove = false
    /// Of groups only the largest counts, since a client meets one of them.
    var group: String?
    var amount = Amount()
  }

  /// A number of bytes or items, and so many times the object's unit.
  struct Amount {
    var fixed = 0
    var units = 0

    func value(unit: Int) -> Int { min(BudgetLimits.saturation, fixed + saturatingProduct(units, unit)) }
  }

  /// Something that objects provide and others include.
  enum Part: Hashable {
    case delegate(namespace: String, name: String)
    case endpoints(namespace: String, service: String)
    case labelled(namespace: String, key: String, value: String)
    case ports(ofGateway: String)
    case authorities(of: String)
  }

  struct Size: Equatable {
    var bytes = 0
    var items = 0
  }

  struct Inclusion {
    /// The smallest one counts.
    let parts: [Part]
    /// Bytes that the including object adds to each item.
    var perItem = 0
  }

  /// What is collected for a footprint.
  struct Draft {
    /// Bytes of what the object has many copies of, its routes or one cluster, without the inclusions.
    var unit = 0
    var inclusions: [Inclusion] = []
    var provided: [(part: Part, size: Size)] = []
    /// What does not depend on any product.
    var own = Amount()
    var terms: [Term] = []
  }

  let draft: Draft
  let created: UInt64

  init(_ stored: StoredObject, domain: String) {
    var draft = Draft(stored.object, domain: domain)
    for term in draft.terms { draft.own.fixed += saturatingProduct(term.scopes.count, term.names.count, BudgetLimits.term) }
    self.draft = draft
    created = stored.created
  }

  /// The nearest wildcard above a host or wildcard; nil above `*`.
  static func wildcard(above host: String) -> String? {
    if host == "*" { return nil }
    let own = host.utf8.starts(with: "*.".utf8) ? host.utf8.dropFirst(2) : host.utf8[...]
    let dots = own.indices.filter { own[$0] == ASCII.dot }
    guard let dot = dots.suffix(BudgetLimits.wildcardLabelsMax).first else { return "*" }
    return "*" + host[dot...]
  }

  /// The name under which a host or wildcard counts: one that `wildcard(above:)` gives for all that it covers.
  static func name(_ host: String) -> String {
    guard host.utf8.first == ASCII.asterisk else { return host }
    return wildcard(above: "x" + host.dropFirst()) ?? host
  }
}
