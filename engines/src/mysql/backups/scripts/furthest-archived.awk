#!/usr/bin/awk -f
# Reads names, and prints the position up to which they have this server's history; nothing if they say nothing about it.
# Usage: awk -F- -v timeline=TIMELINE -v promotions=PROMOTIONS -f furthest-archived.awk
function key(number) { return sprintf("%.0f", number) }
BEGIN {
  most = -1
  limit[key(timeline)] = least = 2 ^ 53
  for (i = split(promotions, all, " "); i > 0; i--) { split(all[i], step, "-"); if (step[3] + 0 < least) least = step[3] + 0; limit[key(step[2])] = least }
}
($1 == "log/binlog" || $1 == "log/reached/timeline") && key($2) in limit {
  to = $NF + 0; if (to > limit[key($2)]) to = limit[key($2)]; if (to > most) most = to
}
/failed$/ { failed = 1 }
END { if (failed) exit 1; if (most >= 0) print key(most) }
