import Cluster

/// The arguments of this process, its own name first.
public enum ProgramArguments {
  /// Falls back to the kernel's copy. Swift's runtime locates the arguments through `environ`, which fails if a preloaded library
  /// such as libfaketime has called `setenv`.
  public static let all: [String] = CommandLine.arguments.isEmpty ? fromKernel() : CommandLine.arguments

  /// What Linux allows for arguments and environment together.
  private static let bytesMax = 6 * 1024 * 1024

  private static func fromKernel() -> [String] {
    guard let bytes = try? readFile("/proc/self/cmdline", bytesMax: bytesMax), !bytes.isEmpty else { return ["mesh-node"] }
    return bytes.dropLast().split(separator: 0, omittingEmptySubsequences: false).map { String(decoding: $0, as: UTF8.self) }
  }
}
