/// What the names of Debian's units and well-known ports tell about a program.
struct KnownSoftware {
  /// The unit's name without instance and suffix, or a container's name.
  private let stem: String

  init(_ program: HostSurvey.Program) {
    let suffix = program.kind == .container || program.kind == .process ? 0 : program.kind.rawValue.count + 1
    stem = String((program.alias ?? program.id).dropLast(suffix).prefix { $0 != "@" })
  }

  init(containerNamed name: String) { stem = name }

  /// Whether the name is one of the words, optionally followed by a version or more words: `tomcat10`, `redis-server`.
  private func isOne(of words: String) -> Bool {
    words.split(whereSeparator: \.isWhitespace).contains { word in
      guard stem.hasPrefix(word) else { return false }
      let continuesWord: Bool = stem.dropFirst(word.count).first?.isLetter == true
      return !continuesWord
    }
  }

  /// Software that the host needs for remote access, repair and name resolution, even while the mesh is down.
  var belongsToHost: Bool {
    isOne(
      of: """
        systemd dbus user getty serial-getty console-getty container-getty ssh sshd dropbear polkit udisks auditd rsyslog syslog
        syslog-ng networking NetworkManager ModemManager ifup dhcpcd wpa_supplicant chrony chronyd ntp ntpd ntpsec firewalld ufw
        fail2ban docker containerd podman nomad consul libvirtd lxc lxd kubelet snapd cloud unattended-upgrades packagekit nscd sssd nslcd named
        bind dnsmasq unbound avahi openvpn wg-quick strongswan tailscaled keepalived rpcbind rpc nfs iscsid multipathd cups epmd
        """)
  }

  var belongsToMesh: Bool { isOne(of: "mesh-node mesh-workload mesh-persistent mesh-withdraw mesh-container") }

  /// Software that runs user-supplied code, which may make occasional outbound calls.
  var runsJobs: Bool { isOne(of: "cron crond atd anacron php uwsgi fcgiwrap supervisor supervisord celery sidekiq") }

  /// Data stores, which make no outbound calls unless they are replicas.
  var isDataStore: Bool { isOne(of: "postgresql postgres mariadb mysql mysqld mongod mongodb") || keepsDataInMemory }

  /// Software whose clients try the next member when a connection fails, but would take a proxy's 503 as a real response.
  var isClustered: Bool {
    isOne(of: "etcd patroni consul vault nomad zookeeper elasticsearch opensearch cassandra cockroach minio clickhouse")
  }

  var keepsDataInMemory: Bool { isOne(of: "redis valkey memcached") && !stem.contains("exporter") }

  /// Proxies are ready as soon as they listen, and may forward a health probe to their backends as their own call.
  var isProxy: Bool { isOne(of: "nginx haproxy varnish envoy traefik caddy squid trafficserver stunnel") }

  var isPatroni: Bool { stem == "patroni" }

  /// `redis-server` is `redis`, and `php8.2-fpm` is `php-fpm`. A local unit's name is the operator's choice, and stays.
  func name(isPackaged: Bool) -> String {
    guard isPackaged else { return ServiceName.made(of: stem) }
    if isPatroni { return PatroniRoles.members }
    var words = stem.split(separator: "-")
    if words.count > 1, words.last == "server" { words.removeLast() }
    if let first = words.first, isOne(of: "php tomcat apache jetty exim") { words[0] = first.prefix(while: \.isLetter) }
    return ServiceName.made(of: words.joined(separator: "-"))
  }

  /// The value of `--protocol`; nil leaves the node to look at each connection's first bytes.
  func protocolName(of port: UInt16) -> String? {
    if Self.opaquePorts.contains(port) || (port == 9000 && isOne(of: "php")) { return "tcp" }
    if Self.tlsPorts.contains(port) { return "tls" }
    return (isDataStore || isClustered) && !stem.contains("exporter") ? "tcp" : nil
  }

  /// FTP, SSH, mail, DNS, LDAP, databases, message brokers, AJP, ZooKeeper, etcd and Erlang's distribution.
  private static let opaquePorts: Set<UInt16> = [
    21, 22, 25, 53, 110, 143, 389, 587, 1433, 1521, 1883, 2181, 2379, 2380, 3306, 4222, 5432, 5672, 6379, 6432, 8009, 9042,
    9092, 11_211,
    25_672,
    26_379, 27_017, 61_613, 61_616,
  ]
  private static let tlsPorts: Set<UInt16> = [443, 465, 636, 993, 995, 5671, 8443, 8883]
  /// The ports that browsers connect to.
  static let publicPorts: Set<UInt16> = [80, 443]
}
