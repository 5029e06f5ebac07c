/// The rules that all documents of a kind share.
struct DocumentKind<Content: Equatable & Sendable>: Sendable {
  /// The name of the kind in messages, such as "SPIFFE bundle".
  let name: String
  /// The effect of a missing document, in words.
  let consequence: String
  let parse: @Sendable ([UInt8]) throws -> Content
  /// Describes a document's content in a few words.
  let summary: @Sendable (Content) -> String
  /// The time between two fetches of a document that gives no hint.
  let interval: Duration
  /// Returns the time between two fetches that a document asks for.
  var hint: @Sendable (Content) -> Duration? = { _ in nil }
  /// Whether two contents differ in a way that matters to their users.
  var differs: @Sendable (Content, Content) -> Bool = { $0 != $1 }
  /// The seconds for which a document stays valid after its last successful fetch; nil for no limit.
  var secondsMax: Int64?
}

/// The local condition that controls whether and when a document is fetched.
enum FetchCondition: Equatable, Sendable {
  /// The document is kept, but not fetched.
  case unused
  /// A failed fetch is repeated at once when this number changes.
  case version(Int)
}

/// A message that is reported to the operator only once.
public enum Notice: Hashable, Sendable {
  case good(String)
  case bad(String)
}

/// The state of one document and of its fetches.
public struct DocumentStatus<Content: Sendable>: Sendable {
  public let source: DocumentSource
  /// The content of the last good response; nil before the first.
  public let content: Content?
  public let fetchedAtUnixSeconds: Int64?
  public let failures: UInt64
  /// Why the last attempt failed; nil when it did not.
  public let trouble: String?
}
