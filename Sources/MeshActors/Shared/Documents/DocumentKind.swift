/// The rules that all documents of a kind share.
struct DocumentKind<Content: Equatable & Sendable>: Sendable {
  /// As people are told of it: "SPIFFE bundle".
  let name: String
  /// The effect of a missing document, in words.
  let consequence: String
  let parse: @Sendable ([UInt8]) throws -> Content
  /// Describes a document's content in a few words.
  let summary: @Sendable (Content) -> String
  /// How often it is asked for that says nothing of it.
  let interval: Duration
  /// How often it wants to be asked for.
  var hint: @Sendable (Content) -> Duration? = { _ in nil }
  /// Whether what is new about it matters to anybody.
  var differs: @Sendable (Content, Content) -> Bool = { $0 != $1 }
  /// Seconds for which it holds when nobody confirms it any more; nil: for ever.
  var secondsMax: Int64?
}

/// What the fetch of a document depends on within the node.
enum FetchCondition: Equatable, Sendable {
  /// The document is kept, but not fetched.
  case unused
  /// A failed fetch is repeated at once when this number changes.
  case version(Int)
}

/// Something to tell the node's people, once.
public enum Notice: Hashable, Sendable {
  case good(String)
  case bad(String)
}

/// How one document does.
public struct DocumentStatus<Content: Sendable>: Sendable {
  public let source: DocumentSource
  /// The content of the last good response; nil before the first.
  public let content: Content?
  public let fetchedAtUnixSeconds: Int64?
  public let failures: UInt64
  /// Why the last attempt failed; nil when it did not.
  public let trouble: String?
}
