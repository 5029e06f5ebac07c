// What Swift cannot see of Linux: packed structures, variadic calls, macros, and fork.
#ifndef CLINUX_H
#define CLINUX_H

#include "CLinuxCrash.h"
#include "CLinuxDatagram.h"
#include "CLinuxFiber.h"
#include "CLinuxNetwork.h"
#include "CLinuxQueue.h"

#include <malloc.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/socket.h>
#include <sys/types.h>

// epoll. `struct epoll_event` is packed on x86-64, which Swift does not import, so events travel as this plain pair.
typedef struct {
  uint32_t events;
  uint64_t data;
} cl_epoll_event;

extern const uint32_t CL_EPOLLIN;
extern const uint32_t CL_EPOLLOUT;
extern const uint32_t CL_EPOLLRDHUP;
extern const uint32_t CL_EPOLLPRI;
extern const uint32_t CL_EPOLLHUP;
extern const uint32_t CL_EPOLLERR;
extern const uint32_t CL_EPOLLET;

/// Events one `cl_epoll_wait` returns at most.
#define CL_EPOLL_EVENTS_MAX 256

/// Each returns 0 or a non-negative value, or `-errno`.
int cl_epoll_create(void);
int cl_epoll_add(int epoll, int fd, uint32_t events, uint64_t data);
int cl_epoll_delete(int epoll, int fd);
/// Waits at most `timeout_ms` (-1: for ever) for up to `count` (at most CL_EPOLL_EVENTS_MAX) events.
int cl_epoll_wait(int epoll, cl_epoll_event *events, int count, int timeout_ms);

/// A nonblocking, close-on-exec event counter.
int cl_eventfd(void);

/// An `O_PATH` descriptor of a path whose resolution stays below `directory`, or `-errno`: `-EXDEV` where it would leave.
int cl_locate_beneath(int directory, const char *path);

// Sockets. All descriptors are nonblocking and close-on-exec; each call returns a descriptor or count, or `-errno`.
int cl_socket_stream(int family);
int cl_socket_datagram(int family);
int cl_accept(int listener, struct sockaddr_storage *address, socklen_t *length);
int cl_set_reuse_address(int fd);
int cl_set_reuse_port(int fd);
int cl_set_ipv6_only(int fd);
int cl_set_no_delay(int fd);
/// `SO_LINGER` with zero seconds: closing sends RST.
int cl_set_reset_on_close(int fd);
/// Probes of a silent connection: seconds before the first, seconds between, and how many; 0 leaves the system's value.
int cl_set_keep_alive(int fd, int time, int interval, int probes);
/// A nonblocking pipe that holds about `bytes`, for `cl_splice`.
int cl_splice_pipe(int *read_side, int *write_side, int bytes);
/// Moves bytes between a socket and a pipe inside the kernel; 0 at the end of the stream, or `-errno`.
ssize_t cl_splice(int from, int to, size_t count);
/// Copies received bytes and leaves them where they are; 0 at the end of the stream, or `-errno`.
ssize_t cl_peek(int fd, void *bytes, size_t count);
/// The pending error of a socket (a positive errno, 0 for none), or `-errno`.
int cl_socket_error(int fd);
/// The address a connection had before iptables REDIRECT.
int cl_original_destination(int fd, int family, struct sockaddr_storage *address, socklen_t *length);
int cl_peer_credentials(int fd, pid_t *pid, uid_t *uid, gid_t *gid);
ssize_t cl_send(int fd, const void *bytes, size_t count);
ssize_t cl_send_both(int fd, const void *first, size_t first_count, const void *second, size_t second_count);
ssize_t cl_recv(int fd, void *bytes, size_t count);

/// A directory as a place to begin paths at, for which it need not be readable; a descriptor or `-errno`.
int cl_open_directory(const char *path);

