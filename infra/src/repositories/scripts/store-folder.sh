# shellcheck shell=bash disable=SC2154 # uses the variables of repository.sh, which has set -u
# shellcheck disable=SC2016 # text in single quotes is expanded where the folder is
# The store of repository.sh for a folder, on this computer or over SSH.
. ./sealed.sh
. ./resuming.sh

# Runs a script of sh where the folder is.
there() {
  local script="export LC_ALL=C; umask 077; base=${base@Q} cluster=$cluster name=$name flat=${name//\//+} unique=$unique; $1"
  if [ -z "$ssh_bin" ]; then "$BASH" -c "$script"; return; fi
  { (cd "$here" && exec "$ssh_bin/ssh" -F ssh_config repository "sh -c '${script//\'/\'\\\'\'}'") 2>&1 >&7 | tail -c 4000 >&2; } 7>&1
}
inside() { there "${2:-}"'ls -d "$base/$cluster" 2>&1 | grep -q "No such file" && { echo "The folder $base/$cluster does not exist." >&2; exit 1; }; cd "$base/$cluster" || exit; '"$1"; }
unless_purged() { inside "$1" '[ ! -e "$base/$cluster" ] && [ -e "$base/.holdfast-repository" ] && exit; '; }

upload() {
  local file='.unfinished/$flat@$unique' publish='mv -fT' stale='-mtime +0'
  case $1 in file) publish='ln -T' ;; stream-*) stale='-name "$flat@*"' ;; esac
  inside "mkdir -p .unfinished && { find .unfinished -type f $stale -delete 2> /dev/null; cat > $file && sync -d $file; } || { rm -f $file; exit 1; }" || return
  [ -e "$tmp/complete" ] || { inside "rm -f $file"; return 1; }
  inside 'folder=$(dirname $name); mkdir -p $folder && '"$publish $file"' $name && sync -d $folder $(dirname $folder) .; status=$?; '"rm -f $file"'; exit $status'
}
download() { if [ -z "$ssh_bin" ]; then inside 'cat $name'; else resuming download_from; fi < /dev/null; }
download_from() { inside "tail -c +$(($1 + 1)) "'$name'; }
is_passing() { [ "$1" = 255 ] && ! is_refused_by_ssh; }
store_find() { inside 'found=$(ls -d $name 2>&1) && echo $name || case $found in *"No such file"*) ;; *) echo "$found" >&2; exit 1 ;; esac' < /dev/null | at_most 1000; }
# Drops the names that match the pattern before they cross the network. The server's sh may have no pipefail.
store_list() {
  local names='find . -ignore_readdir_race -name ".?*" -prune -o -type f -path "./$name*" -printf "%P\n" || echo failed >&3'
  local wanted="grep -avE '${1:-^/}' >&4; [ \$? -le 1 ] || echo failed >&3"
  unless_purged "exec 4>&1; [ -z \"\$({ { $names; } | { $wanted; }; } 3>&1)\" ]" < /dev/null
}
store_create() { there 'mkdir -p "$base/.holdfast-repository" "$base/$cluster"'; }
store_abort() { unless_purged 'rm -f .unfinished/$flat*'; }
store_remove() { unless_purged 'xargs -r rm -f --'; }
store_purge() {
  if [ -n "$name" ]; then unless_purged 'rm -rf ./$name* .unfinished/$flat* && case $name in */) rm -rf ./$name ;; esac'
  else unless_purged 'rm -rf .unfinished base log check-* && if [ -w "$base" ]; then mkdir -p "$base/.holdfast-repository" && rmdir --ignore-fail-on-non-empty "$base/$cluster"; fi'; fi
}
