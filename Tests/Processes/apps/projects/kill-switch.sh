#!/bin/sh
iptables-nft-restore <<END
*filter
:INPUT DROP
:OUTPUT DROP
-A INPUT -i lo -j ACCEPT
-A INPUT -m conntrack --ctstate ESTABLISHED,RELATED -j ACCEPT
-A INPUT -i eth0 -s 203.0.113.128/28 -j ACCEPT
-A OUTPUT -o lo -j ACCEPT
-A OUTPUT -m conntrack --ctstate ESTABLISHED,RELATED -j ACCEPT
-A OUTPUT -o eth0 -d 203.0.113.128/28 -j ACCEPT
-A OUTPUT -o eth0 -d 192.0.2.13 -p tcp --dport 1194 -j ACCEPT
COMMIT
END
exec python3 /app/peer.py serve