// Process.
void cl_ignore_broken_pipe(void);
/// Whether core dumps and tracing by other processes of the user are allowed.
int cl_set_dumpable(bool dumpable);
/// Overwrites a word wherever it stands in the arguments of this process, as other users of the host see them.
void cl_hide_argument(const char *word);
/// Names the calling thread (15 bytes are kept), and gives it a signal stack.
void cl_set_thread_name(const char *name);
/// Raises the soft limit of open files to the hard limit; returns the limit in force, or `-errno`.
int64_t cl_raise_descriptor_limit(void);
uint64_t cl_monotonic_nanoseconds(void);
/// Whether a time service keeps the wall clock right.
bool cl_clock_is_synchronized(void);
/// Columns and rows of the terminal behind `fd`, or 0 when it is not a terminal.
int cl_terminal_columns(int fd);
int cl_terminal_rows(int fd);
/// Ends the process without the handlers and destructors of `exit`, which free what other threads still use, such as OpenSSL's state.
_Noreturn void cl_end_process(int status);

/// Gives this thread a table of descriptors of its own, with only 0, 1 and 2. Before Linux 5.9 it does nothing.
void cl_leave_descriptors(void);

/// What a started command runs with.
typedef struct {
  const char *program;         // looked up in PATH when it has no '/'
  char *const *arguments;      // null-terminated
  char *const *environment;    // null-terminated
  const char *directory;       // null: the caller's
  int standard_output;         // -1: the caller's
  int standard_error;          // -1: the caller's
  bool dies_with_parent;       // SIGKILL when the *thread* that started it ends
} cl_command;

/// A user of the host: what a command may do and see.
typedef struct {
  uid_t user;
  gid_t group;
  const gid_t *groups;         // all of the user's, `group` included
  size_t group_count;
} cl_user;

/// Starts a command as the leader of a new process group, with default signal handling and no inherited descriptors but
/// 0, 1 and 2. Returns its process id, or `-errno` of what failed, exec included. Only root may name a user; null: the caller's.
pid_t cl_spawn_as(const cl_command *command, const cl_user *user);

/// As `cl_spawn_as`, but does not wait for the exec, which hangs if the program's file system does. If the child ends without
/// having run the program, its `errno` can be read from `failure`, a nonblocking descriptor that the caller closes.
pid_t cl_begin_spawn(const cl_command *command, const cl_user *user, int *failure);

/// As `cl_spawn_as`, for a command that stands in for the caller, as that of env(1) does: it stays in the caller's process group,
/// and inherits open descriptors and ignored signals other than SIGPIPE.
pid_t cl_spawn_in_foreground(const cl_command *command, const cl_user *user);

/// Starts a program that replaces this process: it has the same process group, blocked signals and standard output, and
/// `channel` as its standard input. It is no child of this process, so the service manager sees its end. Returns its process
/// id, or `-errno`; when the program cannot be executed, the channel ends.
pid_t cl_spawn_successor(const char *program, char *const *arguments, char *const *environment, int channel);

/// A descriptor that becomes readable when a child of this process ends, or `-errno`.
int cl_child_descriptor(pid_t child);

bool cl_exited(int status);
int cl_exit_status(int status);
bool cl_signaled(int status);
int cl_term_signal(int status);

/// A nonblocking descriptor that becomes readable when one of `signals` arrives; the signals are blocked in the calling
/// thread and in those it starts afterwards. Call it on the main thread before any other thread is started.
int cl_signal_descriptor(const int *signals, int count);
/// The next signal of such a descriptor, 0 when there is none, or `-errno`. A terminal's signals come `from_kernel`.
int cl_next_signal(int fd, bool *from_kernel);
/// Ends this process by a signal, without a core dump.
void cl_die_of_signal(int number) __attribute__((noreturn));

/// Swift's runtime exports these two without a header. The first returns NULL unless the program has a distributed function with
/// this identifier. The second returns a text that the caller frees.
const void *swift_findAccessibleFunction(const char *identifier, size_t length);
char *swift_demangle(const char *name, size_t length, char *buffer, size_t *buffer_size, uint32_t flags);
/// Whether the optimiser has removed an asynchronous function from a witness table of Swift.
bool cl_has_deleted_witness(const void *const *table);

#endif
