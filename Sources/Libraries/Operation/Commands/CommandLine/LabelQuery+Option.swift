import MeshObjects

extension LabelQuery {
  /// The value of `-l`.
  init(_ text: String) throws(UsageError) {
    do { try self.init(parsing: text) } catch { throw UsageError(error.reason) }
    if isEmpty { throw UsageError("-l needs a selector, such as app=reviews") }
  }
}
