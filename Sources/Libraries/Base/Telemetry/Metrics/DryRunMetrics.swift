/// One worker's counts of the decisions that dry-run authorization policies would have made.
public struct DryRunMetrics: Sendable {
  public struct Policy: Hashable, Sendable {
    public var namespace: String
    public var name: String
    /// `allow` or `deny`.
    public var action: String

    public init(namespace: String, name: String, action: String) {
      self.namespace = namespace
      self.name = name
      self.action = action
    }
  }

  /// All policies of one action at one port, which Envoy counts as a filter's shadow rules.
  public struct Filter: Hashable, Sendable {
    /// The Prometheus name of Envoy's statistic for this filter.
    public var metric: String
    public var app: String
    public var namespace: String
    public var action: String

    /// - Parameters:
    ///   - direction: `inbound` or `outbound`.
    ///   - port: nil for opaque connections, which Envoy counts together.
    public init(direction: String, port: UInt16?, app: String, namespace: String, action: String) {
      metric = port.map { "envoy_http_\(direction)_0_0_0_0_\($0)_rbac" } ?? "envoy_tcp_rbac"
      self.app = app
      self.namespace = namespace
      self.action = action
    }
  }

  /// Where the decisions of a policy or filter are counted.
  public struct Cell: Hashable, Sendable {
    fileprivate let index: Int
  }

  private var policies: [Policy: Cell] = [:]
  private var filters: [Filter: Cell] = [:]
  /// Calls that would have been allowed, and denied.
  private var counts: [(allowed: UInt64, denied: UInt64)] = []

  public init() {}

  /// Beyond the limit a policy is counted as `other`.
  public mutating func cell(of policy: Policy) -> Cell {
    if let known = policies[policy] { return known }
    guard policies.count < TelemetryLimits.dryRunPoliciesMax || policy.name == "other" else {
      return cell(of: Policy(namespace: "other", name: "other", action: policy.action))
    }
    let cell = newCell()
    policies[policy] = cell
    return cell
  }

  public mutating func cell(of filter: Filter) -> Cell {
    if let known = filters[filter] { return known }
    guard filters.count < TelemetryLimits.dryRunPoliciesMax || filter.app == "other" else {
      var other = filter
      other.metric = "envoy_http_other_rbac"
      other.app = "other"
      other.namespace = "other"
      return cell(of: other)
    }
    let cell = newCell()
    filters[filter] = cell
    return cell
  }

  private mutating func newCell() -> Cell {
    counts.append((0, 0))
    return Cell(index: counts.count - 1)
  }

  /// Resets a policy's counters.
  public mutating func restart(_ policy: Policy) {
    if let cell = policies[policy] { counts[cell.index] = (0, 0) }
  }

  public mutating func count(_ cell: Cell, isAllowed: Bool) {
    if isAllowed { counts[cell.index].allowed &+= 1 } else { counts[cell.index].denied &+= 1 }
  }

  /// The counts for each policy.
  public var ofPolicies: [(policy: Policy, count: (allowed: UInt64, denied: UInt64))] {
    policies.map { ($0.key, counts[$0.value.index]) }
  }

  /// Empty if there have been no dry-run policies.
  public var snapshot: [MetricFamily] {
    if counts.isEmpty { return [] }
    let ofPolicies = MetricFamily(
      \.meshAuthorizationDryRunTotal,
      series: policies.flatMap { policy, cell in
        series(cell) { [policy.namespace, policy.name, policy.action, $0] }
      })
    let byName = Dictionary(grouping: filters) { $0.key.metric }
    return [ofPolicies]
      + byName.map { name, filters in
        MetricFamily(
          name: name, help: "Decisions of shadow rules.", kind: .counter,
          labelNames: ["authz_dry_run_action", "authz_dry_run_result", "app", "namespace"],
          series: filters.flatMap { filter, cell in
            series(cell) { [filter.action, $0, filter.app, filter.namespace] }
          })
      }
  }

  private func series(_ cell: Cell, _ labels: (String) -> [String]) -> [MetricSeries] {
    let (allowed, denied) = counts[cell.index]
    return [("allowed", allowed), ("denied", denied)].map { result, count in
      MetricSeries(labelValues: labels(result), value: .number(Double(count)))
    }
  }
}
