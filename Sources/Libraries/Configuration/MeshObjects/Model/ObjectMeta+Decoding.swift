extension ObjectMeta: FieldDecodable {
  init(_ fields: inout Fields) {
    name = fields.requiredString("name")
    namespace = fields.string("namespace") ?? ""
    labels = fields.stringMap("labels")
    annotations = fields.stringMap("annotations")
    fields.ignore(
      "uid", "resourceVersion", "generation", "creationTimestamp", "deletionTimestamp", "deletionGracePeriodSeconds",
      "generateName", "managedFields", "ownerReferences", "finalizers", "selfLink")
    if !name.isEmpty && !NameForm.isSubdomain(name) {
      let most = ConfigLimits.subdomainBytesMax
      let isLong = name.utf8.count > most
      fields.error(
        "name",
        isLong
          ? "a name of \(name.utf8.count) bytes: at most \(most) are accepted"
          : "'\(name.prefix(80))' is not a name: use lower-case letters, digits, '-' and '.'")
    }
    if !namespace.isEmpty && !NameForm.isLabel(namespace) {
      fields.error("namespace", "'\(namespace.prefix(80))' is not a namespace: use lower-case letters, digits and '-'")
    }
    ObjectRules.checkLabels(labels, at: fields.path / "labels", into: &fields.report)
  }
}
