# shellcheck shell=bash
_holdfast() {
  local line words program=${1/#\~\//$HOME/}
  # COMP_WORDS is also split at = and :, so split the line itself.
  line=${COMP_LINE:0:COMP_POINT}
  read -ra words <<<"$line"
  [[ $line != *[[:space:]] ]] || words+=('')
  local typed=${words[${#words[@]}-1]}
  COMPREPLY=()
  while IFS=$'\t' read -r line _; do
    COMPREPLY+=("${line#"${typed%"$2"}"}")
  done < <("$program" __complete "${words[@]:1}" 2>/dev/null)
}
complete -o default -F _holdfast holdfast
