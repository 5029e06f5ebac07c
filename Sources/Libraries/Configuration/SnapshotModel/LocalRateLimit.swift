/// A local rate limit on requests to a workload, or through a gateway (Envoy's `local_ratelimit` filter, which Istio configures
/// by EnvoyFilter). Counted per node.
public struct LocalRateLimit: Sendable, Hashable {
  public struct Bucket: Sendable, Hashable {
    public var maxTokens: Int
    public var tokensPerFill: Int
    public var fillInterval: Duration
    public init(maxTokens: Int, tokensPerFill: Int = 1, fillInterval: Duration) {
      self.maxTokens = maxTokens
      self.tokensPerFill = tokensPerFill
      self.fillInterval = fillInterval
    }
  }

  /// A bucket for the requests that make this descriptor. An entry without a value stands for each value by itself.
  public struct Descriptor: Sendable, Hashable {
    public var entries: [RateLimitDomain.Level.Entry]
    public var bucket: Bucket
    public init(entries: [RateLimitDomain.Level.Entry], bucket: Bucket) {
      self.entries = entries
      self.bucket = bucket
    }
  }

  public var bucket: Bucket
  public var descriptors: [Descriptor] = []
  /// A request with a bucket of `descriptors` takes from `bucket`, too.
  public var alwaysTakesUsualToken = true
  /// The latest values that keep their buckets, for each descriptor without a value.
  public var valuesMax = 20
  /// In place of the rules of routes.
  public var rules: [RateLimitDescriptorRule] = []
  public var stage = 0
  public var hostRules = HostRules.override
  /// Share of requests that are counted, and share of refusals that are carried out.
  public var enabledPartsPerMillion: UInt32
  public var enforcedPartsPerMillion: UInt32
  public var status: UInt16
  /// On refusals.
  public var responseHeaders: [HeaderOperations.Field]
  /// Adds `x-ratelimit-limit`, `-remaining` and `-reset` to responses.
  public var addsStanding: Bool

  public init(
    bucket: Bucket, enabledPartsPerMillion: UInt32 = 1_000_000, enforcedPartsPerMillion: UInt32 = 1_000_000,
    status: UInt16 = 429, responseHeaders: [HeaderOperations.Field] = [], addsStanding: Bool = false
  ) {
    self.bucket = bucket
    self.enabledPartsPerMillion = enabledPartsPerMillion
    self.enforcedPartsPerMillion = enforcedPartsPerMillion
    self.status = status
    self.responseHeaders = responseHeaders
    self.addsStanding = addsStanding
  }
}
