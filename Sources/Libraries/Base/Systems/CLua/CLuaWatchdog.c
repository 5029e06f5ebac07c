#define _GNU_SOURCE
// The fortified longjmp refuses to leave a signal stack for that of a fiber.
#undef _FORTIFY_SOURCE
#include "CLuaWatchdog.h"

#include <link.h>
#include <pthread.h>
#include <signal.h>
#include <stdlib.h>
#include <time.h>
#include <ucontext.h>

const char CLUA_TIME_LIMIT[] = "the script exceeded its time limit";
const char CLUA_STACK_LIMIT[] = "the script exceeded its stack limit";

enum { LOOK_MILLISECONDS = 250, STALL_SIGNAL = SIGVTALRM };
// Outside LuaJIT's own code a thread may hold a lock of libc. One that is never found inside is within one long memcmp, which has none.
enum { MISSES_MAX = 200 };
// Between a script's stack floor and the guard pages of its stack.
enum { BELOW_FLOOR_BYTES = 16 << 20 };

typedef struct watched {
  clua_thread shared;
  struct watched *next;
  pthread_t thread;
  clockid_t clock;
  // The progress at the last look, and the thread's CPU time when it was first seen.
  uint64_t seen;
  int64_t seen_at;
  // The progress at which the thread is told to stop; 0: none.
  _Atomic uint64_t stalled;
  _Atomic int misses;
} watched;

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static watched *threads;
static pthread_key_t thread_end;
static __thread watched *own;
static uintptr_t code_start, code_end;
static struct sigaction earlier_fault;

void clua_abandon(clua_run *run, const char *limit) {
  run->exceeded = limit;
  _longjmp(run->exit, 1);
}

static _Noreturn void abandon_in_handler(clua_run *run, const char *limit, ucontext_t *context) {
  pthread_sigmask(SIG_SETMASK, &context->uc_sigmask, NULL);
  clua_abandon(run, limit);
}

static bool is_in_library(ucontext_t *context) {
#if defined(__x86_64__)
  uintptr_t counter = (uintptr_t)context->uc_mcontext.gregs[REG_RIP];
#else
  uintptr_t counter = (uintptr_t)context->uc_mcontext.pc;
#endif
  return counter >= code_start && counter < code_end;
}

static void on_stall(int number, siginfo_t *info, void *context) {
  clua_run *run = own ? own->shared.interruptible : NULL;
  if (!run || own->stalled != own->shared.progress) return;
  if (is_in_library(context) || ++own->misses > MISSES_MAX) abandon_in_handler(run, CLUA_TIME_LIMIT, context);
}

// Library functions can call each other without an instruction or an allocation in between: a chain of coroutine.wrap does.
static void on_fault(int number, siginfo_t *info, void *context) {
  clua_run *run = own ? own->shared.interruptible : NULL;
  if (run && info->si_code > 0 && run->stack_floor - (uintptr_t)info->si_addr < BELOW_FLOOR_BYTES) {
    abandon_in_handler(run, CLUA_STACK_LIMIT, context);
  }
  if (earlier_fault.sa_flags & SA_SIGINFO) return earlier_fault.sa_sigaction(number, info, context);
  sigaction(number, &earlier_fault, NULL);
  if (info->si_code <= 0) raise(number);
}

// Returns whether the thread was told to stop.
static bool look_at(watched *thread) {
  int64_t allowed = thread->shared.stall_nanoseconds;
  uint64_t progress = thread->shared.progress;
  struct timespec time;
  if (!allowed || clock_gettime(thread->clock, &time)) return false;
  int64_t used = time.tv_sec * 1000000000LL + time.tv_nsec;
  if (progress != thread->seen) {
    thread->seen = progress;
    thread->seen_at = used;
    thread->misses = 0;
  }
  if (used - thread->seen_at < allowed) return false;
  thread->stalled = progress;
  pthread_kill(thread->thread, STALL_SIGNAL);
  return true;
}

static void *watch(void *unused) {
  pthread_setname_np(pthread_self(), "lua-watchdog");
  for (;;) {
    bool is_urgent = false;
    pthread_mutex_lock(&lock);
    for (watched *thread = threads; thread; thread = thread->next) is_urgent |= look_at(thread);
    pthread_mutex_unlock(&lock);
    nanosleep(&(struct timespec){.tv_nsec = (is_urgent ? 1 : LOOK_MILLISECONDS) * 1000000L}, NULL);
  }
  return NULL;
}

static void forget(void *ended) {
  own = NULL;
  pthread_mutex_lock(&lock);
  watched **link = &threads;
  while (*link != ended) link = &(*link)->next;
  *link = (*link)->next;
  pthread_mutex_unlock(&lock);
  free(ended);
}

static int find_code(struct dl_phdr_info *object, size_t size, void *function) {
  for (int i = 0; i < object->dlpi_phnum; i++) {
    uintptr_t start = object->dlpi_addr + object->dlpi_phdr[i].p_vaddr, bytes = object->dlpi_phdr[i].p_memsz;
    if (object->dlpi_phdr[i].p_type != PT_LOAD || (uintptr_t)function - start >= bytes) continue;
    code_start = start;
    code_end = start + bytes;
    return 1;
  }
  return 0;
}

bool clua_watchdog_start(void *library_function) {
  pthread_t thread;
  if (!dl_iterate_phdr(find_code, library_function) || pthread_key_create(&thread_end, forget)) return false;
  if (pthread_create(&thread, NULL, watch, NULL)) return false;
  pthread_detach(thread);
  sigaction(STALL_SIGNAL, &(struct sigaction){.sa_sigaction = on_stall, .sa_flags = SA_SIGINFO | SA_RESTART}, NULL);
  // Not deferred, as Wasmtime's handler expects, which this one may call.
  struct sigaction fault = {.sa_sigaction = on_fault, .sa_flags = SA_SIGINFO | SA_ONSTACK | SA_NODEFER};
  sigaction(SIGSEGV, &fault, &earlier_fault);
  return true;
}

clua_thread *clua_watched_thread(void) {
  if (own) return &own->shared;
  watched *thread = calloc(1, sizeof *thread);
  if (!thread) return NULL;
  thread->thread = pthread_self();
  pthread_getcpuclockid(thread->thread, &thread->clock);
  // Threads inherit the mask of Dispatch's, which blocks it.
  sigset_t stall;
  sigemptyset(&stall);
  sigaddset(&stall, STALL_SIGNAL);
  pthread_sigmask(SIG_UNBLOCK, &stall, NULL);
  pthread_setspecific(thread_end, thread);
  pthread_mutex_lock(&lock);
  thread->next = threads;
  threads = thread;
  pthread_mutex_unlock(&lock);
  own = thread;
  return &thread->shared;
}
