/// The memory budget for compiled configuration, and the estimated cost in bytes of each item, rounded up.
enum BudgetLimits {
  /// The default budget for the whole compiled configuration, in MiB. It is a quarter of a small host's memory, and several times
  /// what ten thousand services with subsets and routes need.
  static let mebibytes = 512
  /// The range of budgets in MiB that an operator may set.
  static let mebibytesAllowed = 1...32_768
  /// The cap on any multiplied cost. It exceeds every budget, yet millions of such values can be summed in an `Int`.
  static let saturation = 1 << 36
  /// The most DNS labels of a wildcard host that the budget considers. Longer wildcards are grouped by their suffix.
  static let wildcardLabelsMax = 6
  /// The most regex instructions of one change: those of some ten thousand usual expressions, or a second of every node's time.
  static let patternInstructionsMax = 4_000_000
  /// The same for one stored object, which releases up to 0.6.0 may have accepted. This many would fill the budget on their own.
  static let storedPatternInstructionsMax = 16_000_000
  /// After this many refused expressions of one change, no more are compiled. RE2 takes up to 40 ms to find one too large.
  static let refusedPatternsMax = 8
  /// The most memory for one ConfigMap's parsed rate limits, since its embedded YAML can expand aliases of its own.
  static let rateLimitBytesMax = 128 << 20

  static let route = 640
  static let match = 256
  static let destination = 320
  /// The overhead of a header, label, name or other short string, in addition to its bytes.
  static let text = 96
  static let pattern = 2_048
  static let patternInstruction = 32
  /// The cost in bytes of one service port: its virtual host and its TCP routing entry.
  static let port = 1_536
  static let cluster = 512
  static let endpoint = 192
  static let listener = 2_048
  /// The cost of an EnvoyFilter patch, which is copied to each local workload: 512 bytes for each of 128 workloads.
  static let patch = 64 << 10
  /// The cost of comparing a label or range with an object on each compile. Charging it bounds compile time to seconds.
  static let comparison = 16
  /// The cost charged for each byte of YAML that is parsed again on every compilation.
  static let parsedByte = 4
  /// The cost of one pair: a policy and an object that it selects, or a Gateway and a delegate.
  static let pair = 256
  /// The cost in bytes of one ancestor Gateway in a policy's status.
  static let ancestor = 2_048
  /// The cost in bytes of one entry in the budget's own bookkeeping table.
  static let term = 192
  /// The number of services that a wildcard host is assumed to match, since workloads can create services without an object.
  static let impliedServices = 256
  /// The largest hash ring (`TrafficLimits.ringPointsMax`), and Maglev's default table, which is larger than the default ring.
  static let ringMax = 500_000 * 16
  static let usualHashTable = 65_537 * 4
  /// The number of ports assumed for the target of an ExternalName Service when estimating its cost.
  static let usualPorts = 16
}

/// The product of numbers that are not negative, or `BudgetLimits.saturation` where it is larger.
package func saturatingProduct(_ a: Int, _ b: Int, _ c: Int = 1) -> Int {
  func times(_ x: Int, _ y: Int) -> Int {
    let (product, overflow) = x.multipliedReportingOverflow(by: y)
    return overflow ? BudgetLimits.saturation : min(product, BudgetLimits.saturation)
  }
  return times(times(a, b), c)
}
