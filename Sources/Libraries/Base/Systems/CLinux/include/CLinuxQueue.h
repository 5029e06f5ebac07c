// Netfilter's queues, in which packets wait for a verdict of this process. Results are 0 or `-errno`.
#ifndef CLINUX_QUEUE_H
#define CLINUX_QUEUE_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/socket.h>

/// A nonblocking socket for a queue of the calling thread's network namespace, or `-errno`.
int cl_queue_socket(void);

/// Begins to take the packets of a queue; `-EPERM` also where another socket has it. Packets pass while `length` of them wait.
int cl_queue_bind(int fd, uint16_t queue, uint32_t length);

/// The packets that wait are dropped.
void cl_queue_unbind(int fd, uint16_t queue);

/// Takes the next packet; `-EAGAIN` without one. The addresses are `AF_UNSPEC` unless a TCP header follows the IP header.
int cl_queue_receive(int fd, uint32_t *id, struct sockaddr_storage *source, struct sockaddr_storage *destination);

/// Lets a packet go on with a mark, or drops it where that is 0.
int cl_queue_verdict(int fd, uint16_t queue, uint32_t id, uint32_t mark, bool repeats);

/// Appends iptables' `NFQUEUE --queue-bypass` to a chain of an `ip` or `ip6` table, which nft(8) has no words for.
int cl_queue_add_compatible_rule(int nftables_fd, bool is_v6, const char *table, const char *chain, uint16_t queue);

#endif
