#!/usr/bin/awk -f
# As `countTransactions` of ../archive.ts; also for the list at the head of a MariaDB log, which has an entry for each server.
# Usage: awk -F: -f count-gtids.awk, with one entry a line
NF > 1 { for (i = 2; i <= NF; i++) if ($i ~ /^[0-9]/) sum += (split($i, run, "-") == 2) ? run[2] - run[1] + 1 : 1; next }
split($0, id, "-") == 3 && id[3] + 0 > last[id[1]] + 0 { last[id[1]] = id[3] }
END { for (domain in last) sum += last[domain]; printf "%.0f\n", sum }
