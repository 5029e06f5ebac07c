#pragma once
#include <stddef.h>

typedef struct {
  const char *_Nonnull name;
  const unsigned char *_Nonnull bytes;
  size_t count;
} dashboard_file;

size_t dashboard_file_count(void);
dashboard_file dashboard_file_at(size_t index);
