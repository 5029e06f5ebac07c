#include "CRE2.h"

#include <re2/re2.h>

#include <cstring>
#include <ctime>
#include <new>
#include <string>

struct cre2_pattern {
  re2::RE2 re;
  cre2_pattern(const re2::StringPiece &text, const re2::RE2::Options &options) : re(text, options) {}
};

namespace {

/// Also stands in for `substr`: in newer versions of RE2 that may throw, and would need Abseil's libraries beside RE2's.
re2::StringPiece piece(const uint8_t *bytes, size_t length) {
  return re2::StringPiece(length == 0 ? "" : reinterpret_cast<const char *>(bytes), length);
}

void copy(const std::string &text, char *into, size_t capacity) {
  if (capacity == 0) return;
  size_t count = text.size() < capacity - 1 ? text.size() : capacity - 1;
  std::memcpy(into, text.data(), count);
  into[count] = 0;
}

/// A buffer that refuses what does not fit.
struct Output {
  uint8_t *bytes;
  size_t capacity;
  /// Empty groups take time and no room.
  size_t appends_left;
  size_t count = 0;

  bool append(const re2::StringPiece &part) {
    if (appends_left == 0 || part.size() > capacity - count) return false;
    appends_left--;
    if (!part.empty()) std::memcpy(bytes + count, part.data(), part.size());
    count += part.size();
    return true;
  }

  bool substitute(const re2::StringPiece &substitution, const re2::StringPiece *groups) {
    for (size_t at = 0; at < substitution.size(); at++) {
      const bool is_escaped = substitution[at] == '\\' && at + 1 < substitution.size();
      if (is_escaped) at++;
      const bool is_group = is_escaped && substitution[at] >= '0' && substitution[at] <= '9';
      if (!append(is_group ? groups[substitution[at] - '0'] : re2::StringPiece(substitution.data() + at, 1))) return false;
    }
    return true;
  }
};

/// Each search may scan the whole rest of the text, as with `a*b|a`, so replacing all matches can take quadratic time.
/// The clock is a system call, which the few searches of an ordinary text do not pay for.
struct SearchBudget {
  static constexpr size_t searches_per_look = 32;
  static constexpr int64_t nanoseconds_max = 100 * 1000 * 1000;
  size_t searches = 0;
  int64_t began = 0;

  bool take() {
    if (++searches % searches_per_look != 0) return true;
    timespec time{};
    clock_gettime(CLOCK_THREAD_CPUTIME_ID, &time);
    const int64_t now = static_cast<int64_t>(time.tv_sec) * 1000000000 + time.tv_nsec;
    if (searches == searches_per_look) began = now;
    return now - began < nanoseconds_max;
  }
};

}  // namespace

extern "C" cre2_pattern *cre2_compile(const uint8_t *pattern, size_t length, int64_t memory_max, int program_max, char *error,
                                      size_t error_capacity) {
  re2::RE2::Options options(re2::RE2::Quiet);
  options.set_max_mem(memory_max);
  cre2_pattern *compiled = new (std::nothrow) cre2_pattern(piece(pattern, length), options);
  if (compiled == nullptr) {
    copy("out of memory", error, error_capacity);
    return nullptr;
  }
  if (!compiled->re.ok()) {
    copy(compiled->re.error(), error, error_capacity);
    delete compiled;
    return nullptr;
  }
  if (compiled->re.ProgramSize() > program_max) {
    copy("the compiled program is too large", error, error_capacity);
    delete compiled;
    return nullptr;
  }
  return compiled;
}

extern "C" bool cre2_full_match(const cre2_pattern *pattern, const uint8_t *text, size_t length) {
  return re2::RE2::FullMatch(piece(text, length), pattern->re);
}

extern "C" ptrdiff_t cre2_replace(const cre2_pattern *pattern, const uint8_t *text, size_t length, const uint8_t *rewrite,
                                  size_t rewrite_length, uint8_t *output, size_t capacity) {
  // RE2::GlobalReplace would build matches × rewrite before anybody could look at the size.
  const re2::StringPiece input = piece(text, length), substitution = piece(rewrite, rewrite_length);
  re2::StringPiece groups[10];
  const int count = 1 + re2::RE2::MaxSubmatch(substitution);
  if (count > 1 + pattern->re.NumberOfCapturingGroups()) return -1;
  Output out{output, capacity, 64 * capacity};
  SearchBudget budget;
  size_t copied = 0;
  bool follows_match = false;
  for (size_t from = 0; from <= length && pattern->re.Match(input, from, length, re2::RE2::UNANCHORED, groups, count);) {
    if (!budget.take()) return -1;
    const size_t start = static_cast<size_t>(groups[0].data() - input.data());
    // An empty match right behind another one is none.
    if (groups[0].empty() && follows_match && start == copied) {
      do from++; while (from < length && (text[from] & 0xC0) == 0x80);
      continue;
    }
    if (!out.append(piece(text + copied, start - copied)) || !out.substitute(substitution, groups)) return -1;
    from = copied = start + groups[0].size();
    follows_match = true;
  }
  return out.append(piece(text + copied, length - copied)) ? static_cast<ptrdiff_t>(out.count) : -1;
}

extern "C" bool cre2_check_rewrite(const cre2_pattern *pattern, const uint8_t *rewrite, size_t rewrite_length, char *error,
                                   size_t error_capacity) {
  std::string text;
  if (pattern->re.CheckRewriteString(piece(rewrite, rewrite_length), &text)) return true;
  copy(text, error, error_capacity);
  return false;
}

extern "C" void cre2_free(cre2_pattern *pattern) { delete pattern; }
