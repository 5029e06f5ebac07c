import FoundationEssentials
import FuzzTargets
import Testing

/// The inputs of the corpus, without a fuzzer.
@Suite struct CorpusTests {
  @Test(.enabled(if: FuzzTarget(rawValue: "http2-differential") != nil, "nghttp2's headers are missing"))
  func `Every folder of the corpus has its target`() throws {
    let folders = try FileManager.default.contentsOfDirectory(atPath: Corpus.folder.path)
    #expect(Set(folders) == Set(FuzzTarget.allCases.map(\.rawValue)))
  }

  @Test(arguments: FuzzTarget.allCases) func `The corpus breaks no promise`(_ target: FuzzTarget) throws {
    let inputs = try Corpus.inputs(target)
    #expect(!inputs.isEmpty)
    for input in inputs { target.run(input) }
  }
}
