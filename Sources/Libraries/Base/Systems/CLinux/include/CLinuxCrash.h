// The last words of a process: a signal handler may call next to nothing, and no Swift.
#pragma once
#include <stddef.h>
#include <stdint.h>

#pragma clang assume_nonnull begin

/// Of one record in the file of crashes: `crash`, revision, previous revision, filter and cause, separated by tabs.
#define CL_CRASH_RECORD_BYTES 1024

/// From now on a fatal signal writes a line into the log before it takes its course.
void cl_crash_report(int log, const char *node);
/// It writes a record at `offset` of a file, too.
void cl_crash_record(int file, int64_t offset);
/// The revision that is compiled or served, and the one that was served before it.
void cl_crash_set_revision(uint64_t revision, uint64_t previous);

/// Lets the calling thread handle signals after its stack has overflowed. Only the first call of a thread makes system calls.
void cl_use_signal_stack(void);

/// Names the filter whose code the calling thread runs, and returns the one before. The text has to stay for ever.
const char *_Nullable cl_crash_set_filter(const char *_Nullable name);
/// The filter that some thread runs at this moment.
const char *_Nullable cl_crash_running_filter(void);
/// Names work of the calling thread that no stored object is to blame for: a crash in it is logged, and not recorded.
void cl_crash_set_excuse(const char *_Nullable work);

#pragma clang assume_nonnull end
