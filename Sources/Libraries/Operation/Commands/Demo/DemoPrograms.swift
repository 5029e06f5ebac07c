import Cluster
import Glibc

/// What the demo runs: this program, and Bookinfo's services, which lie beside it or where the package puts them.
struct DemoPrograms {
  let meshNode: String
  let bookinfo: String

  init() throws {
    guard let program = resolvedPath("/proc/self/exe") else {
      throw CommandFailure("cannot find this program's own file: \(errorText(errno))")
    }
    meshNode = program
    let directory = program.lastIndex(of: "/").map { String(program[..<$0]) } ?? "."
    let places = ["\(directory)/BookinfoDemo", "\(directory)/../lib/mesh-node/BookinfoDemo"]
    guard let found = places.first(where: { access($0, X_OK) == 0 }) else {
      throw CommandFailure(
        """
        the demo's application is missing: \(places[0])
        'swift build' and 'make build' put both programs into one folder: copy BookinfoDemo from there to where mesh-node is
        """)
    }
    bookinfo = found
  }
}
