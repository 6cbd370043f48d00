# shellcheck shell=sh
# Debian's packages know how to replace those of the release before theirs, and no older ones: on Debian 12, unstable's OpenSSL
# overwrites a file of the library that it replaces (dpkg refuses that), and Debian 13's does not.
# bridge_to SUITE; the program defines `apt_get`, which installs.
bridge_to() {
  case $1 in
    sid|unstable|forky|testing)
      if dpkg-query --show --showformat='${db:Status-Status}' libssl3 2> /dev/null | grep -qx installed; then apt_get -t trixie libssl3t64; fi ;;
  esac
}
