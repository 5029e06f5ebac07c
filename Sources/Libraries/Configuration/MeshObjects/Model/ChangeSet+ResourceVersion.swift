extension ChangeSet {
  /// The `metadata.resourceVersion` that the writer saw. Nil if absent, and for kubectl output (recognised by its `uid`), where
  /// it refers to another store.
  public func resourceVersion(of key: ObjectKey) -> String? {
    guard let place = places[key] else { return nil }
    let metadata = DocumentTree(place.document)["metadata"]
    return metadata["uid"].text == nil ? metadata["resourceVersion"].text : nil
  }

  /// Creates a finding at the object's position in its source.
  public func finding(about key: ObjectKey, code: String, reason: String, hint: String?) -> Finding {
    let place = places[key]
    let path = FieldPath.root / "metadata" / "resourceVersion"
    return Finding(
      severity: .error, code: code, source: place?.source ?? "", position: place?.document.position(of: path),
      object: key.description, path: path, reason: reason, hint: hint)
  }
}
