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
          "Follow the message. To bring back a node that `node forget` has removed, run `mesh-node token create` on a "
          + "control node, and then `mesh-node start --token` on the removed node's host."
      )
    case .noQuorum:
      Entry(
        .error,
        "No leader is in contact with a majority of the voters, so the cluster accepts no changes. The nodes still "
          + "route traffic.",
        advice:
          "Start the missing voters, or repair what the message names. If the voters are lost for good, [recover from "
          + "quorum loss](../operations.md#recover-from-quorum-loss).",
        remedy: "start the missing voters; if they are lost for good: mesh-node cluster recover-quorum")
    case .nodeDown:
      Entry(
        .warning, "A node is dead, stopped, or does not answer.",
        advice: "Start it. If it is gone for good, run `mesh-node node forget NODE`.")
    case .nodeRefused:
      Entry(
        .error,
        "A node is running, but the other nodes refuse it. Either the node is a clone of another node or a removed voter, or "
          + "its secret, CA, clock or version is wrong.",
        advice: "Follow the message. See [copies and snapshots](../operations.md#copies-and-snapshots).")
    case .nodeLagging:
      Entry(
        .error,
        "A node runs, but either it does not answer the leader, or it stays at an earlier revision of the "
          + "configuration. That node may still enforce old policies.",
        advice: "Run `mesh-node check` on that node's host. The command tests the ports and the MTU.")
    case .historyLost:
      Entry(
        .error,
        "A node had stored changes that the cluster no longer has, because the cluster was recovered from quorum loss, "
          + "or a disk was rolled back.",
        advice:
          "The message names a folder that records the lost changes. Apply the changes that you still want, and then "
          + "remove the folder."
      )
    case .singleVoter:
      Entry(
        .warning, "The cluster has several nodes but only one voter. While that voter is down, the cluster accepts no changes.",
        advice:
          "Add a third control node or, if a control node is drained, run `mesh-node node undrain`. To accept the risk, "
          + "set `voters` to 1."
      )
    case .nodeUnreachable:
      Entry(
        .error, "Other nodes cannot connect to the mesh port of a node.",
        advice:
          "Open TCP 15008 to that node. If it is behind NAT, give it a routable address or make it [a "
          + "guest](../tasks/sites.md#a-guest)."
      )
    case .networkFailing:
      Entry(
        .error, "Calls are lost or delayed between two nodes.",
        advice:
          "Run `mesh-node check` on the calling node. Also look at firewalls, connection tracking and the network's load.")
    case .gossipFailure:
      Entry(
        .warning, "A node gets no answer to its gossip messages, or two nodes have different lists of running workloads.",
        advice: "Open UDP 15010 in both directions. While the port is blocked, nodes take longer to detect failures.")
    case .clockSkew:
      Entry(
        .warning, "The clock of a host differs from the others, so certificates may be refused.",
        advice: "Let all hosts follow one time server.")
    case .diskFailure:
      Entry(
        .error,
        "The disk of the Raft log stalls or has failed, or the node cannot read an entry of that log. If the disk is "
          + "only slow, the level is warning.",
        advice: "See [disk faults](../operations.md#disk-faults).")
    case .diskFull:
      Entry(
        .error, "The node cannot store changes.", advice: "Free up space in the data directory. The node recovers by itself.",
        remedy: "free space in the data directory")
    case .hostSetup:
      Entry(
        .warning, "The host's limit on open files is too low, a library is missing, or the node cannot access a directory.",
        advice: "Follow the message, and restart the node after raising a limit.")
    case .outOfFiles:
      Entry(
        .error,
        "The node refuses or ends calls at its limit of open files, `connections` or `connectionsPerSource`, and names "
          + "the service that holds the most. While no descriptor can be freed for a client, the node is also not ready.",
        advice:
          "See whether that service or its clients hang. Otherwise raise the limit that the message names. For open files, "
          + "that is `LimitNOFILE` in the node's systemd unit, or `prlimit --pid PID --nofile=N` without a restart.",
        remedy: "raise the limit: LimitNOFILE in the unit of systemd, or prlimit for the running node")
    case .shortOfMemory:
      Entry(
        .error,
        "The node is near its memory limit, and resets stalled streams or refuses calls. It names the service that "
          + "holds the most. If the node is near the limit but does not yet reset streams or refuse calls, the level is warning.",
        advice:
          "Raise `memoryMegabytes` or the limit of the control group, or find the clients that do not read the data "
          + "sent to them.",
        remedy: "raise limits.memoryMegabytes or the control group's limit, or find the clients that do not read")
    case .proxyStalled:
      Entry(
        .notReady, "A proxy thread has not answered for 4 s.",
        advice: "Look for a hung disk or a lack of CPU. If the stall lasts, kill the node and start it again.",
        remedy: "if it lasts, kill the node and start it again")
    case .portInUse:
      Entry(
        .notReady, "The node cannot open a port. If only a single workload needs that port, the node stays ready.",
        advice:
          "Run `ss -tulpn` to find the program that uses the port, and stop that program. The node keeps trying to open "
          + "the port.",
        remedy: "stop the program that has the port (ss -tulpn)")
    case .compilerFailure:
      Entry(
        .notReady,
        "The node has crashed, or is stuck compiling a configuration change. It may be running without some objects "
          + "of the configuration.",
        advice:
          "Change or delete the named object, or roll back. See [the safe start](../reliability.md#crashes-and-the-safe-start)."
      )
    case .firstConfiguration:
      Entry(
        .warning,
        "A new cluster cannot apply its first configuration, which is in the files that the cluster file lists under `config`.",
        advice: "Copy those files to the host or correct them, or run `mesh-node apply -f PATH`.")
    case .credentialsMissing:
      Entry(
        .warning,
        "The node lacks one of three things: the join secret, a node grant, or the key that decrypts the stored "
          + "Secrets.",
        advice: "Follow the message. To replace a lost join secret, run `mesh-node cluster rotate-join-secret`.")
    case .certificateInvalid:
      Entry(
        .error, "A certificate has expired, is not valid yet, or is missing.",
        advice:
          "If the certificate is a gateway's, replace it. The nodes renew their own certificates as soon as the cluster "
          + "has a quorum."
      )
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
        .error,
        "The JWKS of a RequestAuthentication cannot be fetched. If the node has no earlier copy of that JWKS, it "
          + "refuses all tokens.",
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
        .error, "A SecurityPolicy cannot log users in.",
        advice: "Correct the policy or its Secret, or repair the identity provider.",
        remedy: "correct the policy or its Secret, or repair its provider")
    case .openGuard:
      Entry(
        .error, "An object is meant to restrict access, but fails to do so.",
        advice: "Follow the message. See [gaps in access controls](../reference/access-control.md#guards-with-gaps).")
    case .gatewayConflict:
      Entry(
        .error, "A listener of a Gateway is not served, because it conflicts with another listener over a port or host name.",
        advice: "Give one of the two listeners another port or host name.", remedy: "change or delete one of the two")
    case .gatewayClosed:
      Entry(
        .warning,
        "No running node opens the ports of a Gateway object, or a route cannot attach to the Gateway that it names. "
          + "The level is error if the nodes that used to open those ports are dead.",
        advice: "Start a node that runs a gateway selected by the Gateway object, or correct what `mesh-node analyze` reports.")
    case .gatewayUnreachable:
      Entry(
        .warning, "A gateway that was busy no longer gets any requests, and a test connection to its port fails.",
        advice: "Open the port in the host's firewall.", remedy: "open the port in the firewall")
    case .movingAddress:
      Entry(
        .warning, "A gateway VIP is not assigned to any node, or the node that has the VIP reports a fault.",
        advice: "Run `mesh-node check` on the nodes that run the VIP's gateway.",
        remedy: "see mesh-node gateway list and mesh-node check")
    case .floatingAddress:
      Entry(
        .warning, "Several hosts have the same floating address at once, or one host has too many floating addresses.",
        advice:
          "If several hosts have the address, find out why their instances of keepalived or Pacemaker cannot reach each "
          + "other. Meanwhile, calls go to the host that acquired the address last.",
        remedy: "remove it from the host that should not have it")
    case .strangerOnPort:
      Entry(
        .error,
        "Another user's program listens on [a workload's port](workloads.md#who-may-listen), so the workload gets no calls. Or "
          + "an attached systemd unit is stopped, and a program outside the mesh listens on its port.",
        advice:
          "`sudo ss -tlpn` names the program. Stop it, and start the application. If that program is the application, give "
          + "`run` or `attach` its user with `--allow-user`. To leave a unit's port to that program, run "
          + "`mesh-node detach UNIT`.",
        remedy: "stop that program and start the unit, or detach the unit")
    case .maintenance:
      Entry(
        .warning, "A host is [in maintenance](../operations.md#take-a-host-down).",
        advice: "When the work is done, run `mesh-node node maintenance end` on that host.",
        remedy: "when the work is done, run there: mesh-node node maintenance end")
    case .attachedContainer:
      Entry(
        .error,
        "An attached container is not captured, would be open without its node, or could not be exposed under the host name that its label asks for.",
        advice: "Follow the message. `journalctl -u 'mesh-container@*'` has the details.")
    case .captureBlocked:
      Entry(
        .error, "A firewall stops the connections that capture redirects to the node, so calls and DNS queries fail.",
        advice: "Let the firewall accept outgoing connections to 127.0.0.1. With firewalld, set `StrictForwardPorts=no`.")
    case .clientAddress:
      Entry(
        .warning,
        "The node normally connects to an application with the caller's IP address as the source. A firewall drops "
          + "those connections, so the node uses a reserved source address instead.",
        advice:
          "Calls still work. If an application needs to see its callers' addresses, make the firewall accept all "
          + "packets on the interface `lo` before its other rules apply.",
        remedy: "if an application relies on its callers' addresses, let the firewall accept all packets of lo first")
    case .openPort:
      Entry(
        .warning,
        "A workload listens on a port that is not captured. The workload was started by `run`, or attached by an "
          + "earlier version of mesh-node. At the level error, other hosts reach a port that a policy restricts, because the node "
          + "cannot load packet rules. At the level info, no ALLOW policy "
          + "protects the attached workloads that the message names.",
        advice:
          "Attach the unit or container again, which captures all of its ports. If `run` starts the workload, add a "
          + "`--port` for that port. At the level info, name the workload's callers with `policy allow`.",
        remedy: "attach it again, which captures all of its ports; with run, add a --port")
    case .replacedProcess:
      Entry(
        .warning,
        "An old process from before a reload still carries connections, but can no longer follow changes of the policies.",
        advice:
          "The old process exits by itself within 15 minutes, which cuts its connections. Before then, restart its "
          + "clients at a time that suits you, or end the process with `kill`.",
        remedy: "restart its clients before then, or end it now with kill")
    case .siteLink:
      Entry(
        .warning, "Another site refuses this site or does not answer, or a border node is faulty.",
        advice: "Start the border nodes of both sites, and open their ports. `mesh-node site list` shows each site.",
        remedy: "check the borders of both sites; see mesh-node site list")
    case .telemetryExport:
      Entry(
        .warning, "A receiver of traces, logs or metrics accepts no data.",
        advice: "Start the receiver, or correct its extension provider.",
        remedy: "start the receiver, or correct its provider in the mesh's settings")
    case .auditLog:
      Entry(
        .warning, "The audit log is full or cannot be written.", advice: "Rotate the file, or free space on its disk.",
        remedy: "rotate the file, or free its disk")
    case .logOutput:
      Entry(
        .warning, "The node's log or an access log is blocked, or loses lines. Traffic goes on.",
        advice: "Look at the terminal, the reading program or the disk that the message names.",
        remedy: "look at its terminal, its reader or its disk")
    case .addressesExhausted:
      Entry(
        .error, "All virtual addresses are in use, so the names of new services do not resolve.",
        advice:
          "Delete ServiceEntries. Or run `mesh-node services absent` to list the service names that have no workloads, "
          + "and remove those names with `services forget`."
      )
    case .noEndpoint:
      Entry(
        .error, "A service has no healthy endpoint.",
        advice: "Start a workload of that service. `mesh-node describe service NAME` says why a health check fails.")
    case .replicaUnhealthy:
      Entry(
        .warning,
        "A replica has crashed, or some replicas are failing their health checks or have failed them twice in two "
          + "minutes. Failed health checks are reported only for a service that is receiving calls.",
        advice: "`mesh-node describe service NAME` says why.")
    case .workloadStopped:
      Entry(
        .error, "A workload has stopped, and other workloads still call its IP address.",
        advice:
          "Start the workload again. Even if the calls are refused for lack of mutual TLS, changing the mutual TLS mode "
          + "does not help.",
        remedy: "start it again")
    case .missingDestination:
      Entry(
        .error, "A route leads to a host name or subset that is not defined.",
        advice: "Add the Service, ServiceEntry or subset, or correct the route.", remedy: "define it, or correct the route")
    case .endpointEjected:
      Entry(
        .warning, "Outlier detection has ejected an endpoint, so the endpoint gets no requests.",
        advice: "Repair the workload. It gets requests again after the ejection time.", remedy: "repair that workload")
    case .serviceFailing:
      Entry(
        .error,
        "Calls to a service [fail, or succeed less often than before](../reference/diagnosis.md). The problem may affect "
          + "only one replica, version or path. While retries hide the failures from the callers, the level is warning.",
        advice: "Follow the message. `mesh-node explain --latest SERVICE` lists the latest failed requests.")
    case .serviceSlow:
      Entry(
        .warning, "Requests to a service take [far longer than before](../reference/diagnosis.md), or get no response.",
        advice: "Find the slow requests with `mesh-node tap`, and pass their ids to `explain`.")
    case .callsRefused:
      Entry(
        .error,
        "The mesh refuses calls, because of a policy, a limit or a missing route. If a rate limit is the cause, the "
          + "level is warning. When a gateway refuses outside clients, the refusals are reported only if there is another "
          + "sign of trouble, such as a fall in the gateway's successful requests.",
        advice: "If the calls are wanted, change what the message names.")
    case .starting:
      Entry(.notReady, "The node is starting, or waits for the other voters.", advice: "Wait, or start the named nodes.")
    case .stopping: Entry(.notReady, "The node is stopping.", advice: "Nothing.")
    case .draining: Entry(.info, "A node is drained.", advice: "Run `mesh-node node undrain` when it should serve again.")
    case .loading:
      Entry(
        .info, "A workload has not been healthy yet, or a plug-in's WebAssembly module is being loaded.",
        advice: "Wait, or correct the health check.")
    case .busy:
      Entry(
        .info, "Nodes take longer to detect failures, because they are short of CPU or their gossip probes go unanswered.",
        advice: "Give the hosts more CPU.")
    case .trial:
      Entry(
        .info, "A configuration change is on trial: it is being tried out before it becomes permanent.",
        advice: "Wait until the trial accepts or rejects the change.")
    case .release: Entry(.info, "A canary release is under way or has failed.", advice: "See `mesh-node rollout status`.")
    case .configuration:
      Entry(
        .info,
        "A part of the configuration has no effect.",
        advice: "See `mesh-node analyze`.")
    case .settings:
      Entry(
        .info, "A node's cluster file differs from the settings that are in force.",
        advice: "Follow the message.")
    case .migratedPermission:
      Entry(
        .info, "An upgrade has kept a permission that a new cluster does not have.",
        advice: "See [migrated permissions](../upgrading.md#migrated-permissions).")
    case .missingPrivileges:
      Entry(
        .info, "The node lacks the Linux capabilities that it needs to hold a gateway VIP.", advice: "See `mesh-node check`.")
    case .other:
      Entry(
        .warning, "A node that runs another version of mesh-node has reported a problem that has no known code.",
        advice: "Follow the message.")
    }
  }
}
