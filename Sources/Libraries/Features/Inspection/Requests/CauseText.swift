import Primitives
import Telemetry

/// The wording for every cause of a failed call. `explain` can fill in more of the names than `top` can.
struct CauseText {
  /// `sentence` says what happened, and `next` what to do about it.
  typealias Words = (kind: RequestCause.Kind, sentence: String, next: String)

  let result: CallResult
  let workload: String
  let service: String
  var caller: String = "the caller"
  var node: String = "the node"
  var rule: String = "its route"
  var destinationRule: String = "a DestinationRule for it"
  var host: String
  /// The following are empty where they are not known.
  var subset: String = ""
  var address: String = ""
  /// The error message from the kernel or from TLS.
  var detail: String = ""
  var took: String = ""
  var timeLimit: String = ""
  var requestLine: String = ""
  /// Why endpoints are unfit; nil if their state is not known.
  var obstacles: [String]?

  var sentence: String { words.sentence }
  var next: String { words.next }

  /// Whether the proxy observed the root cause, rather than just an application's behaviour.
  var isKnown: Bool { ![.application, .clientGone, .timeout, .cutOff, .other].contains(words.kind) }

  var status: String { result.grpcStatus.flatMap { $0 == 0 ? nil : "gRPC status \($0)" } ?? "\(result.status)" }

  /// The text between `before` and `after`, or nothing at all if the text is empty.
  private func part(_ before: String, _ text: String, _ after: String = "") -> String {
    text.isEmpty ? "" : before + text + after
  }

