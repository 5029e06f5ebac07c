// Datagrams with the address of this host that they were sent to, or are sent from. Results are a count, 0 or `-errno`.
#ifndef CLINUX_DATAGRAM_H
#define CLINUX_DATAGRAM_H

#include <stddef.h>
#include <stdint.h>
#include <sys/socket.h>
#include <sys/types.h>

/// Makes `cl_receive_at` tell the local address of each datagram.
int cl_set_packet_info(int fd, int family);

/// `local` keeps the family `AF_UNSPEC` for a datagram to a broadcast or multicast address. It gets no port.
ssize_t cl_receive_at(int fd, void *bytes, size_t room, struct sockaddr_storage *sender, struct sockaddr_storage *local);

/// Sends from the address of `local`, whose port does not count.
ssize_t cl_send_from(int fd, const void *bytes, size_t count, const struct sockaddr *to, socklen_t length,
                     const struct sockaddr *local);

#endif
