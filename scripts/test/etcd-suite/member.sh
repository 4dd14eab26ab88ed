#!/bin/bash
# Starts a member for the robustness suite. The suite ignores a member's exit status, so this prints it.
# The suite does not pass on its environment, so a link beside this one names the build under test.
# SIGKILL cannot be forwarded; the kernel sends it to the member when this shell dies.
trap 'kill -TERM $!' TERM INT
setpriv --pdeathsig KILL "${0%/*}/program/etcd" "$@" &
# A signal interrupts `wait`.
while kill -0 $! 2>/dev/null; do wait $!; done
wait $!
status=$?
case $status in
  0 | 143) ;;
  # A failpoint's panic has this status too. verdict.mjs checks that there was one.
  2) echo 'member exited with status 2' >&2 ;;
  *) echo "member exited unexpectedly with status $status" >&2 ;;
esac
exit $status
