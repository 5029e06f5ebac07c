extension Problem.Code {
  package struct Entry {
    /// The default severity.
    package let severity: Problem.Severity
    /// For the troubleshooting page, in Markdown.
    package let meaning: String
    package let advice: String
    /// The remedy appended to this code's messages. Nil if they already say what to do.
    package let remedy: String?

    fileprivate init(_ severity: Problem.Severity, _ meaning: String, advice: String, remedy: String? = nil) {
      self.severity = severity
      self.meaning = meaning
      self.advice = advice
      self.remedy = remedy
    }
  }

  package var entry: Entry {
    switch self {
    case .notAMember:
      Entry(
        .notReady, "The cluster refuses this node, or the node has formed a separate cluster.",
        advice:
          "Follow the message. A node that was forgotten comes back with `mesh-node token create` and `mesh-node start --token`."
      )
    case .noQuorum:
      Entry(
        .error, "No leader reaches a majority of the voters, so nothing can be changed. Routing goes on.",
        advice:
          "Start the missing voters, or repair what the message names. If they are lost for good, [recover from quorum loss](../operations.md#recover-from-quorum-loss).",
        remedy: "start the missing voters; if they are lost for good: mesh-node cluster recover-quorum")
    case .nodeDown:
      Entry(
        .warning, "A node is dead, stopped, or does not answer.",
        advice: "Start it. If it is gone for good, run `mesh-node node forget NODE`.")
    case .nodeRefused:
      Entry(
        .error, "A node runs and is refused: it is a clone or a former voter, or has a wrong secret, CA, clock or version.",
        advice: "Follow the message. See [copies and snapshots](../operations.md#copies-and-snapshots).")
    case .nodeLagging:
      Entry(
        .error, "A node runs, but does not answer the leader or stays at an earlier revision. It may serve old policies.",
        advice: "Run `mesh-node check` there, which tests the ports and the MTU.")
    case .historyLost:
      Entry(
        .error, "A node had changes that the cluster has lost, after a recovery or a rolled-back disk.",
        advice: "Apply what is still wanted from the named folder, and then remove the folder.")
    case .singleVoter:
      Entry(
        .warning, "Several nodes depend on one voter.",
        advice: "Add a third control node, or end the drain. To accept the risk, set `voters` to 1.")
    case .nodeUnreachable:
      Entry(
        .error, "Other nodes cannot connect to the mesh port of a node.",
        advice:
          "Open TCP 15008 to that node. If it is behind NAT, give it a routable address or make it [a guest](../tasks/sites.md#a-guest)."
      )
    case .networkFailing:
      Entry(
        .error, "Calls are lost or delayed between two nodes.",
        advice:
          "Run `mesh-node check` on the calling node. Also look at firewalls, connection tracking and the network's load.")
    case .gossipFailure:
      Entry(
        .warning, "Gossip gets no answer, or the registries of two nodes differ.",
        advice: "Open UDP 15010 in both directions. Until then, nodes detect failures later.")
    case .clockSkew:
      Entry(
        .warning, "The clock of a host differs from the others, so certificates may be refused.",
        advice: "Let all hosts follow one time server.")
    case .diskFailure:
      Entry(
        .error, "The disk of the Raft log stalls or has failed, or the node cannot read an entry. A slow disk is a warning.",
        advice: "See [disk faults](../operations.md#disk-faults).")
    case .diskFull:
      Entry(
        .error, "The node cannot store changes.", advice: "Free space in the data directory. The node recovers by itself.",
        remedy: "free space in the data directory")
    case .hostSetup:
      Entry(
        .warning, "The host lacks something: open files, a library, or access to a directory.",
        advice: "Follow the message, and restart the node after raising a limit.")
    case .outOfFiles:
      Entry(
        .error, "The node refuses connections for lack of file descriptors. It is not ready while none is left for a client.",
        advice: "Raise `LimitNOFILE` in the unit. A running node follows `prlimit --pid PID --nofile=N`.",
        remedy: "raise the limit: LimitNOFILE in the unit of systemd, or prlimit for the running node")
    case .shortOfMemory:
      Entry(
        .error,
        "The node is near its limit of memory, and resets stalled streams or refuses calls. Until it does, this is a warning.",
        advice: "Raise `memoryMegabytes` or the limit of the control group, or find the clients that do not read.",
        remedy: "raise limits.memoryMegabytes or the control group's limit, or find the clients that do not read")
    case .proxyStalled:
      Entry(
        .notReady, "A proxy thread has not answered for 4 s.",
        advice: "Look for a hung disk or a lack of CPU. If it lasts, kill the node and start it again.",
        remedy: "if it lasts, kill the node and start it again")
    case .portInUse:
      Entry(
        .notReady, "A listener cannot be opened. The port of a single workload leaves the node ready.",
        advice: "Find the program that has the port with `ss -tulpn`, and stop it. The node keeps retrying.",
        remedy: "stop the program that has the port (ss -tulpn)")
    case .compilerFailure:
      Entry(
        .notReady, "The node has crashed or is stuck on a change, and may be leaving objects out.",
        advice:
          "Change or delete the named object, or roll back. See [the safe start](../reliability.md#crashes-and-the-safe-start)."
      )
    case .firstConfiguration:
      Entry(
        .warning, "The `config` of the cluster file cannot be applied to a new cluster.",
        advice: "Copy or correct the files, or run `mesh-node apply -f PATH`.")
    case .credentialsMissing:
      Entry(
        .warning, "The node lacks the join secret, the key of the Secrets, or a node grant.",
        advice: "Follow the message. A lost join secret is replaced by `mesh-node cluster rotate-join-secret`.")
    case .certificateInvalid:
      Entry(
        .error, "A certificate has expired, is not valid yet, or is missing.",
        advice: "Replace a gateway's certificate. The nodes renew their own once they have a quorum.")
    case .certificateExpiring: Entry(.warning, "A certificate expires soon.", advice: "Replace it as the message says.")
    case .certificateOrder:
      Entry(
        .error, "An ACME certificate is not issued or not renewed.",
        advice: "Read the CA's answer in `mesh-node cert list --acme`, and correct the issuer, the DNS or the gateway.",
        remedy: "correct the issuer or its server; see mesh-node cert list --acme")
    case .tlsFiles:
      Entry(
        .error, "A certificate, key or CA file that an object names cannot be used.",
        advice: "Put the file on every host that needs it. The node reads it again by itself.",
        remedy: "put a readable certificate and key there, or correct the path")
    case .keySetFetch:
      Entry(
        .error, "The JWKS of a RequestAuthentication cannot be fetched. Without an earlier copy, all tokens are refused.",
        advice: "Correct the `jwksUri`, or repair its server.", remedy: "correct the jwksUri, or repair its server")
    case .spiffeBundleFetch:
      Entry(
        .error, "The bundle of a federated trust domain cannot be fetched.",
        advice: "Correct the `spiffeBundleUrl`, or repair its server.",
        remedy: "correct the spiffeBundleUrl, or repair its server")
    case .moduleLoad:
      Entry(
        .error, "The module of a WebAssembly plug-in cannot be loaded.",
        advice: "Correct the plug-in's `url` or checksum, or repair its server.",
        remedy: "correct the url of the plug-in, or repair its server")
    case .filterFailure:
      Entry(
        .error, "A script or plug-in fails.", advice: "Correct or delete the named object.",
        remedy: "correct or delete that object")
    case .loginFailure:
      Entry(
        .error, "A SecurityPolicy cannot log users in.", advice: "Correct the policy or its Secret, or repair the provider.",
        remedy: "correct the policy or its Secret, or repair its provider")
    case .openGuard:
      Entry(
        .error, "An object that is meant to restrict access does not.",
        advice: "Follow the message. See [gaps in access controls](../reference/access-control.md#guards-with-gaps).")
    case .gatewayConflict:
      Entry(
        .error, "A listener of a Gateway is left out, because another one has its port or host name.",
        advice: "Give one of them another port or host name.", remedy: "change or delete one of the two")
    case .gatewayClosed:
      Entry(
        .warning,
        "No running gateway serves a Gateway, or no Gateway takes a route that names one. It is an error when the nodes that served it are dead.",
        advice: "Start a node with that gateway, or correct what `mesh-node analyze` reports.")
    case .gatewayUnreachable:
      Entry(
        .warning, "The requests to a busy gateway have ceased, and its port takes no connection.",
        advice: "Open the port in the host's firewall.", remedy: "open the port in the firewall")
    case .movingAddress:
      Entry(
        .warning, "No node holds a gateway VIP, or its holder reports a fault.",
        advice: "Run `mesh-node check` on the nodes with that gateway.",
        remedy: "see mesh-node gateway list and mesh-node check")
    case .floatingAddress:
      Entry(
        .warning, "Several hosts have a floating address at once, or one has too many.",
        advice: "See why keepalived or Pacemaker on those hosts do not hear each other. Calls go to the host that got it last.",
        remedy: "remove it from the host that should not have it")
    case .strangerOnPort:
      Entry(
        .error, "An attached unit is stopped, and a program outside the mesh listens on its port.",
        advice:
          "`sudo mesh-node check` names the program. Stop it and start the unit. To keep it, run `mesh-node detach UNIT`.",
        remedy: "stop that program and start the unit, or detach the unit")
    case .maintenance:
      Entry(
        .warning, "A host is [in maintenance](../operations.md#take-a-host-down).",
        advice: "When the work is done, run `mesh-node node maintenance end` on that host.",
        remedy: "when the work is done, run there: mesh-node node maintenance end")
    case .attachedContainer:
      Entry(
        .error, "An attached container is not captured, or the host name in its label is not exposed.",
        advice: "Follow the message. `journalctl -u 'mesh-container@*'` has the details.")
    case .captureBlocked:
      Entry(
        .error, "A firewall stops the connections that capture redirects to the node, so calls and DNS queries fail.",
        advice: "Let the firewall accept outgoing connections to 127.0.0.1. With firewalld, set `StrictForwardPorts=no`.")
    case .clientAddress:
      Entry(
        .warning,
        "A firewall drops the connections that the node makes from a caller's address, so it makes them from a reserved one.",
        advice:
          "Calls work. If an application relies on its callers' addresses, let the firewall accept all packets of `lo` first.",
        remedy: "if an application relies on its callers' addresses, let the firewall accept all packets of lo first")
    case .openPort:
      Entry(
        .warning,
        "A workload of `run`, or one that an earlier version has attached, listens on a port that is not captured. "
          + "As a note, it names a namespace in which no ALLOW policy protects an attached workload.",
        advice: "Attach the unit or container again, which captures all of its ports. With `run`, add a `--port`.",
        remedy: "attach it again, which captures all of its ports; with run, add a --port")
    case .replacedProcess:
      Entry(
        .warning, "A process from before a reload has connections, and does not learn of changed policies.",
        advice:
          "It ends by itself within 15 minutes, and cuts its connections. Restart its clients at a time of your choice, or end it with `kill`.",
        remedy: "restart its clients before then, or end it now with kill")
    case .siteLink:
      Entry(
        .warning, "Another site is silent or refuses this one, or a border node is faulty.",
        advice: "Start the border nodes of both sites, and open their ports. `mesh-node site list` shows each site.",
        remedy: "check the borders of both sites; see mesh-node site list")
    case .telemetryExport:
      Entry(
        .warning, "A receiver of traces, logs or metrics accepts no data.",
        advice: "Start the receiver, or correct its extension provider.",
        remedy: "start the receiver, or correct its provider in the mesh's settings")
    case .auditLog:
      Entry(
        .warning, "The audit log is full or cannot be written.", advice: "Rotate the file, or free its disk.",
        remedy: "rotate the file, or free its disk")
    case .logOutput:
      Entry(
        .warning, "The node's log or an access log is blocked, or loses lines. Traffic goes on.",
        advice: "Look at the terminal, the reading program or the disk that the message names.",
        remedy: "look at its terminal, its reader or its disk")
    case .addressesExhausted:
      Entry(
        .error, "All virtual addresses are in use, so the names of new services do not resolve.",
        advice: "Delete ServiceEntries, or names that `mesh-node services absent` lists.")
    case .noEndpoint:
      Entry(
        .error, "A service has no healthy endpoint.",
        advice: "Start a workload of it. `mesh-node describe service NAME` says why a health check fails.")
    case .replicaUnhealthy:
      Entry(
        .warning,
        "A replica has crashed. Or some replicas of a service that is called fail their health checks, or have done so twice in two minutes.",
        advice: "`mesh-node describe service NAME` says why.")
    case .workloadStopped:
      Entry(
        .error, "A workload has stopped, and others still call its address.",
        advice: "Start it again. Changing mutual TLS does not help.", remedy: "start it again")
    case .missingDestination:
      Entry(
        .error, "A route leads to a host name or subset that is not defined.",
        advice: "Add the Service, ServiceEntry or subset, or correct the route.", remedy: "define it, or correct the route")
    case .endpointEjected:
      Entry(
        .warning, "Outlier detection keeps requests from an endpoint.",
        advice: "Repair the workload. It gets requests again after the ejection time.", remedy: "repair that workload")
    case .serviceFailing:
      Entry(
        .error,
        "Calls to a service or a part of it [fail, or succeed less often than before](../reference/diagnosis.md). It is a warning while retries hide that.",
        advice: "Follow the message. `mesh-node explain --latest SERVICE` lists the latest failed requests.")
    case .serviceSlow:
      Entry(
        .warning, "Requests to a service take [far longer than before](../reference/diagnosis.md), or get no response.",
        advice: "Find the slow requests with `mesh-node tap`, and pass their ids to `explain`.")
    case .callsRefused:
      Entry(
        .error,
        "The mesh refuses calls, because of a policy, a limit or a missing route. For rate limits it is a warning. Clients of a gateway count only if its successes fall.",
        advice: "If the calls are wanted, change what the message names.")
    case .starting:
      Entry(.notReady, "The node is starting, or waits for the other voters.", advice: "Wait, or start the named nodes.")
    case .stopping: Entry(.notReady, "The node is stopping.", advice: "Nothing.")
    case .draining: Entry(.info, "A node is drained.", advice: "Run `mesh-node node undrain` when it should serve again.")
    case .loading:
      Entry(
        .info, "A workload has not been healthy yet, or a module is being loaded.", advice: "Wait, or correct the health check."
      )
    case .busy:
      Entry(.info, "Nodes are short of CPU, or lose probes, and detect failures later.", advice: "Give the hosts more CPU.")
    case .trial: Entry(.info, "A change is on trial.", advice: "Wait for the verdict.")
    case .release: Entry(.info, "A canary release is under way or has failed.", advice: "See `mesh-node rollout status`.")
    case .configuration:
      Entry(
        .info, "A part of the configuration has no effect, or an application can be reached past its policies.",
        advice: "See `mesh-node analyze`.")
    case .settings:
      Entry(
        .info, "The cluster file differs from what is in force.",
        advice: "Follow the message.")
    case .missingPrivileges:
      Entry(.info, "The node lacks the capabilities for a gateway VIP.", advice: "See `mesh-node check`.")
    case .other:
      Entry(.warning, "A node of another version has reported a problem without a known code.", advice: "Follow the message.")
    }
  }
}
