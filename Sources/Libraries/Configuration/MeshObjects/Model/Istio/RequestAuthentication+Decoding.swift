import Primitives

extension RequestAuthentication: FieldDecodable {
  init(_ fields: inout Fields) {
    target = PolicyTarget(&fields)
    rules = fields.list("jwtRules")
  }
}

extension RequestAuthentication.Rule: FieldDecodable {
  private enum Presence: String, CaseIterable {
    case optional = "OPTIONAL"
    case required = "REQUIRED"
  }

  init(_ fields: inout Fields) {
    issuer = fields.filledString("issuer")
    audiences = fields.filledStrings("audiences")
    jwks = fields.string("jwks")
    let camel = fields.filledString("jwksUri")
    let snake = fields.filledString("jwks_uri")
    jwksURI = camel ?? snake
    fromHeaders = fields.list("fromHeaders")
    fromParams = fields.filledStrings("fromParams")
    fromCookies = fields.filledStrings("fromCookies")
    forwardsOriginalToken = fields.bool("forwardOriginalToken") ?? false
    outputPayloadToHeader = fields.text("outputPayloadToHeader")
    outputClaims = fields.list("outputClaimToHeaders")
    timeout = fields.duration("timeout")
    isRequired = (fields.name("presence") as Presence?) == .required
    spaceDelimitedClaims = fields.filledStrings("spaceDelimitedClaims", maximum: 64)
    if camel != nil && snake != nil { fields.error("jwks_uri", "written twice: jwksUri and jwks_uri are the same field") }
    if jwks != nil && jwksURI != nil { fields.error("jwks", "only one of jwks or jwksUri can be set") }
    if issuer == nil && jwksURI == nil && !fields.report.hasErrors {
      fields.error("issuer", "a rule needs issuer or jwksUri")
    }
    checkKeys(&fields, uriField: camel == nil ? "jwks_uri" : "jwksUri")
    if let name = outputPayloadToHeader, !NameForm.isFieldName(name) {
      fields.error("outputPayloadToHeader", "'\(name.prefix(80))' is not a header name")
    }
  }

  /// The mesh knows the keys of its own trust domain, and of those whose SPIFFE bundles it fetches.
  private static func isTrustDomain(_ issuer: String) -> Bool {
    let scheme = "spiffe://"
    return issuer.hasPrefix(scheme) && (try? SPIFFEID.checkTrustDomain(issuer.utf8.dropFirst(scheme.utf8.count))) != nil
  }

  private func checkKeys(_ fields: inout Fields, uriField: String) {
    if let uri = jwksURI {
      do throws(NameError) { _ = try HTTPURL(parsing: uri) } catch { fields.error(uriField, error.description) }
    }
    guard let jwks else {
      if jwksURI == nil, let issuer, (try? HTTPURL(parsing: issuer)) == nil, !Self.isTrustDomain(issuer) {
        fields.report.warning(
          fields.path / "issuer",
          "tokens are refused: keys are found by the issuer's name, and '\(issuer.prefix(80))' is no URL",
          hint: "write jwksUri or jwks")
      }
      return
    }
    let (documents, error) = YAMLParser.parse(Array(jwks.utf8))
    guard error == nil, case .sequence(let keys)? = documents.first?["keys"]?.value else {
      fields.error("jwks", "not a JSON Web Key Set: there is no list of keys")
      return
    }
    if keys.contains(where: { $0["d"] != nil }) {
      fields.report.refuseNew(
        fields.path / "jwks", "holds a private key", hint: "publish public keys only", code: Finding.Code.schemaWarning)
    }
    if let problem = KeySetForm.problem(jwks) {
      fields.report.warning(
        fields.path / "jwks", "tokens are refused: \(problem)", hint: "take the document that the issuer publishes")
    }
  }
}

extension RequestAuthentication.Header: FieldDecodable {
  init(_ fields: inout Fields) {
    name = fields.requiredString("name")
    prefix = fields.string("prefix") ?? ""
    if !name.isEmpty && !NameForm.isFieldName(name) { fields.error("name", "'\(name.prefix(80))' is not a header name") }
  }
}

extension RequestAuthentication.ClaimHeader: FieldDecodable {
  init(_ fields: inout Fields) {
    header = fields.requiredString("header")
    claim = fields.requiredString("claim")
    let isName = header.utf8.allSatisfy { NameForm.isAlphanumeric($0) || $0 == ASCII.hyphen || $0 == ASCII.underscore }
    if !header.isEmpty && !isName {
      fields.error("header", "'\(header.prefix(80))' is not a header name")
    }
  }
}
