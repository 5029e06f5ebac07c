extension MeshHealth.Facts {
  /// Something wrong with a node's host: it is switched off, or its disk or clock needs somebody.
  public struct HostProblem: Hashable, Sendable {
    public var node: String
    public var text: String

    public init(node: String, text: String) {
      self.node = node
      self.text = text
    }
  }
}
