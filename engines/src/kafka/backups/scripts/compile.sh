#!/bin/sh
# Compiles the classes of Kafka's backups
# Arguments: their folder, then Java with its flags. Debian's runtime includes the compiler. Exits with 9 if none on the machine does.
folder=$1 own=$2
shift 2
for java in "$own" /usr/lib/jvm/*/bin/java; do
  "$java" --list-modules 2> /dev/null | grep -qE '^jdk\.compiler@(1[7-9]|[2-9][0-9])' || continue
  "$java" "$@" com.sun.tools.javac.Main -source 17 -target 17 -nowarn -proc:none -d "$folder" "$folder"/*.java &&
    sync -d "$folder"/holdfast/* && : > "$folder/compiled"
  exit
done
exit 9
