import HTTPCodec
import Primitives
import SnapshotModel

/// Looks for the rule that matches a call.
struct RuleEvaluation<Request: RequestView> {
  let facts: PolicyAttributes
  /// nil for a TCP connection, whose rules never read the request.
  let request: Request?
  /// Whether a match allows the call. For a repeated header, every interpretation must match to allow, and any one to deny.
  var allows: Bool
  /// The reading of the path that the rules test; nil for the path as it was sent.
  var reading: PathReading?

  func decision(by allow: AuthorizationRules, _ bytes: Span<UInt8>) -> Authorizer.Decision {
    let rule = firstMatch(in: allow, bytes)
    return Authorizer.Decision(isAllowed: rule != nil, rule: rule)
  }

  func firstMatch(in rules: AuthorizationRules, _ bytes: Span<UInt8>) -> AuthorizationRule.Origin? {
    guard let index = rules.index, reading == nil || reading?.path != nil else {
      for number in rules.rules.indices where matches(rules.rules, number, bytes) { return rules.origins[number] }
      return nil
    }
    var selection = index.selection(for: facts.peer)
    if let path = request?.path, let method = request?.methodName {
      if let read = reading?.path {
        var other = selection
        index.select(path: read.span, method: bytes.extracting(method), in: &other)
        if let number = index.first(of: other, where: { matches(rules.rules, $0, bytes) }) { return rules.origins[number] }
        // A rule may still admit this reading by spelling out the path that was sent.
      }
      index.select(path: bytes.extracting(path), method: bytes.extracting(method), in: &selection)
    }
    return index.first(of: selection) { matches(rules.rules, $0, bytes) }.map { rules.origins[$0] }
  }

  /// The first rule that matches the path as it was sent, or else in another reading.
  func firstMatchInAnyReading(in rules: AuthorizationRules, _ bytes: Span<UInt8>) -> AuthorizationRule.Origin? {
    if let rule = firstMatch(in: rules, bytes) { return rule }
    guard rules.looksAtPaths else { return nil }
    for reading in PathReading.others(of: request) {
      var other = self
      other.reading = reading
      if let rule = other.firstMatch(in: rules, bytes) { return rule }
    }
    return nil
  }

  func matches(anyOf rules: [AuthorizationRule], _ bytes: Span<UInt8>) -> Bool {
    for number in rules.indices where matches(rules, number, bytes) { return true }
    return false
  }

  /// Rules and tests are read field by field, because copying a whole one would retain all of its parts.
  private func matches(_ rules: [AuthorizationRule], _ number: Int, _ bytes: Span<UInt8>) -> Bool {
    matches(anyOf: rules[number].sources, bytes) && matches(anyOf: rules[number].operations, bytes)
      && matches(allOf: rules[number].conditions, bytes)
  }

  private func matches(anyOf alternatives: [[AttributeTest]], _ bytes: Span<UInt8>) -> Bool {
    if alternatives.isEmpty { return true }
    for tests in alternatives where matches(allOf: tests, bytes) { return true }
    return false
  }

  private func matches(allOf tests: [AttributeTest], _ bytes: Span<UInt8>) -> Bool {
    for index in tests.indices {
      if !tests[index].any.isEmpty, !has(tests[index].attribute, tests[index].any, widely: !allows, bytes) { return false }
      if !tests[index].none.isEmpty, has(tests[index].attribute, tests[index].none, widely: allows, bytes) { return false }
    }
    return true
  }

  func holds(_ test: AttributeTest, _ bytes: Span<UInt8>) -> Bool { matches(allOf: [test], bytes) }

  /// Whether the call has the attribute with one of these values.
  ///
  /// - Parameter widely: whether the values keep requests out. Then a match of any single item of a repeated header or list is
  ///   enough, a host's port is ignored, and a path is a `LenientPath`.
  private func has(_ attribute: CallAttribute, _ values: [ValueMatch], widely: Bool, _ bytes: Span<UInt8>) -> Bool {
    switch attribute {
    case .principal: return has(facts.peer?.principal, values)
    case .trustDomain: return has(facts.peer?.trustDomain, values)
    case .namespace: return has(facts.peer?.namespace, values)
    case .serviceAccount: return has(facts.peer?.serviceAccount, values)
    case .sourceAddress: return has(address: facts.sourceAddress, values)
    case .remoteAddress: return has(address: facts.remoteAddress, values)
    case .destinationAddress: return has(address: facts.destinationAddress, values)
    case .destinationPort:
      return values.contains { $0.covers(port: facts.destinationPort) }
    case .serverName: return has(facts.serverName, values, ignoringCase: true)
    case .host:
      guard let request else { return false }
      return hasHost(request, values, widely: widely, bytes)
    // Read individual properties to avoid copying the whole request.
    case .method: return has(request?.methodName, values, bytes)
    case .path: return hasPath(request?.path, values, widely: widely, withQuery: false, bytes)
    case .target: return hasPath(request?.target, values, widely: widely, withQuery: true, bytes)
    case .header(let name):
      guard let request else { return false }
      return hasHeader(request, name, values, widely: widely, bytes)
    case .requestPrincipal: return has(facts.claims?.principal, values)
    case .audiences: return facts.claims?.claim(CollectionOfOne("aud"), matches: values) ?? false
    case .presenter: return facts.claims?.claim(CollectionOfOne("azp"), matches: values) ?? false
    case .claim(let names): return facts.claims?.claim(names, matches: values) ?? false
    }
  }