  var words: Words {
    if result.kind == .handshake { return handshake }
    let log = "Look at the log of the application: it may have crashed, or ended idle connections too early."
    let listens = "Does the application run, and listen there? mesh-node services shows its state."
    let wait =
      "See why \(service) takes so long, or raise `timeout` in the rule\(result.grpcStatus == nil ? "" : " or the caller's deadline")."
    return switch result.reason {
    case .application:
      (
        .application, "\(workload) has answered \(status).",
        "The mesh has passed on what the application said: look at its log\(part(" for ", requestLine))."
      )
    case .injected:
      (
        .fault, "\(rule) has answered it with an injected fault (status \(result.status)).",
        "Remove `fault` from \(rule) when the test is over."
      )
    case .heldByNode where result.flags.contains(.delayInjected):
      (.fault, "\(rule) injects a delay.", "Remove `fault` from \(rule) when the test is over.")
    case .heldByNode:
      (
        .slowUpstream, "Most of that time passed at the caller's node, before the last attempt.",
        "Look at the retries of \(rule), and at the limits of connectionPool in \(destinationRule)."
      )
    case .missingDestination where !subset.isEmpty:
      (
        .missingSubset, "\(rule) sends it to subset \(subset) of \(host), which no DestinationRule defines.",
        "Define subset \(subset) in a DestinationRule for \(host), or correct the rule."
      )
    case .missingDestination:
      (
        .missingSubset, "\(rule) sends it to \(address.isEmpty ? "a destination" : address), which the mesh does not know.",
        "If that service has stopped, start it. Otherwise correct the destination in the rule: mesh-node services lists what there is."
      )
    case .noRoute:
      (
        .noRoute, "Nothing in the mesh answers for the host \(host).",
        "Is the name right? mesh-node services lists services; a gateway also needs a VirtualService or HTTPRoute for the host."
      )
    case .noEndpoint where obstacles == nil:
      (
        .noEndpoint, "No endpoint of \(part("subset ", subset, " of "))\(service) that the route selects could take it.",
        "mesh-node services shows the state of its endpoints."
      )
    case .noEndpoint where obstacles == []:
      (
        .noEndpoint,
        "No workload stands behind \(part("subset ", subset, " of "))\(service)\(requestLine.isEmpty ? " for \(rule)" : "").",
        "Start one (mesh-node run), or compare the labels of the workloads with those that the Service and the subset select."
      )
    case .noEndpoint:
      (
        .noEndpoint,
        "No endpoint of \(part("subset ", subset, " of "))\(service) can take it: \((obstacles ?? []).joined(separator: "; ")).",
        "The output of mesh-node run says why a workload is unhealthy; one that was ejected comes back by itself."
      )
    case .overflow:
      (
        .circuitOpen,
        "The circuit breaker of \(service) is open: as many requests or connections are under way as connectionPool allows.",
        "See whether \(service) answers more slowly than it is asked; if it keeps up, it needs higher limits in \(destinationRule)."
      )
    case .timeout: (.timeout, "\(workload) did not answer within the time limit\(part(" of ", timeLimit)) (\(rule)).", wait)
    case .stalled: (.timeout, "\(workload) began to answer, but did not finish in time.", wait)
    case .callerLeft, .unfinishedUpload:
      (
        .clientGone,
        "The client gave up\(part(" after ", took, ",")) before \(requestLine.isEmpty ? service : workload) had answered.",
        "Look at the time limit of \(caller), and at why \(service) takes so long."
      )
    case .dns:
      (
        .unknownName, "The name \(host) has no address.",
        "Correct the host, its DNS record, or the name servers of this machine (/etc/resolv.conf)."
      )
    case .overload where (1..<500).contains(result.status):
      (
        .overloaded, "The node was short of memory, connections or open files, and ended this call to make room.",
        "See why the call stood still. The node's log names the limit that was reached."
      )
    case .overload:
      (
        .overloaded, "There was no memory, connection or open file left for it on \(node).",
        "The node's log names the limit that was reached."
      )
    case .noLocalPort:
      (
        .overloaded, "There was no free local port for a connection on \(node).",
        "Widen net.ipv4.ip_local_port_range there, or find what holds the ports with ss -s."
      )
    case .connect: unreached("no connection came about", listens)
    case .connectionRefused: unreached("Connection refused", listens)
    case .connectTimeout:
      unreached("connection timeout", "See whether it still accepts connections, and whether a firewall drops them.")
    case .noRouteToHost: unreached("No route to host", "Check its address, and the routes and firewalls on the way.")
    case .nodeUnreachable:
      (
        .deadEndpoint, "\(workload) could not be reached, because its node takes no connection\(part(" (", detail, ")")).",
        "mesh-node members shows that node's state, and mesh-node check on \(node) tests the way there."
      )
    case .nodeLost:
      (
        .cutOff,
        "The connection to the node of \(requestLine.isEmpty ? service : workload) was lost before the answer was whole.",
        "mesh-node members shows the node's state. The application may have carried out the request."
      )
    case .noOwnCertificate:
      (
        .tlsMismatch, "\(caller) had no certificate yet, so it could not call \(workload).",
        "If that lasts, mesh-node status on the caller's node says why none is issued."
      )
    case .certificateExpired: tls("its certificate has expired", "Have the server's certificate renewed.")
    case .certificateForOtherName:
      tls(
        "its certificate is for another name", "Correct the certificate, or `sni` and `subjectAltNames` in \(destinationRule).")
    case .certificateUntrusted:
      tls("its certificate is not trusted", "Set `caCertificates` in \(destinationRule) to who signs its certificate.")
    case .refusedByPeer: tls("it has refused the caller's certificate or settings")
    case .notTLS: tls("it does not speak TLS there")
    case .otherTLS: tls("they did not agree")
    case .invalidResponse:
      (
        .tlsMismatch, "What \(workload) answered is no HTTP\(part(" that the mesh takes (", detail, ")")).",
        "Does the port speak TLS, or another protocol? Say so: `tls` in \(destinationRule), or the name of the Service's port."
          + " If it is an old server that ends lines with a bare LF, give its workload `--legacy-http`."
      )
    case .reset where result.isOpaque: (.cutOff, "\(workload) reset the connection.", log)
    case .closed where result.isOpaque: (.cutOff, "\(workload) closed the connection without an answer.", log)
    case .closed, .reset:
      (.cutOff, "\(workload) closed the connection without an answer, as after a crash or if the port expects TLS.", log)
    case .brokenOff: (.cutOff, "\(workload) closed the connection before its answer was whole.", log)
    case .endedByNode where requestLine.isEmpty, .refusedByMesh, .idleTimeout:
      (.other, "The mesh has ended it\(part(" with ", detail)).", "mesh-node status of \(node) may say more.")
    case .endedByNode:
      (.deadEndpoint, "\(workload) had left its node.", "mesh-node services shows which workloads there are now.")
    }
  }

  private func unreached(_ reason: String, _ next: String) -> Words {
    (.deadEndpoint, "\(workload) could not be reached\(part(" at ", address)): \(detail.isEmpty ? reason : detail).", next)
  }

  private func tls(_ reason: String, _ next: String? = nil) -> Words {
    (
      .tlsMismatch, "The TLS handshake with \(workload)\(part(" at ", address)) failed: \(reason)\(part(" (", detail, ")")).",
      next
        ?? "Set `tls.mode` in \(destinationRule) to what the server speaks, and its `caCertificates` to who signs its certificate."
    )
  }

  /// Describes a failed TLS handshake. At a gateway, the peer is the client.
  private var handshake: Words {
    let sentence =
      switch result.reason {
      case .refusedByPeer: "Its clients refuse its certificate."
      case .notTLS: "Its clients speak no TLS that it accepts."
      default: "It refuses the certificates of its clients."
      }
    return (.tlsMismatch, sentence, "Compare the Gateway's hosts and `tls` with mesh-node cert list.")
  }
}
