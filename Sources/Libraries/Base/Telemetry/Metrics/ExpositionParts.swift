/// Renders the metrics page in chunks. A series takes about 57 KB, so a busy node's whole page would be larger than the rest of
/// its memory use.
public struct ExpositionParts {
  private var writer: TextExposition
  private var families: ArraySlice<MetricFamily>
  /// The index of the next series in the first of `families`.
  private var nextSeries = 0
  /// Application metric families that share a name with one of the node's own, and are written together with it.
  private let joined: [String: ApplicationFamily]
  /// The remaining application families, or nil once they are written.
  private var others: [ApplicationFamily]?

  public init(
    _ families: [MetricFamily], applications: [ApplicationFamily], format: ExpositionFormat, isCompressed: Bool = false
  ) {
    writer = TextExposition(format, isCompressed: isCompressed)
    self.families = families.filter { !$0.series.isEmpty }[...]
    joined = Dictionary(applications.map { ($0.name, $0) }) { first, _ in first }
    let own = Set(self.families.map(\.name))
    others = applications.filter { !own.contains($0.name) }
  }

  /// Returns the next chunk, which ends after the series that reaches `bytesMin`, or nil at the end of the page.
  ///
  /// Its storage is used again once the caller has let go of it.
  public mutating func next(bytesMin: Int) -> [UInt8]? {
    guard let rest = others else { return nil }
    writer.beginPart()
    while let family = families.first {
      nextSeries = writer.append(family, from: nextSeries, untilBytes: bytesMin)
      guard nextSeries == family.series.count else { return writer.part }
      if let same = joined[family.name] { writer.append(samplesOf: same) }
      families.removeFirst()
      nextSeries = 0
    }
    writer.finish(with: rest)
    others = nil
    return writer.part
  }
}
