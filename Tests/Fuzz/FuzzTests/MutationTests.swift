import FoundationEssentials
import FuzzTargets
import Glibc
import Primitives
import TestSupport
import Testing

/// Noise around the inputs of the corpus, without a fuzzer.
@Suite(.enabled(if: LongTests.areWanted, "\(LongTests.hint)")) struct MutationTests {
  @Test(arguments: FuzzTarget.allCases) func `No input breaks a promise when it is cut short, or has one byte changed`(
    _ target: FuzzTarget
  )
    throws
  {
    for input in try Corpus.inputs(target) where input.count <= 300 {
      for index in input.indices {
        target.run(Array(input[..<index]))
        var changed = input
        changed[index] ^= UInt8(truncatingIfNeeded: 1 << (index % 8))
        target.run(changed)
      }
    }
  }

  @Test(arguments: FuzzTarget.allCases) func `No seeded mutation of an input breaks a promise`(_ target: FuzzTarget) throws {
    let environment = ProcessInfo.processInfo.environment
    guard environment["MESH_FUZZ_TARGET"] ?? target.rawValue == target.rawValue else { return }
    let seconds = environment["MESH_FUZZ_SECONDS"].flatMap { Int($0) }
    let runs = environment["MESH_FUZZ_RUNS"].flatMap { Int($0) } ?? seconds.map { _ in .max }
    let corpus = try Corpus.inputs(target)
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
