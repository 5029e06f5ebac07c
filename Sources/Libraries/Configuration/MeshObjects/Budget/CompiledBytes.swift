import Primitives
import SnapshotModel

// The size of one compiled copy of each part. Bodies and lists that copies share count too, because xDS repeats them.

private func patternBytes(_ text: String) -> Int {
  BudgetLimits.pattern + text.utf8.count + Pattern.instructions(estimatedFor: text) * BudgetLimits.patternInstruction
}

/// Returns a header's compiled size. Each operator such as `%REQ(x)%` is charged separately.
private func headerBytes(_ name: String, _ value: String) -> Int {
  BudgetLimits.text * (1 + value.utf8.count { $0 == ASCII.percent }) + name.utf8.count + 2 * value.utf8.count
}

extension [String] {
  var compiledBytes: Int { sum { BudgetLimits.text + $0.utf8.count } }
}

extension VirtualService.HTTPRoute {
  var compiledBytes: Int {
    let texts = [
      redirect?.uri, redirect?.prefixRewrite, redirect?.authority, rewrite?.uri, rewrite?.authority,
      rewrite?.uriRegexRewrite?.rewrite, retries?.retryOn,
    ]
    var bytes = BudgetLimits.route + name.utf8.count + headers.compiledBytes + texts.sum { $0?.utf8.count ?? 0 }
    bytes += match.sum(\.compiledBytes) + mirrors.sum(\.destination.compiledBytes)
    bytes += route.sum { $0.destination.compiledBytes + $0.headers.compiledBytes }
    bytes += rewrite?.uriRegexRewrite.map { patternBytes($0.match) } ?? 0
    bytes += directResponse?.body.count ?? 0
    guard let cors = corsPolicy else { return bytes }
    return bytes + cors.allowOrigins.sum(\.compiledBytes) + (cors.allowHeaders + cors.exposeHeaders).sum(\.utf8.count)
  }
}

extension VirtualService.HTTPMatch {
  fileprivate var compiledBytes: Int {
    let fields = [headers, withoutHeaders, queryParams].joined().sum { $0.key.utf8.count + $0.value.compiledBytes }
    let own = [uri, scheme, method, authority].sum { $0?.compiledBytes ?? 0 }
    return BudgetLimits.match + name.utf8.count + fields + own + (sourceLabels.count + gateways.count) * BudgetLimits.text
  }
}

extension VirtualService.TextMatch {
  fileprivate var compiledBytes: Int {
    switch self {
    case .exact(let text), .prefix(let text): BudgetLimits.text + 2 * text.utf8.count
    case .regex(let text): patternBytes(text)
    case .present: BudgetLimits.text
    }
  }
}

extension VirtualService.Destination {
  fileprivate var compiledBytes: Int { BudgetLimits.destination + 2 * host.utf8.count }
}

extension VirtualService.Headers {
  fileprivate var compiledBytes: Int {
    [request, response].sum { $0.remove.compiledBytes + $0.set.sum(headerBytes) + $0.add.sum(headerBytes) }
  }
}

extension VirtualService.TCPRoute {
  var compiledBytes: Int { BudgetLimits.match + match.sum(\.compiledBytes) + route.sum(\.destination.compiledBytes) }
}

extension VirtualService.TLSRoute {
  var compiledBytes: Int {
    let matches = match.sum { $0.conditions.compiledBytes + $0.sniHosts.sum { BudgetLimits.match + $0.utf8.count } }
    return matches + route.sum(\.destination.compiledBytes)
  }
}

extension VirtualService.ConnectionConditions {
  fileprivate var compiledBytes: Int { BudgetLimits.match + destinationSubnets.count * BudgetLimits.text }
}

extension GatewayAPI.HTTPRule {
  /// The compiled size. Matches are sorted among those of other rules, so each may become a separate route.
  package var compiledBytes: Int {
    let action = BudgetLimits.route + name.utf8.count + filters.sum(\.compiledBytes) + backends.sum(\.compiledBytes)
    let conditions = matches.sum { match in
      let path =
        switch match.path {
        case .exact(let text), .prefix(let text): 2 * text.utf8.count
        case .regex(let text): patternBytes(text)
        }
      return BudgetLimits.match + path + (match.headers + match.query).sum(\.compiledBytes)
    }
    return conditions + saturatingProduct(matches.count, action + 2 * (retry?.codes.count ?? 0))
  }
}

extension GatewayAPI.Backend {
  var compiledBytes: Int { BudgetLimits.destination + 2 * reference.name.utf8.count + filters.sum(\.compiledBytes) }
}

extension GatewayAPI.Field {
  fileprivate var compiledBytes: Int { isRegex ? name.utf8.count + patternBytes(value) : headerBytes(name, value) }
}

extension GatewayAPI.Filter {
  fileprivate var compiledBytes: Int {
    func bytes(_ hostname: String?, _ path: GatewayAPI.PathChange?) -> Int {
      switch path {
      case .full(let text), .prefix(let text): BudgetLimits.pattern + 2 * text.utf8.count + (hostname?.utf8.count ?? 0)
      case nil: hostname?.utf8.count ?? 0
      }
    }
    switch self {
    case .requestHeaders(let change), .responseHeaders(let change):
      return change.remove.compiledBytes + (change.set + change.add).sum(\.compiledBytes)
    case .redirect(let redirect): return bytes(redirect.hostname, redirect.path)
    case .rewrite(let rewrite): return bytes(rewrite.hostname, rewrite.path)
    case .mirror(let mirror): return BudgetLimits.destination + 2 * mirror.backend.name.utf8.count
    case .cors(let cors): return cors.origins.sum { $0.contains("*") ? patternBytes($0) : BudgetLimits.text + $0.utf8.count }
    case .externalAuth(let authorizer):
      switch authorizer.form {
      case .grpc(let headers): return BudgetLimits.route + headers.compiledBytes
      case .http(let path, let headers, let returned): return BudgetLimits.route + ([path] + headers + returned).compiledBytes
      }
    case .unsupported: return 0
    }
  }
}
