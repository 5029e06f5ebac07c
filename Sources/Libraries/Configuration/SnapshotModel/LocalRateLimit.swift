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

  /// A bucket for the requests that produce this descriptor. An entry without a value gives each value its own bucket.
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
  /// Whether a request that matches a descriptor also consumes a token from the default `bucket`.
  public var alwaysTakesUsualToken = true
  /// How many recently seen values keep their buckets, for each descriptor without a value.
  public var valuesMax = 20
  /// Descriptor rules that replace those of the routes.
  public var rules: [RateLimitDescriptorRule] = []
  public var stage = 0
  public var hostRules = HostRules.override
  /// The fraction of requests that the limit checks, and the fraction for which it is enforced.
  public var enabledPartsPerMillion: UInt32
  public var enforcedPartsPerMillion: UInt32
  public var status: UInt16
  /// Headers added to rate-limited responses.
  public var responseHeaders: [HeaderOperations.Field]
  /// Adds `x-ratelimit-limit`, `-remaining` and `-reset` to responses.
  public var addsRateLimitHeaders: Bool

  public init(
    bucket: Bucket, enabledPartsPerMillion: UInt32 = 1_000_000, enforcedPartsPerMillion: UInt32 = 1_000_000,
    status: UInt16 = 429, responseHeaders: [HeaderOperations.Field] = [], addsRateLimitHeaders: Bool = false
  ) {
    self.bucket = bucket
    self.enabledPartsPerMillion = enabledPartsPerMillion
    self.enforcedPartsPerMillion = enforcedPartsPerMillion
    self.status = status
    self.responseHeaders = responseHeaders
    self.addsRateLimitHeaders = addsRateLimitHeaders
  }
}
