import Primitives

/// An estimate of the bytes that one object adds to a snapshot, computed from that object alone.
///
/// Some costs depend on two objects. For example, the compiler builds a VirtualService's routes once for each port of the
/// service. Such a cost is a `Product` of a count and a size, and each object contributes a `Term` to it: the service gives its
/// ports as the count, and the VirtualService gives its routes as the size.
final class Footprint: Sendable {
  /// Identifies a cost that is the product of factors from several objects.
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
      /// Size × number of references, for a Secret's chain and key, a Secret's users and API keys, and a ConfigMap's parameters.
      case certificates, credentials, parameters
      /// By Gateway: its CA certificates × the HTTPS listeners of its ListenerSets.
      case listenerSets
      /// By namespace and kind: objects × the selectors of policies. By Gateway: routes × the selectors of its listeners.
      case selections
      /// By route or Gateway: its Gateways × the logins that target it.
      case ancestors
      /// Gateway addresses × address pools and advertisements. Per issuer: certificate names × ACME solvers.
      case addresses, solvers
      /// The ports of all services × a Sidecar's listeners, and client-dependent routes × a Sidecar's listeners.
      case listenerPorts, listenerRoutes
      /// The highest port count of any service × the number of ExternalName Services.
      case aliases
      /// Aliases of the trust domain × principals; targeted services × policies of their gateway.
      case principals, targets
    }

    let kind: Kind
    var scope = ""
    var name = ""
  }

  /// One object's contribution to the count or the size of a `Product`, for each of the given scopes and names.
  struct Term {
    /// The two factors of a cost, count × size. The object that supplies the size is charged for the result.
    enum Factor { case count, size }

    let kind: Product.Kind
    let factor: Factor
    var scopes = [""]
    var names = [""]
    /// Whether `names` are hosts that are counted under each wildcard that matches them, instead of under their own names.
    var isForWildcardsAbove = false
    /// Terms are summed per group, such as a namespace. Only the largest sum is charged, as a client sees only one group.
    var group: String?
    var amount = Amount()
  }

  /// A fixed number of bytes or items, plus a multiple of the object's `unit`.
  struct Amount {
    var fixed = 0
    var units = 0

    func value(unit: Int) -> Int { min(BudgetLimits.saturation, fixed + saturatingProduct(units, unit)) }
  }

  /// Content that one object defines and others embed when compiled, such as a delegate's routes or a service's endpoints.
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
    /// Only the smallest of these parts is charged.
    let parts: [Part]
    /// Bytes that the including object adds to each item.
    var perItem = 0
  }

  /// Accumulates an object's costs while its footprint is being computed.
  struct Draft {
    /// The size of the part that is compiled many times (the object's routes or one cluster), excluding inclusions.
    var unit = 0
    var inclusions: [Inclusion] = []
    var provided: [(part: Part, size: Size)] = []
    /// The cost that does not depend on other objects.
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

  /// Returns the next broader wildcard that covers a host or wildcard, or nil for `*`.
  static func wildcard(above host: String) -> String? {
    if host == "*" { return nil }
    let own = host.utf8.starts(with: "*.".utf8) ? host.utf8.dropFirst(2) : host.utf8[...]
    let dots = own.indices.filter { own[$0] == ASCII.dot }
    guard let dot = dots.suffix(BudgetLimits.wildcardLabelsMax).first else { return "*" }
    return "*" + host[dot...]
  }

  /// Returns the budget key for a host. Wildcards are normalised to the form that `wildcard(above:)` returns.
  static func name(_ host: String) -> String {
    guard host.utf8.first == ASCII.asterisk else { return host }
    // Replacing the asterisk by a letter gives a host that lies directly under the wildcard.
    return wildcard(above: "x" + host.dropFirst()) ?? host
  }
}
