// `slow-sync MS PROGRAM ARG…`: runs a program and delays each of its syncs. Unlike strace, a seccomp filter adds no
// cost to other system calls; unlike LD_PRELOAD, it also works for Go programs. Needs root and Linux 5.5.
// Instead of MS, the path of a file can give the delay, which may then change even during a sync.
// With SLOW_SYNC_FILE, only files whose path contains that text are delayed.
#include <err.h>
#include <errno.h>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <signal.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

enum { concurrent_syncs_max = 4, reread_us = 50000 };

static int is_selected(const struct seccomp_notif *call) {
  const char *part = getenv("SLOW_SYNC_FILE");
  if (part == NULL) return 1;
  char link[64], path[4096] = {0};
  snprintf(link, sizeof link, "/proc/%u/fd/%d", call->pid, (int)call->data.args[0]);
  return readlink(link, path, sizeof path - 1) > 0 && strstr(path, part) != NULL;
}

static long long read_delay_us(const char *setting) {
  if (setting[0] != '/') return 1000LL * atoi(setting);
  int ms = 0;
  FILE *file = fopen(setting, "r");
  if (file == NULL || fscanf(file, "%d", &ms) != 1) errx(1, "no delay in %s", setting);
  fclose(file);
  return 1000LL * ms;
}

static long long now_us(void) {
  struct timespec now;
  clock_gettime(CLOCK_MONOTONIC, &now);
  return now.tv_sec * 1000000LL + now.tv_nsec / 1000;
}

static void wait_for_delay(const char *setting) {
  for (long long start = now_us(), left; (left = start + read_delay_us(setting) - now_us()) > 0;)
    usleep(left < reread_us ? left : reread_us);
}

static void delay_syncs(int listener, const char *setting) {
  prctl(PR_SET_PDEATHSIG, SIGKILL);
  for (;;) {
    struct seccomp_notif call = {0};
    if (ioctl(listener, SECCOMP_IOCTL_NOTIF_RECV, &call) != 0) {
      if (errno == ENOENT || errno == EINTR) continue;
      err(1, "receiving a sync");
    }
    if (is_selected(&call)) wait_for_delay(setting);
    struct seccomp_notif_resp reply = {.id = call.id, .flags = SECCOMP_USER_NOTIF_FLAG_CONTINUE};
    ioctl(listener, SECCOMP_IOCTL_NOTIF_SEND, &reply);
  }
}

int main(int argc, char **argv) {
  if (argc < 3) errx(2, "usage: slow-sync MS PROGRAM ARG...");
  struct sock_filter rules[] = {
      BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, nr)),
      BPF_JUMP(BPF_JMP | BPF_JEQ, SYS_fsync, 1, 0),
      BPF_JUMP(BPF_JMP | BPF_JEQ, SYS_fdatasync, 0, 1),
      BPF_STMT(BPF_RET, SECCOMP_RET_USER_NOTIF),
      BPF_STMT(BPF_RET, SECCOMP_RET_ALLOW),
  };
  struct sock_fprog filter = {sizeof rules / sizeof *rules, rules};
  int listener = syscall(SYS_seccomp, SECCOMP_SET_MODE_FILTER, SECCOMP_FILTER_FLAG_NEW_LISTENER, &filter);
  if (listener < 0) err(1, "seccomp");
  for (int i = 0; i < concurrent_syncs_max; i++)
    if (fork() == 0) delay_syncs(listener, argv[1]);
  execvp(argv[2], argv + 2);
  err(127, "%s", argv[2]);
}
