#!/usr/bin/awk -f
# awk -F "[ =:']+" -v standby=0|1 -v prepared=COUNT -f raise-limits.awk
# Reads the node's settings and the output of pg_controldata. Prints a server option for each limit that is too low.
/^Database cluster state/ { crashed = $0 !~ /shut down/ }
$1 !~ /^max_/ { next }
$2 != "setting" { own[$1] = $2 + 0; next }
{ sub(/_xact/, "_transaction", $1); if ($3 + 0 > needed[$1] + 0) needed[$1] = $3 + 0 }
END {
  for (name in needed) {
    matters = standby || name ~ /prepared/ && (crashed || prepared + 0 > own[name]) || name ~ /locks/ && (crashed || prepared + 0 > 0)
    if (matters && needed[name] > own[name]) print "-c", name "=" needed[name]
  }
}
