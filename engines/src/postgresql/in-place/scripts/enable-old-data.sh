# shellcheck shell=sh
# pg_upgrade disables the old directory before it links the files. That is still intact until the new one has served.
enable_old_data() {
  control=../pgdata/global/pg_control
  [ ! -e $control.old ] || { mv $control.old $control && sync -d ../pgdata/global; }
}
