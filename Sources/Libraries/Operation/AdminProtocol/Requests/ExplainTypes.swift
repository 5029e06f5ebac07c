import Traffic

/// The request of `mesh-node explain`.
public struct ExplainRequest: Codable, Sendable, Hashable {
  /// Workload or service that sends; nil with `gatewayPort`.
  public var from: String?
  /// The gateway port on which the request arrives.
  public var gatewayPort: UInt16?
  /// Selects the gateway if several listen on that port.
  public var gatewayAddress: String?
  public var namespace: String
  public var method: String
  public var url: String
  public var headers: [Header]
  /// The caller that policies see: a workload, `namespace/serviceaccount`, or a SPIFFE id; nil: the sender.
  public var caller: String?
  /// A JWT to attach to the request, as a client would.
  public var token: String?

  public struct Header: Codable, Sendable, Hashable {
    public var name: String
    public var value: String
    public init(name: String, value: String) {
      self.name = name
      self.value = value
    }
  }

  public init(
    from: String?, gatewayPort: UInt16?, namespace: String, method: String, url: String, headers: [Header],
    caller: String? = nil, token: String? = nil
  ) {
    self.from = from
    self.gatewayPort = gatewayPort
    self.namespace = namespace
    self.method = method
    self.url = url
    self.headers = headers
    self.caller = caller
    self.token = token
  }
}

/// The response of `explain`, in both human-readable and structured form.
public struct ExplainAnswer: Codable, Sendable {
  public var text: String
  public var explanation: Explanation
  /// Rules that were written for the host and are not in force, and why.
  public var notes: [String]
  /// The identity that the request was explained for, where one was asked for.
  public var caller: String?
  /// The node that holds the gateway's VIP, if it has one.
  public var movingAddress: String?
  /// Describes how each remote site with endpoints is reached, or why it cannot be.
  public var sites: [String]?

  public init(
    text: String, explanation: Explanation, notes: [String], caller: String? = nil, movingAddress: String? = nil,
    sites: [String]? = nil
  ) {
    self.text = text
    self.explanation = explanation
    self.notes = notes
    self.caller = caller
    self.movingAddress = movingAddress
    self.sites = sites
  }
}
