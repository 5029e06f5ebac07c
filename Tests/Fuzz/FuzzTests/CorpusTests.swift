import FoundationEssentials
import FuzzTargets
import Glibc
import Primitives
import TestSupport
import Testing

/// Every input that fuzzing ever found worth keeping, and some noise around it, without a fuzzer.
@Suite struct CorpusTests {
  private static let corpus = Repository.root.appending(path: "Tests/Fuzz/Corpus")

  private func inputs(_ target: FuzzTarget) throws -> [(name: String, bytes: [UInt8])] {
    let folder = Self.corpus.appending(path: target.rawValue).path
    return try FileManager.default.contentsOfDirectory(atPath: folder).sorted().map { name in
      (name, [UInt8](try Data(contentsOf: URL(filePath: folder).appending(path: name))))
    }
  }

  @Test(.enabled(if: FuzzTarget(rawValue: "http2-differential") != nil, "nghttp2's headers are missing"))
  func `Every folder of the corpus has its target`() throws {
    let folders = try FileManager.default.contentsOfDirectory(atPath: Self.corpus.path)
    #expect(Set(folders) == Set(FuzzTarget.allCases.map(\.rawValue)))
  }

  @Test(arguments: FuzzTarget.allCases) func `The corpus breaks no promise`(_ target: FuzzTarget) throws {
    let inputs = try inputs(target)
    #expect(!inputs.isEmpty)
    for input in inputs { target.run(input.bytes) }
  }

  @Test(arguments: FuzzTarget.allCases) func `Nor do its inputs cut short, or with one byte changed`(_ target: FuzzTarget)
    throws
  {
    for input in try inputs(target) where input.bytes.count <= 300 {
      for index in input.bytes.indices {
        target.run(Array(input.bytes[..<index]))
        var changed = input.bytes
        changed[index] ^= UInt8(truncatingIfNeeded: 1 << (index % 8))
        target.run(changed)
      }
    }
  }

  @Test(arguments: FuzzTarget.allCases) func `Nor do seeded mutations of its inputs`(_ target: FuzzTarget) throws {
    let environment = ProcessInfo.processInfo.environment
    guard environment["MESH_FUZZ_TARGET"] ?? target.rawValue == target.rawValue else { return }
    let seconds = environment["MESH_FUZZ_SECONDS"].flatMap { Int($0) }
    let runs = environment["MESH_FUZZ_RUNS"].flatMap { Int($0) } ?? seconds.map { _ in .max }
    let corpus = try inputs(target).map(\.bytes)
    try #require(!corpus.isEmpty)
    var mutator = Mutator(
      corpus: corpus, random: SeededGenerator(seed: environment["MESH_FUZZ_SEED"].flatMap { UInt64($0) } ?? 1))
    // A broken promise ends the process, so a long run keeps the input that it is about to try.
    let kept = Repository.root.appending(path: ".build/fuzz-input")
    for _ in 0..<(runs ?? (target == .configuration ? 40 : 200)) {
      let input = mutator.next()
      if runs != nil { try Data(input).write(to: kept) }
      target.run(input)
      guard let seconds else { continue }
      var usage = rusage()
      getrusage(RUSAGE_SELF.rawValue, &usage)
      try #require(usage.ru_maxrss <= 512 << 10, "the process has held more than 512 MiB")
      if usage.ru_utime.tv_sec + usage.ru_stime.tv_sec >= seconds { break }
    }
  }
}
