"""What releases have offered to scripts, and how to find the same in a program and its source tree."""
