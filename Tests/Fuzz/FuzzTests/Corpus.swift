import FoundationEssentials
import FuzzTargets
import TestSupport

/// Every input that fuzzing ever found worth keeping, in a folder for each target.
enum Corpus {
  static let folder = Repository.root.appending(path: "Tests/Fuzz/Corpus")

  static func inputs(_ target: FuzzTarget) throws -> [[UInt8]] {
    let place = folder.appending(path: target.rawValue)
    return try FileManager.default.contentsOfDirectory(atPath: place.path).sorted().map { name in
      [UInt8](try Data(contentsOf: place.appending(path: name)))
    }
  }
}
