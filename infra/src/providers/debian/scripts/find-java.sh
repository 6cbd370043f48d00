#!/bin/sh
# Prints the folder of the first that is installed: /usr/bin/java may be another. sh find-java.sh PACKAGE...
for name; do
  [ "$(dpkg-query --show --showformat='${db:Status-Status}' "$name" 2> /dev/null)" = installed ] || continue
  dpkg-query --listfiles "$name" | sed -n 's|^\(/usr/lib/jvm/[^/]*/bin\)/java$|\1|p'
  exit
done
