import Admin
import Primitives

extension Command {
  static let site: Command = Command(
    "site", .operate, operands: "invite NAME | join TOKEN | dial NAME HOST:PORT | remove NAME | domain NAME",
    summary: "join this cluster and another, or a guest, into one mesh",
    discussion: """
      invite   prints a token, good once, for the cluster NAME. This site needs a node with "border": "HOST:PORT"
      join     dials the site that has made the token; @FILE reads it from a file, - from standard input. This site needs a node with
               "border": true, and opens no port
      dial     gives the new address of a site that this one has joined, after all its borders have moved
      remove   ends all calls with that site, and its invitation
      domain   gives this site's workloads a trust domain of their own while they run; policies for the former one keep working

      A site can call only the services that have a ServiceExport, as SERVICE.NAMESPACE.svc.clusterset.local.
      """,
    options: [
      .value("ttl", "TIME", "with invite: how long the token is good (default: 1h, at most 720h)"),
      .flag("guest", "with invite: for one host, which may call only where an ALLOW policy names it"),
      .value(
        "may-export", "NAMESPACE/SERVICE", "with --guest: a service of the guest that this site may call; can be repeated"),
    ]
  ) { arguments in
    let usage: UsageError = UsageError(
      "say what to do: site invite NAME, site join TOKEN, site dial NAME HOST:PORT, site remove NAME, or site domain NAME")
    guard arguments.operands.count == (arguments.operands.first == "dial" ? 3 : 2) else { throw usage }
    let (verb, operand): (String, String) = (arguments.operands[0], arguments.operands[1])
    guard verb == "invite" || !arguments.flag("guest") && arguments.value("ttl") == nil,
      arguments.flag("guest") || arguments.value("may-export") == nil
    else { throw UsageError("--ttl and --guest go with site invite, and --may-export with --guest") }
    let reply: AdminAPI.Reply
    switch verb {
    case "invite": return try invite(operand, arguments)
    case "join":
      let request: SiteJoinRequest = SiteJoinRequest(token: try TokenArgument.text(operand))
      reply = try AdminClient(arguments).call(AdminAPI.joinSite, request, timeout: .seconds(90))
    case "dial":
      let request: SiteDialRequest = SiteDialRequest(name: operand, address: arguments.operands[2])
      reply = try AdminClient(arguments).call(AdminAPI.dialSite, request, timeout: .seconds(90))
    case "remove":
      reply = try AdminClient(arguments).call(AdminAPI.removeSite, NameRequest(name: operand), timeout: .seconds(30))
    case "domain":
      reply = try AdminClient(arguments).call(AdminAPI.renameDomain, NameRequest(name: operand), timeout: .seconds(300))
    default: throw usage
    }
    try show(reply, as: arguments.format) { [$0["message"] ?? "done"] }
    return .done
  }

  private static func invite(_ name: String, _ arguments: Arguments) throws -> ExitStatus {
    let isGuest: Bool = arguments.flag("guest")
    let request: SiteInvitation = SiteInvitation(
      name: name, ttlSeconds: UInt64(max(0, try arguments.duration("ttl", default: .seconds(3600)).inSeconds)),
      guestExports: isGuest ? arguments.allValues("may-export") : nil)
    try show(AdminClient(arguments).call(AdminAPI.inviteSite, request, timeout: .seconds(60)), as: arguments.format) { reply in
      [
        reply.token, "",
        "Good once, until \(reply.expires). On \(isGuest ? "the guest's host" : "a node of \(name)"), with the token in a file:",
      ]
        + (isGuest
          ? ["  sudo mesh-node join @FILE", "or, without the package:", "  mesh-node start --token @FILE"]
          : ["  mesh-node site join @FILE"])
    }
    return .done
  }

  static let sites: Command = Command(
    "sites", .inspect, summary: "list other sites: state, round trip, age of their news, services in and out"
  ) { arguments in
    try show(AdminClient(arguments).call(AdminAPI.sites), as: arguments.format, table: siteLines)
    return .done
  }
}

func siteLines(_ info: SitesInfo) -> [String] {
  let borders: [String] = info.borders.map { "\($0.node) (\($0.isLive ? $0.address ?? "dials" : "down"))" }
  var sites: Table = Table("SITE", "KIND", "TRUST DOMAIN", "STATE", "ROUND TRIP", "NEWS", "VIA", states: [3])
  var services: Table = Table("SERVICE", "EXPORTED BY", "HEALTHY")
  for service in info.exports { services.row(service.name, "this site", "\(service.healthy)/\(service.workloads)") }
  for site in info.sites {
    sites.row(
      site.name, site.relation, site.trustDomain ?? "-", site.state, site.roundTripMilliseconds.map { "\($0) ms" } ?? "-",
      site.newsAgeSeconds.map { site.via.isEmpty ? "\(age($0)) old" : "current" } ?? "-",
      site.via.isEmpty ? "-" : site.via.joined(separator: ","))
    for service in site.imports { services.row(service.name, site.name, "\(service.healthy)/\(service.workloads)") }
  }
  let parts: [[String]] = [
    [
      "This site is \(info.site), trust domain \(info.trustDomain). Borders: \(borders.isEmpty ? "none" : borders.joined(separator: ", "))"
    ],
    sites.isEmpty ? ["No other sites. Invite one with: mesh-node site invite NAME"] : sites.lines,
    services.isEmpty ? [] : services.lines,
    info.problems.map { "warning: \(Terminal.clean($0))" },
  ]
  return Array(parts.filter { !$0.isEmpty }.joined(separator: [""]))
}