  private func has(_ value: Span<UInt8>, _ values: [ValueMatch], ignoringCase: Bool = false) -> Bool {
    for match in values where match.matches(value, ignoringCase: ignoringCase) { return true }
    return false
  }

  private func has(_ part: Range<Int>?, _ values: [ValueMatch], _ bytes: Span<UInt8>) -> Bool {
    guard let part else { return false }
    return has(bytes.extracting(part), values)
  }

  private func has(_ value: [UInt8]?, _ values: [ValueMatch], ignoringCase: Bool = false) -> Bool {
    guard let value else { return false }
    return has(value.span, values, ignoringCase: ignoringCase)
  }

  private func has(address: [UInt8], _ values: [ValueMatch]) -> Bool {
    values.contains { if case .block(let block) = $0 { block.contains(address) } else { false } }
  }

  private func hasPath(_ part: Range<Int>?, _ values: [ValueMatch], widely: Bool, withQuery: Bool, _ bytes: Span<UInt8>) -> Bool
  {
    guard let part else { return false }
    let sent = bytes.extracting(part)
    if let reading {
      if widely { return values.contains { reading.isKeptOut(by: $0, withQuery: withQuery) } }
      for value in values where reading.isAdmitted(by: value, sent: sent, withQuery: withQuery) { return true }
      return false
    }
    guard widely else { return has(sent, values) }
    for value in values where withQuery ? value.matchesLeniently(target: sent) : value.matchesLeniently(path: sent) {
      return true
    }
    return false
  }

  /// Matches the request's host, ignoring a trailing dot as routing does.
  private func hasHost(_ request: Request, _ values: [ValueMatch], widely: Bool, _ bytes: Span<UInt8>) -> Bool {
    let authority = request.authority
    let host = request.host
    func has(_ sent: Span<UInt8>) -> Bool {
      for value in values where value.matches(host: sent.extracting(first: host.count), ofAuthority: sent, keepingOut: widely) {
        return true
      }
      return false
    }
    guard host.upperBound < authority.upperBound, bytes[host.upperBound] == ASCII.dot else {
      return has(bytes.extracting(authority))
    }
    var name: [UInt8] = []
    name.append(bytes.extracting(authority.lowerBound..<host.upperBound))
    name.append(bytes.extracting(host.upperBound + 1..<authority.upperBound))
    return has(name.span)
  }

  /// Whether a header's value, or any item of it as a list, matches. An intermediary may have joined several headers.
  private func hasItem(_ field: Span<UInt8>, _ values: [ValueMatch]) -> Bool {
    if has(field, values) { return true }
    var start = 0
    for index in 0...field.count where index == field.count || field[index] == ASCII.comma {
      // The value has only one item, which was already checked as a whole.
      if start == 0 && index == field.count { return false }
      var item = start..<index
      while let first = item.first, field[first] == ASCII.space || field[first] == ASCII.tab { item.removeFirst() }
      while let last = item.last, field[last] == ASCII.space || field[last] == ASCII.tab { item.removeLast() }
      if has(field.extracting(item), values) { return true }
      start = index + 1
    }
    return false
  }

  private func hasHeader(
    _ request: Request, _ name: [UInt8], _ values: [ValueMatch], widely: Bool, _ bytes: Span<UInt8>
  ) -> Bool {
    var cursor = 0
    guard let first = request.nextHeader(named: name, from: &cursor) else { return false }
    if widely && hasItem(bytes.extracting(first), values) { return true }
    guard var next = request.nextHeader(named: name, from: &cursor) else { return has(bytes.extracting(first), values) }
    var joined: [UInt8] = []
    joined.append(bytes.extracting(first))
    while true {
      if widely && hasItem(bytes.extracting(next), values) { return true }
      joined.append(ASCII.comma)
      joined.append(bytes.extracting(next))
      guard let following = request.nextHeader(named: name, from: &cursor) else { break }
      next = following
    }
    return has(joined.span, values)
  }
}
