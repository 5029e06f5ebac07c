#define _GNU_SOURCE
#include "CLinuxCrash.h"

#include <errno.h>
#include <execinfo.h>
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <time.h>
#include <ucontext.h>
#include <unistd.h>

// Wasmtime replaces a smaller one. Only pages that a handler touches take memory.
enum { SIGNAL_STACK_BYTES = 256 << 10 };
// A fault this near the stack pointer is one of the stack: the guard below a fiber is as large.
enum { STACK_REACH_BYTES = 64 << 10 };
// More than a node has workers.
enum { FILTER_THREADS_MAX = 512, FRAMES_MAX = 32 };

static const struct {
  int number;
  const char *name, *meaning;
} fatal[] = {
  {SIGSEGV, "SIGSEGV", "invalid memory access"}, {SIGBUS, "SIGBUS", "invalid memory access"},
  {SIGILL, "SIGILL", "a check of the Swift runtime failed"}, {SIGTRAP, "SIGTRAP", "a check of the Swift runtime failed"},
  {SIGFPE, "SIGFPE", "arithmetic error"}, {SIGABRT, "SIGABRT", "aborted"}, {SIGSYS, "SIGSYS", "forbidden system call"},
};
enum { FATAL_COUNT = sizeof fatal / sizeof *fatal };
static struct sigaction earlier[FATAL_COUNT];

static pid_t process;
static int log_file = -1, record_file = -1;
static bool is_journal;
static int64_t record_offset;
static char node_name[64];
static _Atomic uint64_t revision, previous_revision;
static atomic_flag is_reported = ATOMIC_FLAG_INIT;

// A cache line each: workers write theirs for every callback.
static struct {
  _Alignas(64) const char *_Atomic name;
} filters[FILTER_THREADS_MAX];
static _Atomic unsigned filter_threads;
static __thread const char *_Atomic *own_filter;
static __thread const char *excuse;

// MARK: Signal stacks

static pthread_key_t stack_key;
static __thread bool has_signal_stack;

static void free_signal_stack(void *stack) {
  sigaltstack(&(stack_t){.ss_flags = SS_DISABLE}, NULL);
  munmap(stack, SIGNAL_STACK_BYTES);
}

static void make_stack_key(void) { pthread_key_create(&stack_key, free_signal_stack); }

void cl_use_signal_stack(void) {
  if (has_signal_stack) return;
  has_signal_stack = true;
  stack_t present;
  if (sigaltstack(NULL, &present) || !(present.ss_flags & SS_DISABLE)) return;
  void *stack = mmap(NULL, SIGNAL_STACK_BYTES, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS | MAP_STACK, -1, 0);
  if (stack == MAP_FAILED) return;
  static pthread_once_t once = PTHREAD_ONCE_INIT;
  pthread_once(&once, make_stack_key);
  pthread_setspecific(stack_key, stack);
  sigaltstack(&(stack_t){.ss_sp = stack, .ss_size = SIGNAL_STACK_BYTES}, NULL);
}

// MARK: What the process is doing

void cl_crash_set_revision(uint64_t current, uint64_t previous) {
  previous_revision = previous;
  revision = current;
}

const char *cl_crash_set_filter(const char *name) {
  if (!own_filter) own_filter = &filters[filter_threads++ % FILTER_THREADS_MAX].name;
  const char *before = atomic_load_explicit(own_filter, memory_order_relaxed);
  atomic_store_explicit(own_filter, name, memory_order_relaxed);
  return before;
}

const char *cl_crash_running_filter(void) {
  for (unsigned i = 0; i < filter_threads && i < FILTER_THREADS_MAX; i++) {
    const char *name = filters[i].name;
    if (name) return name;
  }
  return NULL;
}

void cl_crash_set_excuse(const char *work) {
  cl_use_signal_stack();
  excuse = work;
}

// MARK: Text without stdio

typedef struct {
  char bytes[CL_CRASH_RECORD_BYTES];
  size_t count;
} text;

// Room stays for a line's end and a NUL.
static void add(text *to, const char *words) {
  while (*words && to->count < sizeof to->bytes - 2) to->bytes[to->count++] = *words++;
}

static void add_number(text *to, uint64_t number, int digits_min) {
  char digits[21] = {0}, *first = digits + 20;
  while (number || digits_min > 0) {
    *--first = (char)('0' + number % 10);
    number /= 10;
    digits_min--;
  }
  add(to, first);
}

// As the node's other lines have it. gmtime takes a lock.
static void add_time(text *to) {
  struct timespec now;
  clock_gettime(CLOCK_REALTIME, &now);
  uint64_t seconds = (uint64_t)now.tv_sec, day = seconds / 86400, year = 1970, month = 0;
  for (;;) {
    bool is_leap = year % 4 == 0 && (year % 100 != 0 || year % 400 == 0);
    uint64_t days = month == 1 ? 28 + is_leap : 31 - month % 7 % 2;
    if (day < days) break;
    day -= days;
    month = (month + 1) % 12;
    year += month == 0;
  }
  uint64_t parts[] = {year, month + 1, day + 1, seconds / 3600 % 24, seconds / 60 % 60, seconds % 60, (uint64_t)now.tv_nsec / 1000000};
  const char *after[] = {"-", "-", "T", ":", ":", ".", "Z"};
  for (int i = 0; i < 7; i++) {
    add_number(to, parts[i], i == 6 ? 3 : 2);
    add(to, after[i]);
  }
}

