# shellcheck shell=bash
# A function that the supervisor calls every minute. It remembers when it first saw each lock's id.
declare -A locked_at=()
note_old_locks() {
  local lock is_old=
  local -A held=()
  for lock in $(timeout 10 viewtablelock < /dev/null | sed -nE 's/.* ([0-9]+) +(cpimport|DMLProc|DDLProc)[ .].*/\1/p'); do
    held[$lock]=${locked_at[$lock]:-$SECONDS}
    ((SECONDS - held[$lock] < 3600)) || is_old=yes
  done
  locked_at=()
  for lock in "${!held[@]}"; do locked_at[$lock]=${held[$lock]}; done
  if [ -n "$is_old" ]; then touch run/old-locks; else rm -f run/old-locks; fi
}
