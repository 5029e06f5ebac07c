import Glibc
import TestSupport
import Testing

extension ProcessTests {
  @Suite struct Preload {
    private static let faketime = ["x86_64", "aarch64"].map { (cpu: String) -> String in
      "/usr/lib/\(cpu)-linux-gnu/faketime/libfaketime.so.1"
    }
    .first { access($0, R_OK) == 0 }

    /// The library calls `setenv` before Swift's runtime has looked for the arguments.
    @Test(.enabled(if: faketime != nil, "libfaketime is missing")) func commandsGetTheirArgumentsUnderLibfaketime() throws {
      let cluster = try TestCluster(nodes: 1)
      // Named here, the runtime is set up after the library, as that of a release build is, which is part of the program.
      let runtime = try #require(
        text(of: "/proc/self/maps").split(whereSeparator: \.isWhitespace).first { $0.hasSuffix("/libswiftCore.so") })
      let preload = ["LD_PRELOAD=\(try #require(Self.faketime)) \(runtime)", "FAKETIME=+1d", "FAKETIME_DONT_FAKE_MONOTONIC=1"]
      let result = try cluster.command(["cluster", "init"], environment: preload)
      #expect(result.status == 0 && result.output.hasPrefix("wrote "))
    }
  }
}
