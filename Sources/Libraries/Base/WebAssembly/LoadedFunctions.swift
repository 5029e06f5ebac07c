import Glibc

/// The functions of a system library that is loaded on first use, so that nodes which never need it do not map it.
public struct LoadedFunctions {
  private let symbols: [UnsafeMutableRawPointer]

  public init?(_ names: [String], of file: String) {
    guard let library = dlopen(file, RTLD_NOW) else { return nil }
    symbols = names.compactMap { dlsym(library, $0) }
    guard symbols.count == names.count else { return nil }
  }

  public subscript<Function>(index: Int) -> Function { unsafeBitCast(symbols[index], to: Function.self) }
}
