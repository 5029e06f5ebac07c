import AdminProtocol
import Primitives

extension Command {
  static let site = Command(
    "site", .traffic, scope: .cluster, operands: "SUBCOMMAND",
    summary: "connect this cluster to another cluster or to a guest",
    discussion: """
      A site can call only those services of another site that have a ServiceExport. It calls them as
      SERVICE.NAMESPACE.svc.clusterset.local.
      """,
    subcommands: [
      Subcommand(
        name: "invite", scope: .cluster, operands: "NAME", summary: "create a single-use token for another cluster",
        discussion: """
          NAME is the name of the other cluster. This site needs a node with "border": "HOST:PORT" in its cluster file.
          """,
        examples: [
          "mesh-node site invite west > token",
          "mesh-node site invite anna --guest --may-export shop/draft > token",
        ], options: ["ttl", "guest", "may-export"]),
      Subcommand(
        name: "join", scope: .cluster, operands: "TOKEN", summary: "connect to the site that created a token",
        discussion: """
          Write @FILE to read the token from a file, or - to read it from standard input. This site needs a node with
          "border": true in its cluster file, and opens no port.
          """,
        examples: ["mesh-node site join @token"]),
      Subcommand(
        name: "dial", scope: .cluster, operands: "NAME HOST:PORT",
        summary: "give a new address for a site that this one has joined",
        discussion: "Use it after all border nodes of that site have changed their addresses.",
        examples: ["mesh-node site dial east east.example:15443"]),
      Subcommand(
        name: "remove", scope: .cluster, operands: "NAME", summary: "disconnect a site, or cancel its invitation",
        examples: ["mesh-node site remove west"]),
      Subcommand(
        name: "domain", scope: .cluster, operands: "NAME", summary: "change this site's trust domain",
        discussion: "The workloads keep running, and policies written for the former trust domain keep working.",
        examples: ["mesh-node site domain east.example"]),
    ],
    options: [
      .value("ttl", "TIME", "how long the token is valid (default: \(OptionDefault.tokenLifetime.asOption), at most 30d)"),
      .flag("guest", "invite a single host, which may make only the calls that an ALLOW policy permits"),
      .value(
        "may-export", "NAMESPACE/SERVICE", "with --guest: a service of the guest that this site may call; repeatable"),
    ]
  ) { arguments in
    let usage = UsageError(
      "expected site list, invite NAME, join TOKEN, dial NAME HOST:PORT, remove NAME or domain NAME")
    guard arguments.operands.count == (arguments.operands.first == "dial" ? 3 : 2) else { throw usage }
    let verb = arguments.operands[0]
    let operand = arguments.operands[1]
    guard arguments.flag("guest") || arguments.value("may-export") == nil else {
      throw UsageError("--may-export goes with --guest")
    }
    let reply: AdminAPI.Reply
    switch verb {
    case "invite": return try invite(operand, arguments)
    case "join":
      let request = SiteJoinRequest(token: try TokenArgument.text(operand))
      reply = try AdminClient(arguments).call(AdminAPI.joinSite, request, timeout: .seconds(90))
    case "dial":
      let request = SiteDialRequest(name: operand, address: arguments.operands[2])
      reply = try AdminClient(arguments).call(AdminAPI.dialSite, request, timeout: .seconds(90))
    case "remove":
      reply = try AdminClient(arguments).call(AdminAPI.removeSite, NameRequest(name: operand), timeout: .seconds(30))
    case "domain":
      reply = try AdminClient(arguments).call(AdminAPI.renameDomain, NameRequest(name: operand), timeout: .seconds(300))
    default: throw usage
    }
    return try report(reply, arguments)
  }

  private static func invite(_ name: String, _ arguments: Arguments) throws -> ExitStatus {
    let isGuest: Bool = arguments.flag("guest")
    let request = SiteInvitation(
      name: name, ttlSeconds: UInt64(max(0, (try arguments.duration("ttl") ?? OptionDefault.tokenLifetime).inSeconds)),
      guestExports: isGuest ? arguments.allValues("may-export") : nil)
    let reply = try AdminClient(arguments).call(AdminAPI.inviteSite, request, timeout: .seconds(60))
    let place = isGuest ? "the guest's host" : "a node of \(name)"
    let commands =
      isGuest
      ? ["  sudo mesh-node join @FILE", "or, without the package:", "  mesh-node start --token @FILE"]
      : ["  mesh-node site join @FILE"]
    try reply.write(
      as: arguments.format,
      advice: ["The token can be used once, until \(reply.expires). Save it in a file on \(place), and run there:"] + commands)
    return .done
  }

  static let sites = Command(
    "sites", .inspect, scope: .cluster, summary: "list the other sites that this cluster is connected to",
    discussion: """
      Shows each site's state, its round-trip time, how recent its updates are, and the services that are exported in both
      directions.
      """,
    examples: ["mesh-node site list"]
  ) { arguments in
    try show(AdminClient(arguments).call(AdminAPI.sites), as: arguments.format, table: siteLines)
    return .done
  }
}

func siteLines(_ info: SitesInfo) -> [String] {
  let borders: [String] = info.borders.map { "\($0.node) (\($0.isLive ? $0.address ?? "dials" : "down"))" }
  var sites = Table("SITE", "KIND", "TRUST DOMAIN", "STATE", "ROUND TRIP", "UPDATES", "VIA", states: [3])
  var services = Table("SERVICE", "EXPORTED BY", "HEALTHY")
  for service in info.exports { services.row(service.name, "this site", "\(service.healthy)/\(service.workloads)") }
  for site in info.sites {
    let roundTrip = site.roundTripMilliseconds.map { "\($0) ms" } ?? "-"
    let freshness = site.newsAgeSeconds.map { site.via.isEmpty ? "\(age($0)) old" : "current" } ?? "-"
    let via = site.via.isEmpty ? "-" : site.via.joined(separator: ",")
    sites.row(site.name, site.relation, site.trustDomain ?? "-", site.state, roundTrip, freshness, via)
    for service in site.imports { services.row(service.name, site.name, "\(service.healthy)/\(service.workloads)") }
  }
  let borderList = borders.isEmpty ? "none" : borders.joined(separator: ", ")
  let siteLines = sites.isEmpty ? ["No other sites. Invite one with: mesh-node site invite NAME"] : sites.lines
  let parts: [[String]] = [
    ["This site is \(info.site), trust domain \(info.trustDomain). Borders: \(borderList)"],
    siteLines,
    services.isEmpty ? [] : services.lines,
    info.problems.map { "warning: \(Terminal.clean($0))" },
  ]
  return Array(parts.filter { !$0.isEmpty }.joined(separator: [""]))
}
