import CLinux
import Glibc

/// What the compiler's identifier of a distributed function says about it.
struct FunctionSignature: Equatable {
  /// The actor, protocol or protocol's stub that declares the function, without generic parameters: `Shop.Cart`.
  let context: String
  /// The number of the function's own generic parameters.
  let genericParameters: Int
  /// Whether an argument or the result mentions an associated type of a generic parameter.
  let hasAssociatedType: Bool
  /// Whether its extension requires a conformance, as in `where Item: Equatable`.
  let isInConstrainedExtension: Bool

  /// Nil unless this program has such a function, so that the bytes of a peer never reach the demangler.
  init?(identifier: String) {
    let length = identifier.utf8.count
    guard swift_findAccessibleFunction(identifier, length) != nil, let text = swift_demangle(identifier, length, nil, nil, 0)
    else { return nil }
    defer { free(text) }
    self.init(demangled: String(cString: text))
  }

  /// Reads a text such as `distributed thunk (extension in Shop):Shop.Cart.add<A where A: Swift.Decodable>(A) async throws -> ()`.
  init(demangled: String) {
    let plain = Self.withoutDecorations(demangled[...].trimmingPrefix("distributed thunk "))
    let path = plain.prefix { $0 != "(" && $0 != "`" }
    let arguments = plain.drop { $0 != "(" }
    context = Self.splittingGenerics(path).outside.split(separator: ".", omittingEmptySubsequences: false).dropLast()
      .joined(separator: ".")
    let declaration = plain.prefix { $0 != "(" }
    var lists = Self.splittingGenerics(declaration).lists
    let parameters = declaration.hasSuffix(">") ? lists.popLast() : nil
    genericParameters = parameters?.split(separator: " where ").first?.split(separator: ",").count ?? 0
    isInConstrainedExtension = lists.contains { $0.contains(":") }
    // The demangler calls generic parameters A, B and so on, and begins every other type with its module.
    hasAssociatedType = arguments.split { " ,()<>[]".contains($0) }.contains { word in
      word.first?.isUppercase == true && word.dropFirst().hasPrefix(".")
    }
  }

  /// Drops `(extension in Shop):` and the `(unknown context at $1234).` of a type's name, and turns `(Cart in _1234)` into `Cart`.
  static func withoutDecorations(_ text: Substring) -> String {
    var result = ""
    var rest = text
    while let open = rest.firstIndex(of: "("), let close = rest[open...].firstIndex(of: ")") {
      let inside = rest[open..<close].dropFirst()
      result += rest[..<open]
      rest = rest[close...].dropFirst()
      if inside.hasPrefix("extension in ") || inside.hasPrefix("unknown context at ") {
        rest = rest.dropFirst()
      } else if !inside.contains("("), let file = inside.firstRange(of: " in _") {
        result += inside[..<file.lowerBound]
      } else {
        result += "(\(inside))"
      }
    }
    return result + rest
  }

  /// Splits `Outer<Int>.Pool<Array<String>>` into `Outer.Pool` and the lists `Int` and `Array<String>`.
  static func splittingGenerics(_ text: Substring) -> (outside: String, lists: [String]) {
    var outside = ""
    var lists: [String] = []
    var depth = 0
    for character in text {
      if character == ">", depth > 0 { depth -= 1 }
      if depth > 0 {
        lists[lists.count - 1].append(character)
      } else if character == "<" {
        lists.append("")
      } else if character != ">" {
        outside.append(character)
      }
      if character == "<" { depth += 1 }
    }
    return (outside, lists)
  }
}