// MARK: The handler

static bool is_stack_overflow(siginfo_t *info, ucontext_t *context) {
#if defined(__x86_64__)
  uintptr_t top = (uintptr_t)context->uc_mcontext.gregs[REG_RSP];
#else
  uintptr_t top = (uintptr_t)context->uc_mcontext.sp;
#endif
  return info->si_signo == SIGSEGV && (uintptr_t)info->si_addr - (top - STACK_REACH_BYTES) < 2 * STACK_REACH_BYTES;
}

static void report(int kind, siginfo_t *info, ucontext_t *context, bool lacks_memory) {
  // The disk or the log may take no output, and the unwinder may wait for a lock that the crash has left taken.
  alarm(5);
  bool is_sent = info->si_code <= 0 && info->si_pid != process;
  const char *filter = is_sent ? cl_crash_running_filter() : own_filter ? *own_filter : NULL;
  text cause = {0}, record = {0}, line = {0};
  add(&cause, fatal[kind].name);
  add(&cause, " (");
  if (is_sent) {
    add(&cause, "sent by process ");
    add_number(&cause, (uint64_t)info->si_pid, 1);
    add(&cause, ")");
  } else {
    char thread[17] = {0};
    prctl(PR_GET_NAME, thread);
    add(&cause, is_stack_overflow(info, context) ? "stack overflow" : lacks_memory ? "out of memory" : fatal[kind].meaning);
    add(&cause, ") in thread ");
    add(&cause, thread);
  }
  if (record_file >= 0 && !excuse) {
    add(&record, "crash\t");
    add_number(&record, revision, 1);
    add(&record, "\t");
    add_number(&record, previous_revision, 1);
    add(&record, "\t");
    add(&record, filter ? filter : "");
    add(&record, "\t");
    add(&record, cause.bytes);
    (void)!pwrite(record_file, record.bytes, sizeof record.bytes, record_offset);
  }
  if (!is_journal) add_time(&line);
  add(&line, is_journal ? "<3>error " : " error ");
  add(&line, node_name);
  add(&line, " crashed at revision ");
  add_number(&line, revision, 1);
  if (filter || excuse) add(&line, filter ? " in " : " while ");
  if (filter || excuse) add(&line, filter ? filter : excuse);
  add(&line, ": ");
  add(&line, cause.bytes);
  line.bytes[line.count++] = '\n';
  (void)!write(log_file, line.bytes, line.count);
  void *frames[FRAMES_MAX];
  if (!is_sent) backtrace_symbols_fd(frames, backtrace(frames, FRAMES_MAX), log_file);
  alarm(0);
}

static void on_fatal_signal(int number, siginfo_t *info, void *context) {
  bool lacks_memory = errno == ENOMEM;
  int kind = 0;
  while (fatal[kind].number != number) kind++;
  // A child between fork and exec has the handler, too.
  if (getpid() == process) {
    if (!atomic_flag_test_and_set(&is_reported)) report(kind, info, context, lacks_memory);
    // Another thread's report must not be cut short.
    else sleep(1);
  }
  // Swift's handler prints a backtrace and returns, which ends the process only where the signal comes again by itself.
  bool comes_again = info->si_code > 0 ? number != SIGTRAP && number != SIGSYS : number == SIGABRT && info->si_pid == getpid();
  sigaction(number, comes_again ? &earlier[kind] : &(struct sigaction){.sa_handler = SIG_DFL}, NULL);
  if (info->si_code <= 0 || !comes_again) raise(number);
}

// The journal stamps each line itself, and reads a priority at its start.
static bool leads_to_journal(int file) {
  struct stat status;
  const char *stream = getenv("JOURNAL_STREAM");
  if (!stream || fstat(file, &status)) return false;
  char identity[48];
  snprintf(identity, sizeof identity, "%ju:%ju", (uintmax_t)status.st_dev, (uintmax_t)status.st_ino);
  return strcmp(stream, identity) == 0;
}

void cl_crash_report(int log, const char *node) {
  log_file = log;
  is_journal = leads_to_journal(log);
  strncpy(node_name, node, sizeof node_name - 1);
  if (process) return;
  process = getpid();
  // The first call loads a library.
  void *frame;
  backtrace(&frame, 1);
  struct sigaction action = {.sa_sigaction = on_fatal_signal, .sa_flags = SA_SIGINFO | SA_ONSTACK};
  for (int i = 0; i < FATAL_COUNT; i++) sigaction(fatal[i].number, &action, &earlier[i]);
}

void cl_crash_record(int file, int64_t offset) {
  record_offset = offset;
  record_file = file;
}
