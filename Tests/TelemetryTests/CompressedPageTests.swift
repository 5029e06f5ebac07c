import Primitives
import Telemetry
import Testing
import WebAssembly

/// zlib is the judge of the pages that `Telemetry` compresses itself.
@Suite(.enabled(if: Zlib.system != nil, "zlib is not installed")) struct CompressedPageTests {
  private func families(seed: UInt64, labelCount: Int) -> [MetricFamily] {
    var draws = SeededGenerator(seed: seed)
    let pieces = ["", "a", "reviews", "\"", "\\", "\n", "ü", "日本", String(repeating: "x", count: 200), "\",b=\""]
    let names = (0..<labelCount).map { "label_\($0)" }
    let scale = HistogramScale(shownBounds: [0.5, 1, 1000])
    let series = (0..<draws.index(below: 12)).map { _ in
      names.map { _ in (0...draws.index(below: 3)).map { _ in pieces[draws.index(below: pieces.count)] }.joined() }
    }
    return [
      MetricFamily(
        name: "calls", help: "Ä", kind: .counter, labelNames: names,
        series: series.map { MetricSeries(labelValues: $0, value: .number(Double(draws.below(1 << 40)))) }),
      MetricFamily(
        name: "sizes", help: "", kind: .histogram, labelNames: names, scale: scale,
        series: series.map {
          MetricSeries(labelValues: $0, value: .histogram(counts: (0..<4).map { _ in draws.below(2000) }, sum: 7))
        }),
    ]
  }

  // The most labels are beyond deflate's window.
  @Test(arguments: [0, 1, 5, 25, 300, 700]) func `a compressed page is the page`(labelCount: Int) throws {
    for seed in 0..<UInt64(labelCount > 25 ? 3 : 40) {
      let families = families(seed: seed, labelCount: labelCount)
      let format: ExpositionFormat = seed % 2 == 0 ? .prometheus : .openMetrics
      var parts = ExpositionParts(families, applications: [], format: format, isCompressed: true)
      var packed: [UInt8] = []
      while let part = parts.next(bytesMin: seed % 3 == 0 ? .max : 1) { packed += part }
      let isPage = try Zlib.system?.inflate(packed, .gzip, limit: .max) == Exposition.page(families, format: format)
      #expect(isPage, "seed \(seed)")
    }
  }

  @Test func `the standard metrics shrink to a fifteenth`() {
    var metrics = RequestMetrics()
    for number in 0..<20 {
      let workload = WorkloadLabels(workload: "w\(number)", namespace: "default")
      let service = ServiceLabels(host: "s\(number).default.svc.cluster.local", name: "s\(number)", namespace: "default")
      metrics.record(
        metrics.flow(FlowLabels(reporter: .source, source: workload, destination: workload, service: service)),
        RequestOutcome(requestProtocol: .http, responseCode: 200), duration: .milliseconds(3), requestBytes: 1, responseBytes: 1
      )
    }
    #expect(Exposition.page(metrics.snapshot, isCompressed: true).count * 15 < Exposition.page(metrics.snapshot).count)
  }

  @Test(arguments: [
    ("gzip", true), ("br, GZIP;q=0.5", true), ("", false), ("identity", false), ("gzip;q=0", false), ("gzipped", false),
  ])
  func `a scraper says whether it takes gzip`(encodings: String, isCompressed: Bool) {
    #expect(ExpositionFormat.openMetrics.isCompressed(for: encodings.utf8) == isCompressed)
    #expect(!ExpositionFormat.protobuf.isCompressed(for: encodings.utf8))
  }
}
