#!/usr/bin/env bash
# An independent writer of the comm home's files, implemented from the protocol alone with bash, jq, perl, flock and link.
#
#     second_writer.sh HOME NAME PEER STEPS SEED LOGS
#
# It shares no code with the product, so a misreading of the protocol shows up as a disagreement. Each step is one of:
# a registry write under the lock, a message, a dead writer's partial line, a poll, a count of the peer's unread lines, or
# occasionally a child that dies holding the registry lock. Its actions are logged in LOGS for the test to check.
set -u -o pipefail
umask 077
export LC_ALL=C

HOME_=$1 NAME=$2 PEER=$3 STEPS=$4 RANDOM=$5 LOGS=$6
REGISTRY=$HOME_/registry.json LOCK=$HOME_/.registry.lock
TAKE_SECS=60 FILED=0 WRITTEN=0

fail() {
  printf 'FAILED %s: %s\n' "$NAME" "$1" >&2
  exit 1
}

now_ms() { printf '%s' $((${EPOCHREALTIME/./} / 1000)); }

# -- process records and proof of death --------------------------------------------------------------------------------

start_time_of() { # field 22 of stat; the name may contain anything, so count from the last ')'
  local stat
  stat=$(cat "/proc/$1/stat" 2>/dev/null) || return 1
  set -- ${stat##*)}
  [ "$1" != Z ] && [ "$1" != X ] && printf '%s' "${20}"
}

HOST=$(hostname) HOST=${HOST%%.*} HOST=${HOST,,}
MACHINE=$(cat /etc/machine-id 2>/dev/null) || MACHINE=-
BOOT=$(cat /proc/sys/kernel/random/boot_id)
PIDNS=$(readlink /proc/self/ns/pid) PIDNS=${PIDNS//[^0-9]/}
case $(stat -f -c %T "$HOME_") in
  ext2/ext3 | xfs | btrfs | zfs | f2fs | tmpfs) FRESH=1 ;;
  *) FRESH= ;;
esac

record_of() { # print the lock record of process $1
  if [ "$FRESH" ]; then
    printf '%s:%s:%s:%s:%s:%s' "$HOST" "$MACHINE" "$BOOT" "$PIDNS" "$1" "$(start_time_of "$1")"
  else
    printf '%s:-:-:-:%s:-' "$HOST" "$1"
  fi
}

is_dead() { # PRF-01: it ran in this boot and namespace, and its pid is now free or reused
  local name machine boot pidns pid start now
  IFS=: read -r name machine boot pidns pid start <<<"$1" || return 1
  [ "$FRESH" ] && [ "$boot" = "$BOOT" ] && [ "$pidns" = "$PIDNS" ] && [ "$pidns" != - ] && [ "$start" != - ] || return 1
  now=$(start_time_of "$pid") || return 0
  [ "$now" != "$start" ]
}

# -- the registry lock -------------------------------------------------------------------------------------------------

