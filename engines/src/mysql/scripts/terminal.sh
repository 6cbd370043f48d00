#!/bin/bash
# Starts a terminal. The client uses the local socket, so the password never leaves the machine.
# Usage: terminal.sh PASSWORD FOLDER SOCKET CLIENT_COMMAND..., bound in the start-up file of the shell
holdfast_password=$1
# A socket's path is limited to 107 bytes, so it starts at an open folder.
exec 8< "$2"
holdfast_client=("${@:4}" "--socket=/proc/$$/fd/8/$3")
set --
export MYSQL_HISTFILE=/dev/null
mysql() { MYSQL_PWD=$holdfast_password command "${holdfast_client[@]}" "$@"; }
mariadb() { mysql "$@"; }
