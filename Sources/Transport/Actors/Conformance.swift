import CLinux

/// A type's conformance to a protocol that is known only by its name.
struct Conformance {
  /// Whether the optimiser has removed functions of the conformance. It does so for an internal protocol's functions that the module
  /// never calls. A peer may still call one, which would crash.
  let lacksFunctions: Bool

  /// Nil if the type does not conform.
  ///
  /// - Parameter protocolName: the name with its module, such as `Shop.Greeter`. Nested and private protocols are not found.
  init?(of type: any Any.Type, to protocolName: Substring) {
    let parts = protocolName.split(separator: ".")
    let isPlain = protocolName.allSatisfy { $0.isASCII && ($0.isLetter || $0.isNumber || $0 == "_" || $0 == ".") }
    // The compiler's name of `any Module.Greeter.Type`.
    let mangled = parts.map { "\($0.count)\($0)" }.joined() + "_pXp"
    guard parts.count == 2, isPlain, let metatype = _typeByName(mangled) else { return nil }
    /// A value of that type consists of the conforming type and its witness table.
    func inspect<Metatype>(_: Metatype.Type) -> Bool? {
      guard let value = type as? Metatype else { return nil }
      return withUnsafeBytes(of: value) { words in
        words.bindMemory(to: UnsafePointer<UnsafeRawPointer?>.self).dropFirst().contains { cl_has_deleted_witness($0) }
      }
    }
    guard let lacksFunctions = _openExistential(metatype, do: inspect) else { return nil }
    self.lacksFunctions = lacksFunctions
  }
}
