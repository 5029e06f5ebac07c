import Primitives

/// Tracks the request paths that failed recently. Only these get their own counters, so clients cannot inflate the cardinality,
/// and services without failures have no overhead.
public struct FailingPaths: Sendable {
  /// The catch-all name for the paths of a service that are not tracked as failing.
  public static let others: String = "*"

  private struct Path: Sendable {
    let key: UInt64
    let text: String
    var failedAt: Instant
  }

  private var byService: [UInt32: [Path]] = [:]
  /// A bit mask of the services with failing paths, which lets most other services skip the lookup.
  private var mask: UInt64 = 0

  /// Hashes of some paths that have succeeded. The older set is dropped when the newer one is full.
  private var succeeded: (newer: Set<UInt64>, older: Set<UInt64>) = ([], [])

  public init() {}

  @inlinable public static func mayHaveFailed(_ status: UInt16, _ grpcStatus: UInt8?) -> Bool {
    status >= 400 || status == 0 || (grpcStatus ?? 0) != 0
  }

  public func mayWatch(_ flow: FlowID) -> Bool { mask &>> flow.service & 1 != 0 }

  /// Remembers that a path exists. A 4xx on such a path may be a fault, while a crawler's unknown paths are not tracked.
  public mutating func noteSuccess(_ bytes: Span<UInt8>, host: Range<Int>, method: Range<Int>, path: Range<Int>) {
    if succeeded.newer.count >= TelemetryLimits.succeededPathsMax { succeeded = ([], succeeded.newer) }
    succeeded.newer.insert(Self.key(bytes, host, method, path))
  }

  /// Whether a 4xx on this path should be tracked, because the path succeeded earlier. Such paths may fill only half of a service's
  /// slots, since many are harmless.
  public func mayBeLost(_ flow: FlowID, _ bytes: Span<UInt8>, host: Range<Int>, method: Range<Int>, path: Range<Int>) -> Bool {
    let key: UInt64 = Self.key(bytes, host, method, path)
    guard succeeded.newer.contains(key) || succeeded.older.contains(key) else { return false }
    let tracked: [Path] = byService[flow.service] ?? []
    let keyWithoutHost: UInt64 = Self.key(bytes, 0..<0, method, path)
    return tracked.count < TelemetryLimits.failingPathsMax / 2 || tracked.contains { $0.key == keyWithoutHost }
  }

  /// Returns the name under which a request is counted. A path's first failure is not counted under it, since its earlier
  /// successes were not either.
  ///
  /// A path that is not tracked gets the name `others`, or an empty name if its service has no failing path. The `key` tells
  /// the names apart without comparing their texts.
  public mutating func name(
    of flow: FlowID, _ bytes: Span<UInt8>, method: Range<Int>, path: Range<Int>, hasFailed: Bool, at now: Instant
  ) -> (key: UInt64, text: String) {
    let key: UInt64 = Self.key(bytes, 0..<0, method, path)
    let tracked = byService[flow.service] ?? []
    if let index = tracked.firstIndex(where: { $0.key == key }) {
      if hasFailed { byService[flow.service]?[index].failedAt = now }
      return (key, tracked[index].text)
    }
    if hasFailed, tracked.count < TelemetryLimits.failingPathsMax {
      byService[flow.service] = tracked + [Path(key: key, text: Self.text(bytes, method, path), failedAt: now)]
      mask |= 1 &<< flow.service
    }
    return tracked.isEmpty ? (key: 0, text: "") : (key: 1, text: Self.others)
  }

  public mutating func forgetRecovered(at now: Instant) {
    byService = byService.mapValues { $0.filter { now - $0.failedAt < TelemetryLimits.failingPathMemory } }
      .filter { !$0.value.isEmpty }
    mask = byService.keys.reduce(0) { $0 | 1 &<< $1 }
  }

  private static func key(_ bytes: Span<UInt8>, _ host: Range<Int>, _ method: Range<Int>, _ path: Range<Int>) -> UInt64 {
    var hash = CallHash(1)
    hash.add(bytes.extracting(host))
    hash.add(bytes.extracting(method))
    visitSegments(of: path, in: bytes) { hash.add(bytes.extracting($0.kept)) }
    return hash.value
  }

  private static func visitSegments(of path: Range<Int>, in bytes: Span<UInt8>, _ body: (PathSegment) -> Void) {
    var start = path.lowerBound + 1
    for _ in 0..<TelemetryLimits.callSegmentsMax where start <= path.upperBound {
      var end = start
      while end < path.upperBound, bytes[end] != ASCII.slash { end += 1 }
      body(PathSegment(bytes, start..<end))
      start = end + 1
    }
  }

  /// Formats the method and path as a template, such as `GET /items/{*}`.
  private static func text(_ bytes: Span<UInt8>, _ method: Range<Int>, _ path: Range<Int>) -> String {
    var text: [UInt8] = []
    for index in method.prefix(TelemetryLimits.callSegmentBytesMax) { text.append(bytes[index]) }
    text.append(ASCII.space)
    visitSegments(of: path, in: bytes) { segment in
      text.append(ASCII.slash)
      if segment.isValue { text += PathSegment.value.utf8 }
      for index in segment.kept { text.append(bytes[index]) }
    }
    return String(decoding: text, as: UTF8.self)
  }
}
