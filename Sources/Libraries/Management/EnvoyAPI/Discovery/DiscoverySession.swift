import AdminProtocol

/// The protocol state of one aggregated discovery (ADS) stream. It takes requests and resources, and returns encoded responses.
///
/// A route must never name a cluster that the client lacks, so updates follow the "make before break" order. Listeners and
/// routes wait until the client has answered the update with the new clusters. Old clusters stay until the client has accepted
/// the routes that no longer name them.
struct DiscoverySession {
  let isDelta: Bool
  private var subscriptions: [ResourceType: Subscription] = [:]
  private var responseCount = 0

  init(isDelta: Bool) { self.isDelta = isDelta }

  var isWithinLimits: Bool { subscriptions.values.allSatisfy(\.isWithinLimits) }
  var status: [XDSClientStatus.Resources] { ResourceType.allCases.compactMap { subscriptions[$0]?.status } }

  /// Requests for unknown types are ignored, as the protocol asks.
  mutating func receive(_ request: DiscoveryRequest) {
    guard let type = ResourceType(url: request.typeURL) else { return }
    subscriptions[type, default: Subscription(type)].receive(request)
  }

  mutating func sourceChanged() {
    for type in ResourceType.allCases { subscriptions[type]?.isStale = true }
  }

  mutating func responses(from source: some ResourceSource) -> [[UInt8]] {
    // Process clusters again at the end, when it is known whether old ones can be removed.
    (ResourceType.allCases + [.cluster]).compactMap { response($0, from: source) }
  }

  /// - Parameter latest: the subscription of each type that was last sent a response, on any stream.
  mutating func shareStorage(with latest: inout [ResourceType: Subscription]) {
    for type in ResourceType.allCases where subscriptions[type]?.isAwaitingReply == true {
      if let other = latest[type] { subscriptions[type]?.shareStorage(with: other) }
      latest[type] = subscriptions[type]
    }
  }

  private mutating func response(_ type: ResourceType, from source: some ResourceSource) -> [UInt8]? {
    let referrers: [ResourceType] = [.listener, .routes]
    if referrers.contains(type), subscriptions[.cluster]?.isAwaitingReply == true { return nil }
    // Clusters may be removed only once the client's listeners and routes are settled. A client that reconnects asks for
    // clusters first, so a type that it has not asked for yet counts as settled only if there are no such resources.
    let mayRemove = type != .cluster || referrers.allSatisfy { subscriptions[$0]?.isSettled ?? source.all($0).isEmpty }
    let nonce = "\(responseCount + 1)"
    let isDelta = isDelta
    guard let update = subscriptions[type]?.update(from: source, nonce: nonce, isDelta: isDelta, mayRemove: mayRemove) else {
      return nil
    }
    responseCount += 1
    // Envoy uses a changed cluster only when it has been sent its endpoints again.
    if type == .cluster { for cluster in update.changed { subscriptions[.endpoints]?.resend(cluster.name) } }
    let version = "\(source.revision)"
    return isDelta ? Self.delta(update, type, version, nonce) : stateOfTheWorld(update, type, version, nonce)
  }

  private func stateOfTheWorld(_ update: Subscription.Update, _ type: ResourceType, _ version: String, _ nonce: String)
    -> [UInt8]
  {
    let resources = type.isListedInFull ? Array((subscriptions[type]?.held ?? [:]).values) : update.changed
    var response = V3.DiscoveryResponse()
    response.versionInfo = version
    response.typeUrl = type.url
    response.nonce = nonce
    response.resources = resources.compactMap(\.body)
    return response.encoded
  }

  private static func delta(_ update: Subscription.Update, _ type: ResourceType, _ version: String, _ nonce: String) -> [UInt8]
  {
    var response = V3.DeltaDiscoveryResponse()
    response.systemVersionInfo = version
    response.typeUrl = type.url
    response.nonce = nonce
    response.removedResources = update.removed
    response.resources = update.changed.map { changed in
      V3.Resource {
        $0.name = changed.name
        $0.version = changed.version
        if let body = changed.body { $0.resource = body }
      }
    }
    return response.encoded
  }
}