reclaim() { # $1 is this attempt's temp file; succeeds if the lock was removed
  local temp=$1 me=$2 dead over marker creator again
  dead=$(cat "$LOCK" 2>/dev/null) && [ "$dead" ] || return 1
  over=$dead
  while is_dead "$over"; do
    marker=$HOME_/.registry.lock.reclaim.${over//:/.}
    if link "$temp" "$marker" 2>/dev/null || [ "$temp" -ef "$marker" ]; then
      sleep 1 # the protocol's settle delay
      again=$(cat "$LOCK" 2>/dev/null) || again=
      [ "$again" = "$dead" ] || return 1
      rm "$LOCK"
      return
    fi
    creator=$(cat "$marker" 2>/dev/null) && [ "$creator" ] && [ "$creator" != "$over" ] || return 1
    over=$creator
  done
  return 1
}

take() { # take the registry lock for process $1
  local me temp end
  me=$(record_of "$1")
  temp=$HOME_/.registry.lock.tmp.${me//:/.}
  printf '%s\n' "$me" >"$temp"
  end=$(($(now_ms) + TAKE_SECS * 1000))
  until link "$temp" "$LOCK" 2>/dev/null || [ "$temp" -ef "$LOCK" ]; do
    reclaim "$temp" "$me" && continue
    [ "$(now_ms)" -lt "$end" ] || {
      rm -f "$temp"
      fail "the lock was not taken: $(cat "$LOCK")"
    }
    sleep 0.05
  done
  rm "$temp"
  local inside
  inside=$(cat "$HOME_/inside" 2>/dev/null)
  [ -z "$inside" ] || ! start_time_of "$inside" >/dev/null || fail "two inside: $inside and $1"
  printf '%s' "$1" >"$HOME_/inside"
}

release() {
  rm -f "$HOME_/inside"
  rm "$LOCK"
}

write_registry() {
  take $$
  jq -ce --arg n "$NAME" --arg t "$(date -u +%Y-%m-%dT%H:%M:%SZ)" '
    if (.agents | type) == "object" then
      .agents[$n].n += 1 | .agents.all.n += 1 | .agents[$n].last_seen = $t
    else error("no agents") end' "$REGISTRY" >"$REGISTRY.tmp" || fail "the registry could not be read"
  perl -e 'use IO::Handle; open(my $f, "+<", $ARGV[0]) or die; $f->sync or die' "$REGISTRY.tmp" || fail "flush"
  mv -T "$REGISTRY.tmp" "$REGISTRY" || fail "rename"
  release
  WRITTEN=$((WRITTEN + 1))
}

die_holding() { # a child takes the lock and exits without releasing it
  [ "$FRESH" ] || return 0
  (take "$BASHPID") || fail "the child did not get the lock"
}

# -- inboxes -----------------------------------------------------------------------------------------------------------

file_line() {
  local to=$1 line
  FILED=$((FILED + 1))
  line=$(jq -cn --arg f "$NAME" --arg t "$to" --arg m "$NAME-$FILED-$RANDOM π \"q\"" \
    --arg ts "$(date -u +%Y-%m-%dT%H:%M:%SZ)" '{from: $f, to: $t, repo: "second", msg: $m, ts: $ts}')
  {
    flock -w 60 -x 9 || fail "the inbox lock of $to"
    LINE=$line perl -e '
      use strict; use IO::Handle; use Fcntl qw(:seek);
      open(my $f, "+>>", $ARGV[0]) or die "open: $!";
      my $length = sysseek($f, 0, SEEK_END) + 0;
      if ($length) {
        sysseek($f, 0, SEEK_SET);
        my $whole = "";
        while (sysread($f, my $part, 1 << 16)) { $whole .= $part }
        truncate($f, rindex($whole, "\n") + 1) or die "cut: $!" unless substr($whole, -1) eq "\n";
      }
      my $line = "$ENV{LINE}\n";
      for my $half (substr($line, 0, 20), substr($line, 20)) { # a writer without the lock would land in between
        syswrite($f, $half) == length($half) or die "write: $!";
        select(undef, undef, undef, 0.003);
      }
      $f->sync or die "sync: $!";' "$HOME_/inbox/$to.jsonl" || fail "the append to $to"
  } 9<>"$HOME_/inbox/$to.lock"
  printf '%s\n' "$line" >>"$LOGS/filed.$NAME.$to"
}

leave_partial() {
  {
    flock -w 60 -x 9 || fail "the inbox lock of $1"
    [ -z "$(tail -c 1 "$HOME_/inbox/$1.jsonl" 2>/dev/null)" ] &&
      printf '{"from":"%s","to":"%s","msg":"torn' "$NAME" "$1" >>"$HOME_/inbox/$1.jsonl"
  } 9<>"$HOME_/inbox/$1.lock"
}

hash_of() { # checksum the line on stdin, without its newline and NUL bytes
  local crc length
  read -r crc length < <(tr -d '\n\0' | cksum)
  printf '%s-%s' "$crc" "$length"
}

resolve_cursor() { # resolve cursor $1 in inbox $2 into AT and TOTAL; set STEPPED if it had to move back
  local count hash
  TOTAL=$(tr -cd '\n' <"$2" | wc -c) AT=0 STEPPED=
  { read -r count hash <"$1"; } 2>/dev/null || [ "${count:-}" ] || return 0
  if [ "$count" -le "$TOTAL" ]; then
    AT=$count
    [ "$count" -eq 0 ] || [ -z "$hash" ] && return 0
    [ "$(sed -n "${count}p" "$2" | hash_of)" = "$hash" ] || AT=$((count - 1)) STEPPED=1
  else
    STEPPED=1 AT=$TOTAL
  fi
}

poll() { # read our inbox under the shared lock, log it, then compute the cursor from the bytes that were read
  local inbox=$HOME_/inbox/$NAME.jsonl cursor=$HOME_/read/$NAME.cursor batch=$LOGS/batch.$NAME
  [ -e "$inbox" ] || return 0
  {
    flock -w 60 -s 9 || fail "the shared lock"
    resolve_cursor "$cursor" "$inbox"
    [ -z "$STEPPED" ] || fail "the cursor stepped back, and nothing was cut back"
    head -n "$TOTAL" "$inbox" | tail -n "+$((AT + 1))" >"$batch"
  } 9<>"$HOME_/inbox/$NAME.lock"
  [ -s "$batch" ] || return 0
  cat "$batch" >>"$LOGS/read.$NAME"
  printf '%s %s\n' "$TOTAL" "$(tail -n 1 "$batch" | hash_of)" >"$cursor.tmp.$$"
  mv -T "$cursor.tmp.$$" "$cursor"
}

count_peer_unread() { # count the lines after the peer's cursor
  local inbox=$HOME_/inbox/$PEER.jsonl
  [ -e "$inbox" ] || return 0
  {
    flock -w 60 -s 9 || fail "the shared lock"
    resolve_cursor "$HOME_/read/$PEER.cursor" "$inbox"
    [ -z "$STEPPED" ] || fail "the peer's cursor does not fit its inbox"
    head -n "$TOTAL" "$inbox" | tail -n "+$((AT + 1))" |
      jq -cn --arg me "$PEER" 'reduce inputs as $l (0; if $l.to == $me and $l.from != $me then . + 1 else . end)' \
        >/dev/null || fail "a line of the peer's inbox is no JSON"
  } 9<>"$HOME_/inbox/$PEER.lock"
}

for ((step = 1; step <= STEPS; step++)); do
  case $((RANDOM % 20)) in
    [0-6]) write_registry ;;
    [7-9]) file_line "$PEER" ;;
    1[01]) file_line "$NAME" ;;
    12) leave_partial "$PEER" ;;
    13) leave_partial "$NAME" ;;
    1[4-6]) poll ;;
    1[78]) count_peer_unread ;;
    19) ((RANDOM % 4)) || die_holding ;;
  esac
  ((step != STEPS / 2)) || die_holding
done
printf '%s' "$WRITTEN" >"$LOGS/written.$NAME"
