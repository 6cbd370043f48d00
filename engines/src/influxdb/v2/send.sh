# shellcheck shell=bash
# Sends its input to the port $1, and prints the response's body.
exec 3<> "/dev/tcp/127.0.0.1/$1" && cat >&3 && read -r _ status _ <&3 || exit
[[ $status = 2* ]] || { cat <&3 >&2; exit 1; }
sed '1,/^\r$/d' <&3
