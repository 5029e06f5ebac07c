/// A page of text, written part by part. A series has some 57 KB, so the whole page of a busy node is larger than all else that
/// the node holds.
public struct ExpositionParts {
  private var writer: TextExposition
  private var families: ArraySlice<MetricFamily>
  /// Of the first of `families`.
  private var nextSeries = 0
  /// Samples of applications that go with a family of the node's own.
  private let joined: [String: ApplicationFamily]
  /// Nil once they are written.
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

  /// The next part, which ends with the series that takes it to `bytesMin`; nil after the last.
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
