import Cluster
import Glibc
import MeshObjects
import Primitives

/// The configuration that a cluster file names: files, and the YAML and JSON files directly in folders.
public enum SeedConfiguration {
  public static func sources(_ file: ClusterFile) throws(FileError) -> [ConfigSource] {
    var sources: [ConfigSource] = []
    for name in file.config {
      for path in try files(at: file.resolved(name)) {
        let bytes = try readFile(path, bytesMax: FileLimits.configurationBytesMax)
        do throws(SavedTextError) {
          sources.append(ConfigSource(name: path, bytes: try SavedText.utf8(bytes)))
        } catch { throw FileError("\(path):\(error)") }
      }
    }
    return sources
  }

  /// Why the configuration cannot be read on this host; nil when it can.
  public static func readingProblem(of file: ClusterFile) -> String? {
    do throws(FileError) { _ = try sources(file) } catch { return "the \"config\" of \(file.path) cannot be read: \(error)" }
    return nil
  }

  /// The path itself, or the configuration files directly in it, sorted by name.
  ///
  /// - Parameter isRecursive: whether to include the files of subfolders.
  public static func files(at path: String, isRecursive: Bool = false) throws(FileError) -> [String] {
    let names = try files(at: path, depth: isRecursive ? FileLimits.foldersDepthMax : 0)
    guard !names.isEmpty else { throw FileError("\(path): no *.yaml, *.yml or *.json file in this folder") }
    return names.sorted()
  }

  private static func files(at path: String, depth: Int) throws(FileError) -> [String] {
    var info = stat()
    guard stat(path, &info) == 0 else { throw FileError("\(path): \(String(cString: strerror(errno)))") }
    guard info.st_mode & S_IFMT == S_IFDIR else { return [path] }
    var names: [String] = []
    for name in try readDirectory(path) {
      let inside = "\(path)/\(name)"
      if depth > 0, stat(inside, &info) == 0, info.st_mode & S_IFMT == S_IFDIR {
        names += try files(at: inside, depth: depth - 1)
      } else if [".yaml", ".yml", ".json"].contains(where: name.lowercased().hasSuffix) {
        names.append(inside)
      }
    }
    return names
  }
}
