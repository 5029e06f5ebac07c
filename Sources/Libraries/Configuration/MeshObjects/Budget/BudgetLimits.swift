/// The budget, and the bytes that the parts of objects count for. The weights round up what the compiler builds.
enum BudgetLimits {
  /// What all objects together may compile to, in MiB: a quarter of a small host, and several times what ten thousand services
  /// with subsets and routes take.
  static let mebibytes = 512
  /// What an operator may set instead.
  static let mebibytesAllowed = 1...32_768
  /// Products saturate here, above every budget. Sums of millions of them still fit an `Int`.
  static let saturation = 1 << 36
  /// Labels of a wildcard that tell it from others; a longer one counts for all that its last labels cover.
  static let wildcardLabelsMax = 6
  /// Instructions of all regular expressions of one source, which are compiled when it is read: they alone would fill the budget.
  static let patternInstructionsMax = 16_000_000
  /// What the limits of one ConfigMap may take once they are read: YAML within it has aliases of its own.
  static let rateLimitBytesMax = 128 << 20

  static let route = 640
  static let match = 256
  static let destination = 320
  /// A header, label, name or other short text, besides its bytes.
  static let text = 96
  static let pattern = 2_048
  static let patternInstruction = 32
  /// The virtual host and the TCP service of a service's port.
  static let port = 1_536
  static let cluster = 512
  static let endpoint = 192
  static let listener = 2_048
  /// Each compile matches a patch against every workload of the node, and gives it a copy: 512 bytes for each of 128 workloads.
  static let patch = 64 << 10
  /// A label or range that is compared with an object at every compile. It takes time, which the budget so bounds to seconds.
  static let comparison = 16
  /// The same for a byte of YAML that is parsed at every compile.
  static let parsedByte = 4
  /// A policy and an object that it selects, or a Gateway and a delegate.
  static let pair = 256
  /// A Gateway in the status of a policy.
  static let ancestor = 2_048
  /// An entry of the budget's own table.
  static let term = 192
  /// Services that a wildcard within the mesh's domain is taken to cover: registered workloads imply services without any object.
  static let impliedServices = 256
  /// The largest hash ring (`TrafficLimits.ringPointsMax`), and Maglev's default table, which is larger than the default ring.
  static let ringMax = 500_000 * 16
  static let usualHashTable = 65_537 * 4
  /// Ports of a service whose aliases are counted without looking at the service.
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
