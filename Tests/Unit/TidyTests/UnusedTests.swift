import Testing

/// Declarations that nothing in Sources uses. Found by words, so a name that something else has as well hides one.
@Suite struct UnusedTests {
  /// What Swift calls by itself, by the protocol that asks for it.
  static let witnesses: [String: Set<String>] = [
    "DistributedActorSystem": [
      "ActorID", "InvocationEncoder", "InvocationDecoder", "ResultHandler", "SerializationRequirement", "assignID",
      "actorReady", "resignID", "makeInvocationEncoder", "remoteCall", "remoteCallVoid",
    ],
    "DistributedTargetInvocationEncoder, -Decoder and -ResultHandler": [
      "recordGenericSubstitution", "recordArgument", "recordReturnType", "recordErrorType", "doneRecording",
      "decodeGenericSubstitutions", "decodeErrorType", "decodeReturnType", "onReturn", "onReturnVoid", "onThrow",
    ],
    "Encoder and Decoder with their containers": [
      "codingPath", "userInfo", "allKeys", "encodeNil", "decodeNil", "nestedContainer", "nestedUnkeyedContainer",
      "superEncoder", "superDecoder",
    ],
    "Actor and SerialExecutor": ["unownedExecutor", "isIsolatingCurrentContext"],
    "Sequence": ["underestimatedCount"],
    "a value that is called": ["callAsFunction"],
  ]

  /// Name → why it stays.
  static let exceptions: [String: String] = [
    "hardened": "the commands of 0.6.0 read it in a status",
    "watchTermination": "for users of the library Transport",
    "makeActor": "for users of the library Transport",
    "memberUpdates": "for users of the library ActorCluster",
    "unwatchTermination": "for users of the library Transport",
  ]

  struct Declaration {
    var name: Substring
    var place: String
    /// `package` is for programs and tests beside Sources.
    var isForTests: Bool
  }

  @Test func `everything that is declared is used`() {
    let sources = SourceTree.sources
    let uses = Self.words(sources)
    let usesInTests = Self.words(SourceTree.files.filter { $0.path.hasPrefix("Tests/") })
    let declarations = sources.flatMap(Self.declarations)
    let declared = declarations.reduce(into: [:]) { $0[$1.name, default: 0] += 1 }
    let called = Self.witnesses.values.reduce(into: Set()) { $0.formUnion($1) }
    var unused: Set<String> = []
    for declaration in declarations where uses[declaration.name] == declared[declaration.name] {
      let name = String(declaration.name)
      if called.contains(name) || declaration.isForTests && usesInTests[declaration.name] != nil { continue }
      unused.insert(name)
      guard Self.exceptions[name] == nil else { continue }
      Issue.record(
        "\(declaration.place): nothing in Sources uses \(name); delete it, or declare it `package` if only tests need it")
    }
    for name in Self.exceptions.keys.sorted() where !unused.contains(name) {
      Issue.record("\(name) is used or gone: remove its exception")
    }
  }

  private static func words(_ files: [SourceFile]) -> [Substring: Int] {
    var counts: [Substring: Int] = [:]
    let separators = String(decoding: (1...127).filter { !isPartOfName($0) }, as: UTF8.self)
    for file in files {
      let text = Array(file.code.map(\.text).joined(separator: " ").utf8)
      for word in pieces(of: text, between: separators) where !word.isEmpty { counts[word, default: 0] += 1 }
    }
    return counts
  }

  private static func isPartOfName(_ byte: UInt8) -> Bool {
    switch byte {
    case UInt8(ascii: "a")...UInt8(ascii: "z"), UInt8(ascii: "A")...UInt8(ascii: "Z"), UInt8(ascii: "0")...UInt8(ascii: "9"),
      UInt8(ascii: "_"):
      true
    default: false
    }
  }

  /// The name that a word begins with, without what marks it as one.
  private static func name(_ word: Substring) -> Substring {
    Substring(word.utf8.drop { $0 == UInt8(ascii: "`") || $0 == UInt8(ascii: " ") }.prefix(while: isPartOfName))
  }

  // MARK: Declarations

  private static let modifiers: Set<Substring> = [
    "public", "package", "internal", "fileprivate", "private", "static", "final", "mutating", "nonmutating", "lazy", "weak",
    "unowned", "indirect", "distributed", "nonisolated", "convenience", "required", "consuming", "borrowing", "unsafe",
  ]
  private static let keywords: Set<Substring> = [
    "func", "var", "let", "struct", "class", "enum", "actor", "protocol", "typealias", "case",
  ]

  /// Left out: cases and constants that are made from raw values, and the program's own type.
  static func declarations(in file: SourceFile) -> [Declaration] {
    var found: [Declaration] = []
    var hasRawValues = false
    var isMain = false
    let makesValues = file.has("(rawValue:") || file.has("(bit:")
    for (number, text) in file.code {
      defer { isMain = text == "@main" }
      var words = text.split(separator: " ")[...]
      var isForTests = false
      while let word = words.first, word.hasPrefix("@") || modifiers.contains(word.prefix { $0 != "(" }) {
        isForTests = isForTests || word == "package"
        words.removeFirst()
      }
      // `class func` and `class var` are members of a type.
      if words.first == "class", words.dropFirst().first.map({ $0 == "func" || $0 == "var" }) == true { words.removeFirst() }
      guard let keyword = words.popFirst(), keywords.contains(keyword), let start = words.first, !isMain else { continue }
      if keyword == "enum" { hasRawValues = text.contains(/: (String|U?Int\d*)\b/) }
      if makesValues, text.contains(/= \w*(\.init)?\((rawValue|bit):/) { continue }
      let place = "\(file.path):\(number)"
      if keyword != "case" {
        let name = name(start)
        if !name.isEmpty { found.append(Declaration(name: name, place: place, isForTests: isForTests)) }
      } else if !hasRawValues {
        for name in cases(words.joined(separator: " ")) {
          found.append(Declaration(name: name, place: place, isForTests: isForTests))
        }
      }
    }
    return found
  }

  /// Names in a declaration of cases; none in a pattern of a `switch`.
  private static func cases(_ text: String) -> [Substring] {
    var plain = ""
    var depth = 0
    for character in text {
      if character == "(" { depth += 1 }
      if depth == 0 { plain.append(character) }
      if character == ")" { depth -= 1 }
    }
    guard !plain.contains(":"), !plain.hasPrefix("let "), !plain.hasPrefix("."), !plain.hasPrefix("is ") else { return [] }
    return plain.split(separator: ",").map(name).filter { $0.first?.isLowercase == true }
  }
}
