// libnftables waits for its netlink socket with select(2), which aborts the process for a descriptor of 1,024 or more. So the library
// runs on a thread that has a descriptor table of its own, in which low numbers are always free.
#define _GNU_SOURCE
#include "CLinuxNetwork.h"

#include <dlfcn.h>
#include <errno.h>
#include <linux/close_range.h>
#include <linux/netlink.h>
#include <net/if.h>
#include <pthread.h>
#include <sched.h>
#include <semaphore.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/ioctl.h>
#include <sys/select.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

static struct {
  bool is_loaded;
  void *(*ctx_new)(uint32_t);
  void (*ctx_free)(void *);
  int (*ctx_buffer_output)(void *);
  int (*ctx_buffer_error)(void *);
  const char *(*ctx_get_output_buffer)(void *);
  const char *(*ctx_get_error_buffer)(void *);
  int (*run_cmd_from_buffer)(void *, const char *);
} nft;

static void load_nft(void) {
  void *library = dlopen("libnftables.so.1", RTLD_NOW | RTLD_LOCAL);
#define FIND(name) (nft.name = (__typeof__(nft.name))dlsym(library, "nft_" #name))
  nft.is_loaded = library && FIND(ctx_new) && FIND(ctx_free) && FIND(ctx_buffer_output) && FIND(ctx_buffer_error) &&
                  FIND(ctx_get_output_buffer) && FIND(ctx_get_error_buffer) && FIND(run_cmd_from_buffer);
#undef FIND
}

static bool has_nft(void) {
  static pthread_once_t once = PTHREAD_ONCE_INIT;
  pthread_once(&once, load_nft);
  return nft.is_loaded;
}

/// Returns the descriptor of the context's netlink socket, or `-errno`.
static int open_context(void **context) {
  // The library ends the process when it gets no such socket. It does not tell its descriptor, which is the lowest free one.
  int lowest = socket(AF_NETLINK, SOCK_RAW | SOCK_CLOEXEC, NETLINK_NETFILTER);
  if (lowest < 0) return -errno;
  close(lowest);
  if (lowest >= FD_SETSIZE) return -EMFILE;
  *context = nft.ctx_new(0);
  if (!*context) return -ENOMEM;
  nft.ctx_buffer_output(*context);
  nft.ctx_buffer_error(*context);
  return lowest;
}

static bool run(void *context, const char *commands, const char **text) {
  // Fetching a buffer rewinds it, but leaves the old text in place until something is written.
  char *stale = (char *)nft.ctx_get_output_buffer(context);
  if (stale && *stale) *stale = 0;
  bool succeeded = nft.run_cmd_from_buffer(context, commands) == 0;
  *text = succeeded ? nft.ctx_get_output_buffer(context) : nft.ctx_get_error_buffer(context);
  return succeeded;
}

/// Gives the calling thread a descriptor table with nothing but the standard streams and `kept`. False before Linux 5.9.
static bool unshare_descriptors(int kept) {
  if (syscall(SYS_close_range, kept + 1, ~0U, CLOSE_RANGE_UNSHARE) < 0) return false;
  if (kept > STDERR_FILENO + 1) syscall(SYS_close_range, STDERR_FILENO + 1, kept - 1, 0);
  return true;
}

typedef struct {
  pthread_t thread;
  sem_t requested, answered;
  /// The thread sends the netlink socket over it.
  int channel;
  /// The netlink socket in the process's own table.
  int socket;
  /// NULL ends the thread.
  const char *commands;
  const char *text;
  /// Of opening, 0 or `-errno`; of commands, whether they succeeded.
  int result;
} session;

static void await(sem_t *semaphore) {
  while (sem_wait(semaphore) < 0) continue;
}

static void *serve(void *argument) {
  session *own = argument;
  bool is_unshared = unshare_descriptors(own->channel);
  void *context = NULL;
  int netlink = open_context(&context);
  ssize_t sent = netlink < 0 ? netlink : cl_send_descriptors(own->channel, "", 1, &netlink, 1);
  if (is_unshared) close(own->channel);
  own->result = sent < 0 ? sent : 0;
  for (;;) {
    sem_post(&own->answered);
    await(&own->requested);
    if (!own->commands) break;
    own->result = run(context, own->commands, &own->text);
  }
  if (context) nft.ctx_free(context);
  return NULL;
}

static int start(session *own) {
  // A signal's handler would write to a descriptor that the thread does not have.
  sigset_t all, before;
  sigfillset(&all);
  pthread_sigmask(SIG_SETMASK, &all, &before);
  int code = pthread_create(&own->thread, NULL, serve, own);
  pthread_sigmask(SIG_SETMASK, &before, NULL);
  return -code;
}

/// Returns the netlink socket that the thread has opened, or `-errno`.
static int receive_socket(session *own, int channel) {
  await(&own->answered);
  if (own->result < 0) return own->result;
  char byte;
  int descriptors[CL_DESCRIPTORS_MAX], count;
  ssize_t got = cl_receive_descriptors(channel, &byte, 1, descriptors, &count);
  return got < 0 ? got : count == 1 ? descriptors[0] : -EMFILE;
}

int cl_nft_open(void **context) {
  if (!has_nft()) return -ENOENT;
  int ends[2];
  if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends) < 0) return -errno;
  session *own = calloc(1, sizeof *own);
  int result = -ENOMEM;
  if (own) {
    sem_init(&own->requested, 0, 0);
    sem_init(&own->answered, 0, 0);
    own->channel = ends[1];
    result = start(own);
  }
  if (result < 0) {
    free(own);
  } else {
    result = own->socket = receive_socket(own, ends[0]);
    if (result < 0) cl_nft_close(own); else *context = own;
  }
  close(ends[0]);
  close(ends[1]);
  return result;
}

void cl_nft_close(void *context) {
  session *own = context;
  own->commands = NULL;
  sem_post(&own->requested);
  pthread_join(own->thread, NULL);
  if (own->socket >= 0) close(own->socket);
  free(own);
}

bool cl_nft_run(void *context, const char *commands, const char **text) {
  session *own = context;
  own->commands = commands;
  sem_post(&own->requested);
  await(&own->answered);
  *text = own->text;
  return own->result;
}

/// AppArmor may let a user namespace be made, and deny the rights in it.
static bool may_administer_network(void) {
  struct ifreq loopback = {.ifr_name = "lo", .ifr_flags = IFF_UP};
  int any = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0);
  return ioctl(any, SIOCSIFFLAGS, &loopback) == 0 || (errno != EPERM && errno != EACCES);
}

int cl_nft_try(const char *commands) {
  enum { REFUSED = 255 };
  if (!has_nft()) return -ENOENT;
  pid_t child = fork();
  if (child < 0) return -errno;
  if (child == 0) {
    if (unshare(CLONE_NEWNET) < 0 && unshare(CLONE_NEWUSER | CLONE_NEWNET) < 0) _exit(errno);
    if (!may_administer_network()) _exit(EPERM);
    unshare_descriptors(STDERR_FILENO);
    void *context;
    const char *text;
    _exit(open_context(&context) >= 0 && run(context, commands, &text) ? 0 : REFUSED);
  }
  int result;
  while (waitpid(child, &result, 0) < 0) {
    if (errno != EINTR) return -errno;
  }
  return !WIFEXITED(result) || WEXITSTATUS(result) == REFUSED ? 1 : -WEXITSTATUS(result);
}
