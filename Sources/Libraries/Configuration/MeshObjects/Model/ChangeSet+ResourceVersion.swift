extension ChangeSet {
  /// `metadata.resourceVersion` of an object as it was written: the state that the writer saw. nil when none is written, and in
  /// what kubectl printed: there it counts another store's changes. Only such objects have a `uid`.
  public func resourceVersion(of key: ObjectKey) -> String? {
    guard let place = places[key] else { return nil }
    let metadata = DocumentTree(place.document)["metadata"]
    return metadata["uid"].text == nil ? metadata["resourceVersion"].text : nil
  }

  /// A finding at the place where an object was written.
  public func finding(about key: ObjectKey, code: String, reason: String, hint: String?) -> Finding {
    let place = places[key]
    let path = FieldPath.root / "metadata" / "resourceVersion"
    return Finding(
      severity: .error, code: code, source: place?.source ?? "", position: place?.document.position(of: path),
      object: key.description, path: path, reason: reason, hint: hint)
  }
}
