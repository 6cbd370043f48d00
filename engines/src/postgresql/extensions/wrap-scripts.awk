#!/usr/bin/awk -f
# guard=PATH from=FOLDER to=FOLDER awk -f wrap-scripts.awk LIST: copies each listed script, between PATH.before and PATH.after.
# LOAD searches dynamic_library_path only for a bare name, so `$libdir/` is removed there.
function add(file,  line, got) {
  while ((got = (getline line < file)) > 0) { if (line ~ /^LOAD .[$]libdir\//) sub(/[$]libdir\//, "", line); print line > out }
  if (got < 0) { print file " cannot be read." > "/dev/stderr"; exit 1 }
  close(file)
}
NF {
  out = ENVIRON["to"] "/" $0
  add(ENVIRON["guard"] ".before"); add(ENVIRON["from"] "/" $0); add(ENVIRON["guard"] ".after")
  if (close(out)) exit 1
}
