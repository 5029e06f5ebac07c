// Networks of applications: namespaces, and sockets that pass from one process to another.
#ifndef CLINUX_NETWORK_H
#define CLINUX_NETWORK_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/socket.h>
#include <sys/types.h>

/// Begins this program anew, with the same arguments, in a network of its own that has nothing but a loopback interface. Root needs
/// nothing else; others get a user namespace in which they are who they were. That is possible only before a program has a second
/// thread. Returns `-errno` when it cannot begin anew.
int cl_restart_in_private_network(void);

/// 1: this program has not begun in a private network; 0: it has; `-errno`: it should have.
int cl_private_network_status(void);

/// A Unix socket that listens in the network from which the program comes, and its name, before which `@` stands for NUL.
int cl_private_network_door(void);
const char *cl_private_network_name(void);

/// Brings the loopback interface up with an address, and makes every other address lead to it: whatever is called can then be
/// redirected. `own` is also the source of connections of its family. Returns 0 or `-errno`.
int cl_make_all_local(const struct sockaddr *own);

/// Moves the calling thread into the network namespace behind a descriptor. Returns 0 or `-errno`.
int cl_enter_network(int namespace_fd);

/// The same, after opening the socket of `cl_private_network_door`.
int cl_join_network(int namespace_fd);

/// Adds or removes a route for a prefix through the loopback interface. In a table other than 0 (main) the prefix becomes local.
/// Returns 0, also where nothing had to change, or `-errno`.
int cl_set_loopback_route(bool present, int family, const uint8_t *prefix, uint8_t bits, uint8_t table);

/// Adds or removes the policy rule that routes packets with a mark by a table. Returns as above.
int cl_set_mark_rule(bool present, int family, uint32_t mark, uint8_t table, uint32_t priority);

/// Gives the calling thread, and the programs that it starts, a mount namespace in which `source` covers `target`.
int cl_bind_privately(const char *source, const char *target);

/// Makes a context of the system's libnftables, in the calling thread's network namespace. Returns its netlink socket, which
/// `cl_nft_close` closes; `-ENOENT` without that library; or `-errno`.
int cl_nft_open(void **context);
void cl_nft_close(void *context);

/// Runs commands of nft(8) as one transaction. `text` is their output or the error, and is valid until the next call.
bool cl_nft_run(void *context, const char *commands, const char **text);

/// Runs commands in a child process with a network namespace of its own. Returns 0; 1 when they are refused; `-ENOENT` without the
/// library; or `-errno` when there is no such namespace to be had.
int cl_nft_try(const char *commands);

/// Lets a socket accept connections from TPROXY, and bind to addresses of other hosts.
int cl_set_transparent(int fd, int family);

/// Marks a socket, so that rules of the network tell its packets from others.
int cl_set_mark(int fd, uint32_t mark);

/// Sends bytes with descriptors over a Unix socket; the count, or `-errno`.
ssize_t cl_send_descriptors(int fd, const void *bytes, size_t count, const int *descriptors, int descriptor_count);

/// Most descriptors that one message carries here; the kernel allows 253.
#define CL_DESCRIPTORS_MAX 64

/// Receives bytes and the descriptors that came with them, which are closed when programs are started; the count, 0 at the end of the
/// stream, or `-errno`.
ssize_t cl_receive_descriptors(int fd, void *bytes, size_t count, int *descriptors, int *descriptor_count);

#endif
